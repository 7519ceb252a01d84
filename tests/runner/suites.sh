# SPDX-License-Identifier: Apache-2.0
#
# A part of tests/run: what each suite runs. The suite NAME is the function suite_NAME or linter_NAME.
# shellcheck shell=bash disable=SC2154  # tests/run sets the variables.

# By default, AddressSanitizer holds back 256 MiB of freed memory, and records 30 callers of each
# allocation. With these smaller amounts, the simulator needs a quarter less time.
#
# The timeouts in meson.build files are for tests that hang. With other work on the machine, a test
# may take several times as long, so they are multiplied.
asan_options=quarantine_size_mb=16:malloc_context_size=8:${ASAN_OPTIONS-}
meson_command=(meson test --no-rebuild --print-errorlogs --num-processes "$jobs" --timeout-multiplier 4)

# Looking for uses of a stack frame after its function has returned takes two fifths of these tests' time.
# So only the suite `slow-sanitized` does that for them. The suites `cluster` and `upgrade` always do.
meson_test=(env "ASAN_OPTIONS=detect_stack_use_after_return=0:$asan_options" "${meson_command[@]}")

# Sanitizers make a test four times as slow, so the slow tests have suites of their own, in another
# build. Only for measuring coverage must all tests run in the same build.
fast_part=(-C "$out" --no-suite slow)
[[ -z $coverage || -n $quick ]] || fast_part=(-C "$out")

# The suites `sim` and `slow` run only the first seeds of each series, as --quick does.
# shellcheck disable=SC2034  # tests/run uses it.
first_seeds=(env "TESTS_QUICK=$([[ -n $coverage && -z $quick ]] || echo 1)")

# A test in the background may wait long for a processor, so tests/yielding limits its processor time
# instead. Meson splits the wrapper at spaces that are not quoted.
# shellcheck disable=SC2034  # tests/run uses it.
yielding=(--timeout-multiplier 0 --wrapper "\"$PWD/tests/yielding\"")

# The tests of real processes mostly wait, so five of them share a core.
side_by_side=(--numprocesses "${TESTS_WORKERS:-$((jobs < 4 ? 5 * jobs : 16))}" --dist loadfile)

quick_cases='quick and not (slow or nightly or timed)'
slow_cases="not ($quick_cases) and not (timed or memory or $own_marks)"
timed_cases="timed and not ($own_marks)"

# The nightly suites draw from this seed. It follows from the date, so no two nights share one.
new_seed=${TESTS_SEED:-$(date -u +%y%m%d)0000}

