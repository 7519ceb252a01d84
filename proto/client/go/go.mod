// SPDX-License-Identifier: Apache-2.0

module shoal.invalid/shoal

go 1.19
