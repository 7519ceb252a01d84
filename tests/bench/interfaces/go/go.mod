// SPDX-License-Identifier: Apache-2.0

module caller

go 1.19

require shoal.invalid/shoal v0.0.0

replace shoal.invalid/shoal => ../../../../proto/client/go
