#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
#
# Prints the commit of this source tree: twelve digits, and "-dirty" if tracked files were changed.
# A tree that is neither a checkout nor from `git archive` takes it from SOURCE_COMMIT.
set -eu
cd "$(dirname "$0")/.."

# shellcheck disable=SC2016  # git archive puts the commit here.
commit='$Format:%H$'
# Only this tree's own .git counts: an archive may be unpacked inside another repository.
if [ -e .git ] && head=$(git rev-parse --verify --quiet HEAD); then
    changes=$(git --no-optional-locks status --porcelain --untracked-files=no)
    commit=$head${changes:+-dirty}
fi
printf '%s\n' "$commit" "${SOURCE_COMMIT-}" |
    sed -nE 's/^([0-9a-f]{7,12})[0-9a-f]*(-dirty)?$/\1\2/p' | grep -m 1 . || echo unknown
