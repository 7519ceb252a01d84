#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
#
# Makes libshoal.a: one object, in which nothing is global but the API, so that no name of the
# inside meets one of the program's own. What the API does not need is not in it.
#
#   LINK=COMPILER prelink.sh OUTPUT PROTO_ARCHIVE CLIENT_ARCHIVE...
set -eu
output=$1 proto=$2
shift 2
rm -f "$output"
$LINK -r -nostdlib -o "$output.o" -Wl,--build-id=none,--whole-archive "$@" -Wl,--no-whole-archive "$proto"
objcopy --localize-hidden "$output.o"
ar rcs "$output" "$output.o"
rm -f "$output.o"
