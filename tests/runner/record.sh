# SPDX-License-Identifier: Apache-2.0
#
# A part of tests/run: the record of which suites have passed on which commit. Each run of a suite appends a
# line with the date, the commit, the suite, its result and its seconds.
# shellcheck shell=bash disable=SC2154  # tests/run sets the variables.

record=build/suites.record
# The commit ends in -dirty if tracked files were changed. Such a result never counts for a later run.
commit=$(proto/commit.sh)

# note_result SUITE RESULT SECONDS: --quick and coverage run other tests under the same names.
note_result()
{
    [[ $main == test ]] || return 0
    local tested=$commit
    [[ $(proto/commit.sh) == "$commit" ]] || tested=${commit%-dirty}-dirty
    echo "$(date -u +%FT%TZ) $tested $*" >>"$record"
}

# last_result SUITE: the suite's last line for this commit, or else its last line of all.
last_result()
{
    [[ ! -f $record ]] || awk -v suite="$1" -v commit="$commit" '
        $3 == suite { last = $0; if ($2 == commit "") here = $0 }
        END { print here ? here : last }' "$record"
}

has_passed()
{
    [[ $commit =~ ^[0-9a-f]+$ && $(last_result "$1") == *" $commit $1 passed "* ]]
}

warn_if_changed()
{
    [[ $commit != *-dirty ]] || echo "no result counts while tracked files have changes; commit them first"
}

# Leaves out of `suites` those that have passed on this commit.
leave_out_passed()
{
    local name left=()
    warn_if_changed
    for name in "${suites[@]}"; do
        if has_passed "$name"; then echo "$name has passed on $commit already"; else left+=("$name"); fi
    done
    suites=("${left[@]}")
}

# show_record SUITE...: fails if one of them has not passed on this commit.
show_record()
{
    local name when tested result seconds missing=()
    for name; do
        read -r when tested _ result seconds <<<"$(last_result "$name")"
        printf '%-17s %-9s %-18s %7s  %s\n' "$name" "${result:-never run}" "$tested" "${seconds:+$seconds s}" \
            "$when"
        has_passed "$name" || missing+=("$name")
    done
    warn_if_changed
    ((${#missing[@]} == 0)) || { echo "not passed on $commit: ${missing[*]}" && return 1; }
}
