# SPDX-License-Identifier: Apache-2.0
#
# A part of tests/run: it runs suites in the foreground or the background, and counts their results.
# shellcheck shell=bash disable=SC2154  # tests/run sets the variables.

is_wanted()
{
    [[ " ${suites[*]} " == *" $1 "* ]]
}

# quietly COMMAND...: shows the end of what it said only if it fails.
quietly()
{
    local output
    output=$("$@" 2>&1) && return
    tail -n 40 <<<"$output"
    return 1
}

# counted COMMAND...: runs a command that ends with pytest's summary, and repeats that as a count. An
# error in a fixture, such as a node that has ended by itself, is a failure too.
counted()
{
    local output status=0
    output=$("$@" 2>&1) || status=$?
    echo "$output"
    tail -n 1 <<<"$output" | awk '
        { for (i = 2; i <= NF; i++) { sub(/s?,?$/, "", $i); count[$i] = $(i - 1) } }
        END { printf "%d passed, %d failed, %d skipped\n", count["passed"],
                  count["failed"] + count["error"], count["skipped"] }'
    return "$status"
}

# begin_beside NAME COMMAND...: if that suite is wanted, the command uses the processor time that
# other suites leave while they wait.
declare -A beside=()
begin_beside()
{
    is_wanted "$1" || return
    nice -n 19 "${@:2}" >"build/$1.out" 2>&1 &
    beside[$1]=$!
    trap 'kill "${beside[@]}" 2>/dev/null' EXIT
}

# end_beside NAME: waits for that command, and shows what it said.
end_beside()
{
    local status=0
    wait "${beside[$1]}" || status=$?
    unset "beside[$1]"
    cat "build/$1.out"
    return "$status"
}

# The ticks for which the machine's processors have been busy, and all their ticks.
processor_ticks()
{
    awk '{ busy = $2 + $3 + $4 + $7 + $8; printf "%.0f %.0f\n", busy, busy + $5 + $6 + $9; exit }' /proc/stat
}

# busy_since BUSY ALL: in per cent. Where it is low, a suite waits, and less computing would not shorten it.
busy_since()
{
    local busy all
    read -r busy all < <(processor_ticks)
    echo $((100 * (busy - $1) / (all > $2 ? all - $2 : 1)))
}

# suite NAME: runs the function suite_NAME, counts its tests, and says how long it took. The function's
# lines `N passed, N failed` are added up. If its last line is anything else, the suite itself has failed.
suite()
{
    local name=$1 begin=$SECONDS log=build/suite-$1.log status line ok=0 bad=0 rest=0 ticks result
    local count='^([0-9]+) passed, ([0-9]+) failed(, ([0-9]+) skipped)?$'
    is_wanted "$name" || return
    read -ra ticks < <(processor_ticks)
    # No pipe: a process that a suite left behind would keep it open.
    TESTS_SUITE=$name "suite_${name//-/_}" >"$log" 2>&1
    status=$?
    grep -vE "$count" "$log"
    while read -r line && [[ $line =~ $count ]]; do
        ((ok += BASH_REMATCH[1], bad += BASH_REMATCH[2], rest += BASH_REMATCH[4]))
    done < <(grep -E "$count" "$log")
    [[ $(tail -n 1 "$log") =~ $count ]] || status=1
    ((status == 0 || bad > 0)) || bad=1
    passed=$((passed + ok)) failed=$((failed + bad)) skipped=$((skipped + rest))
    printf '%-12s %4d passed %3d failed %3d skipped %5d s, processors %3d %% busy\n' "$name" "$ok" "$bad" \
        "$rest" $((SECONDS - begin)) "$(busy_since "${ticks[@]}")"
    result=passed
    ((ok > 0)) || result=skipped
    ((bad == 0)) || result=failed
    note_result "$name" "$result" $((SECONDS - begin))
}

# linter NAME: runs the function linter_NAME. A linter is no test, so it adds nothing to the tests that have
# passed. If it has findings, it counts as one failure. The exit code 77 means that it could not run.
linter()
{
    local name=$1 begin=$SECONDS verdict="no findings" result=passed
    is_wanted "$name" || return
    linted=1
    "linter_${name//-/_}"
    case "$? ${TESTS_MISSING-}" in
    "0 "*) ;;
    "77 fail") verdict="LACKS A PROGRAM" result=failed failed=$((failed + 1)) ;;
    "77 "*) verdict="skipped" result=skipped skipped=$((skipped + 1)) ;;
    *) verdict="HAS FINDINGS" result=failed failed=$((failed + 1)) ;;
    esac
    printf '%-12s %-34s %5d s\n' "$name" "$verdict" $((SECONDS - begin))
    note_result "$name" "$result" $((SECONDS - begin))
}

# The line that everything is judged by.
finish()
{
    ((passed + failed + skipped + linted > 0)) || { failed=1 && echo "no test has run: ${suites[*]}"; }
    ((skipped == 0)) || echo "$skipped skipped"
    echo "$passed passed, $failed failed"
    exit $((failed != 0))
}
