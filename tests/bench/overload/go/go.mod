// SPDX-License-Identifier: Apache-2.0

module overload

go 1.19

require shoal v0.0.0

replace shoal => ../../../../proto/client/go
