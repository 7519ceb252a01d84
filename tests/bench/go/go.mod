// SPDX-License-Identifier: Apache-2.0

module bench

go 1.19

require (
	github.com/gomodule/redigo v0.0.0
	shoal v0.0.0
)

replace shoal => ../../../proto/client/go

// From Debian's package golang-github-gomodule-redigo-dev.
replace github.com/gomodule/redigo => /usr/share/gocode/src/github.com/gomodule/redigo