# pytest_marked MARK [OPTION...]: pytest gets only the files that use this mark, because it imports every
# file that it is given, and the others need libraries that may not be installed. A later -m overrides
# the first. tests/cluster/pytest.ini lists the marks.
pytest_marked()
{
    local files
    mapfile -t files < <(grep -lE "pytest[.]mark[.]$1\b" tests/cluster/*/test_*.py)
    counted pytest-3 --quiet -m "$1" "${@:2}" "${files[@]}"
}

# pytest_all MARKS [OPTION...]: the tests of all files that have these marks, side by side.
pytest_all()
{
    counted pytest-3 --quiet -m "$1" "${side_by_side[@]}" "${@:2}" tests/cluster
}

linter_gcc()
{
    # `prepare` would have failed at a warning. Without a recent gcc, it has used clang instead.
    deploy/build-helpers/find-compiler gcc >/dev/null || return 77
}

linter_mutants()
{
    tests/mutants.py "$out" --check
}

linter_lint()
{
    end_beside lint
}

linter_analyser()
{
    end_beside analyser
}

linter_tidy()
{
    [[ -n $quick ]] || tests/tidy.sh --self-test || return
    tests/tidy.sh
}

# meson_counted LOG COMMAND...: shows what the command said only if it fails, and counts the cases in the
# log that meson has written.
meson_counted()
{
    local status=0
    "${@:2}" >build/meson-test.out 2>&1 || { status=1 && cat build/meson-test.out; }
    tests/count_cases.py "$1" && return "$status"
}

suite_unit()
{
    local status=0
    meson_counted "$out/meson-logs/unit-io.json" "${meson_test[@]}" "${fast_part[@]}" --suite io \
        --logbase unit-io || status=1
    meson_counted "$out/meson-logs/unit-yielding.json" end_beside unit && return "$status"
}

suite_sim()
{
    meson_counted "$out/meson-logs/sim-yielding.json" end_beside sim
}

suite_slow()
{
    meson_counted build/quick/meson-logs/slow-yielding.json end_beside slow
}

suite_slow_sanitized()
{
    local status=0
    local -x TESTS_SEED=$new_seed
    meson_counted build/test/meson-logs/slow.json env "ASAN_OPTIONS=$asan_options" "${meson_command[@]}" \
        -C build/test --suite unit --suite sim --logbase slow || status=1
    BUILD=build/test pytest_all "$slow_cases" --numprocesses "$jobs" || status=1
    BUILD=build/test pytest_marked timed -m "$timed_cases" || status=1
    BUILD=build/test pytest_marked memory -m 'memory and not timed' && return "$status"
}

suite_corpus()
{
    tests/fuzz/run replay build/test
}

suite_cluster()
{
    if [[ -n $coverage && -z $quick ]]; then
        pytest_all "not (timed or $own_marks)"
    else
        pytest_marked quick -m "$quick_cases" "${side_by_side[@]}"
    fi
}

suite_slow_cluster()
{
    BUILD=build/quick pytest_all "$slow_cases and not nightly"
}

suite_timed()
{
    BUILD=build/quick pytest_marked timed -m "$timed_cases and not nightly"
}

suite_soak()
{
    local status=0
    pytest_marked idle --numprocesses 2 || status=1
    pytest_marked soak -m 'soak and not idle' && return "$status"
}

suite_surroundings()
{
    BUILD=build/quick tests/cluster/surroundings.py --seeds 10
}

suite_upgrade()
{
    end_beside upgrade >/dev/null # If that build has failed, the tests repeat it and show why.
    pytest_marked upgrade -m 'upgrade and not old_releases' --numprocesses "$jobs"
}

suite_compose()
{
    TESTS_KEEP_IMAGE=1 BUILD=build/quick pytest_marked compose -m 'compose and not nightly' --exitfirst
}

suite_compose_whole()
{
    pytest_marked compose --exitfirst
}

# A sanitizer takes more memory than the limits that are tested here.
suite_memory()
{
    BUILD=build/quick pytest_marked memory
}

suite_demo()
{
    timeout --kill-after=10 900 deploy/cluster demo && echo "1 passed, 0 failed"
}

suite_ailments()
{
    BUILD=build/quick pytest_marked ailments
}

suite_comparison()
{
    BUILD=build/quick tests/cluster/compare.py --seed "$new_seed" --seeds "${TESTS_CASES:-60}" --jobs "$jobs"
}

suite_long_use()
{
    BUILD=build/quick pytest_marked long_use --numprocesses "$jobs"
}

# Each node has 29 threads here, so fewer tests run side by side.
suite_seven_loops()
{
    TESTS_SEED=$new_seed TESTS_LOOPS=7 BUILD=build/quick \
        pytest_all "not (nightly or timed or memory or $own_marks)" --numprocesses "$jobs"
}

suite_compose_projects()
{
    BUILD=build/quick pytest_marked compose_projects
}

suite_java()
{
    deploy/install-packages java && BUILD=build/quick pytest_marked java
}

# Debian 12 has no SDK of OpenTelemetry. The SDK for Node.js does not yet accept version 1.10 of the API.
suite_tracing()
{
    quietly npm install --prefix build/tracing/npm --ignore-scripts @opentelemetry/api@1.9.1 \
        @opentelemetry/sdk-trace-node@2.12.2
    if [[ ! -e build/tracing/conda/bin/python ]] && command -v micromamba >/dev/null; then
        quietly micromamba create -y -p "$PWD/build/tracing/conda" -c conda-forge opentelemetry-sdk msgpack-python
    fi
    BUILD=build/quick pytest_marked tracing
}

suite_site()
{
    BUILD=build/quick pytest_marked site
}

suite_old_releases()
{
    pytest_marked old_releases --numprocesses "$jobs"
}

# The tuned build, which packages and images have. The demo uses it once it exists.
suite_release()
{
    quietly deploy/build && quietly suite_demo && BUILD=build/release pytest_marked memory &&
        BUILD=build/release counted pytest-3 --quiet -k stack tests/cluster/operations/test_system_limits.py
}

suite_bare()
{
    local status=0
    tests/bare bookworm || status=1
    tests/bare trixie && return "$status"
}

suite_new_cluster()
{
    TESTS_SEED=$new_seed suite_cluster
}

suite_new_soak()
{
    TESTS_SEED=$new_seed suite_soak
}

suite_new_surroundings()
{
    BUILD=build/quick tests/cluster/surroundings.py --seed "$new_seed" --seeds "${TESTS_CASES:-100}"
}

suite_new_seeds()
{
    end_beside new-seeds
}

suite_new_service()
{
    end_beside new-service
}

suite_new_fuzzing()
{
    if deploy/install-packages go && (cd proto/client/go &&
        go test -run none -fuzz . -fuzztime 60s .); then
        echo "1 passed, 0 failed"
    else
        echo "0 passed, 1 failed"
    fi
    tests/fuzz/run "${TESTS_FUZZ_SECONDS:-600}"
}

# This suite is long enough to be resumed in its middle. What the harness hides from a mutant does not count.
suite_all_mutants()
{
    local stamp=build/mutants/commit
    mkdir -p build/mutants
    [[ -n $resume && $commit =~ ^[0-9a-f]+$ && $(cat "$stamp" 2>/dev/null) == "$commit" ]] ||
        rm -f build/mutants/found
    echo "$commit" >"$stamp"
    TESTS_LEDGER="" tests/mutants.py build/mutants --resume
}

suite_debian()
{
    pytest_marked debian --exitfirst
}

suite_downloads()
{
    BUILD=build/quick pytest_marked downloads
}

suite_kubernetes()
{
    pytest_marked kubernetes --exitfirst
}

suite_manifests()
{
    pytest_marked manifests
}

suite_arm64()
{
    counted tests/cluster/arm64
}

# Debian 12 has no Valkey, and its Django has no Redis cache.
suite_redis()
{
    deploy/install-packages redis || return
    quietly npm install --prefix build/npm --omit=optional --ignore-scripts ioredis@6.2.0 redis@6.4.0 \
        connect-redis@11.0.0 express@5.3.0 express-session@1.19.0 express-rate-limit@8.7.6 \
        rate-limit-redis@6.0.2 rate-limiter-flexible@11.10.0 redlock@5.0.0-beta.2 redis-semaphore@6.0.0 \
        fastify@5.12.13 @fastify/rate-limit@11.3.1 keyv@6.3.0 @keyv/redis@6.3.0 cache-manager@8.0.1
    if [[ ! -e build/conda/bin/flask ]] && command -v micromamba >/dev/null; then
        rm -rf build/conda
        quietly micromamba create -y -p "$PWD/build/conda" -c conda-forge valkey-server django redis-py \
            django-redis flask-limiter flask-session flask-caching
    fi
    PATH=$PATH:$PWD/build/conda/bin pytest_marked redis
}

# The tests of the libraries for Python and Go, with the newest releases that conda-forge has today.
suite_newest()
{
    local prefix=$PWD/build/newest files
    command -v micromamba >/dev/null || {
        echo "The suite 'newest' needs micromamba."
        [[ ${TESTS_MISSING-} != fail ]] && echo "0 passed, 0 failed, 1 skipped"
        return
    }
    rm -rf "$prefix"
    quietly micromamba create -y -p "$prefix" -c conda-forge python django go-nocgo msgpack-python gevent \
        pytest pytest-timeout pytest-xdist jsonschema pyyaml || return
    files=(tests/cluster/clients/test_{python_*,django,go_client,api_help,batches,functions,tls_clients}.py
        tests/cluster/clients/test_{small_gets,order_vectors}.py
        tests/cluster/clients/test_{client_{hooks,rules,settings,tables,types},{follow,transaction}_clients}.py)
    # Go's race detector needs cgo.
    local -x PATH=$prefix/bin:$PATH CGO_ENABLED=1 BUILD=build/quick
    echo "$(python --version), Django $(python -m django --version), $(go version)"
    counted python -m pytest --quiet -m "not (nightly or timed or $own_marks)" "${side_by_side[@]}" "${files[@]}"
}
