# SPDX-License-Identifier: Apache-2.0
#
# A part of tests/run: it installs the packages and builds the programs that the chosen suites need.
# shellcheck shell=bash disable=SC2154  # tests/run sets the variables.

# stops_at_warnings BUILD: prints true or false. A newer compiler's warning must not fail a user's quick tests.
stops_at_warnings()
{
    if [[ -n $quick && $1 == "$main" ]] && ! is_wanted gcc; then echo false; else echo true; fi
}

# update_warnings BUILD: runs with and without --quick share build/quick. A change compiles everything
# again, so a single test takes the build as it is.
update_warnings()
{
    local stops=false
    ! grep -q -e ' -Werror ' "build/$1/build.ninja" || stops=true
    [[ $stops == "$(stops_at_warnings "$1")" ]] ||
        quietly meson setup --reconfigure "-Dwerror=$(stops_at_warnings "$1")" "build/$1"
}

# configure BUILD: prepares the directory build/BUILD.
configure()
{
    local kinds=(clang) tools options compiler
    case $1 in
    test)
        # The sanitizers' reports need only line numbers, and any report ends the program. Saying so
        # saves a third of the time to compile.
        options=('-Db_sanitize=address,undefined' -Db_lundef=false
            '-Dc_args=-gline-tables-only -fno-sanitize-recover=all')
        ;;
    quick)
        # gcc takes no longer for this much optimisation than clang takes for none.
        kinds=(gcc clang) options=(-Doptimization=g)
        ;;
    seeds) options=(-Doptimization=2) ;;
    coverage)
        options=(-Doptimization=1 -Dc_link_args=-fprofile-instr-generate
            '-Dc_args=-fprofile-instr-generate -fcoverage-mapping -mllvm -runtime-counter-relocation')
        ;;
    esac
    compiler=$(deploy/build-helpers/find-compiler "${kinds[@]}") || return
    tools=("CC=$compiler")
    command -v ld.lld >/dev/null && tools+=(CC_LD=lld) # It links the many test programs faster.
    env "${tools[@]}" deploy/configure "build/$1" "${options[@]}" -Ddebug=false "-Dwerror=$(stops_at_warnings "$1")"
}

# compile BUILD TARGET...: shows progress. On a terminal that is ninja's own line, and elsewhere a line
# for each tenth of the work.
compile()
{
    local ninja=(ninja -C "build/$1" -j "$jobs" "${@:2}")
    if [[ -t 1 ]]; then
        "${ninja[@]}"
        return
    fi
    NINJA_STATUS='[%p] ' "${ninja[@]}" | while IFS= read -r line; do
        if [[ ! $line =~ ^\[\ *([0-9]+)%\] ]]; then
            [[ $line == ninja:\ [En]* ]] || echo "$line"
        elif ((BASH_REMATCH[1] / 10 > ${tenths:=0} && $# > 2)); then
            tenths=$((BASH_REMATCH[1] / 10))
            echo "building build/$1: ${tenths}0 %"
        fi
    done
}

# unpack PROGRAM PACKAGE: puts a program on the PATH without installing its package, which would start
# a server on the contributor's machine.
unpack()
{
    command -v "$1" >/dev/null && return
    mkdir -p build/servers && (cd build/servers && rm -f ./*.deb &&
        timeout 300 apt-get download "$2" && dpkg-deb --extract ./*.deb .)
}

# A test whose program from npm or whose server could not be fetched is reported as skipped, or as
# failed with TESTS_MISSING=fail.
fetch_for_cluster_tests()
{
    # Debian has no MessagePack for Node.js, and no generator of clients for OpenAPI 3.
    [[ -d build/npm/node_modules/msgpackr ]] ||
        quietly timeout 300 npm install --prefix build/npm --omit=optional --ignore-scripts msgpackr@2.1.6
    [[ -d build/openapi/node_modules/oazapfts ]] ||
        quietly timeout 300 npm install --prefix build/openapi --ignore-scripts oazapfts@7.5.0 \
            @oazapfts/runtime@1.2.0 typescript@7.1.2
    [[ -d build/jest/node_modules/jest ]] ||
        quietly timeout 300 npm install --prefix build/jest --ignore-scripts jest@30.5.2
    # The package `bun` would fetch four builds. This is the one for any processor of the architecture.
    [[ -d build/bun/node_modules/bun ]] ||
        quietly timeout 300 npm install --prefix build/bun --ignore-scripts \
            "bun@npm:@oven/bun-linux-${HOSTTYPE/x86_64/x64-baseline}@1.4.5"
    quietly unpack promtool prometheus
    quietly unpack nginx nginx
    quietly unpack haproxy haproxy
}

# Tests of real processes use real clients, a browser and Prometheus. The downloads go on in the
# background, so that the build need not wait for them. Call `wait` before the tests begin.
install_for_cluster_tests()
{
    deploy/install-packages cluster || return
    PATH=$PATH:/usr/sbin:$PWD/build/servers/usr/bin:$PWD/build/servers/usr/sbin
    PATH+=:$PWD/build/bun/node_modules/bun/bin
    fetch_for_cluster_tests &
}

# install_packages LIST...: lists from the table of the suites. Each includes the compilers.
install_packages()
{
    local list
    (($# == 0)) || deploy/install-packages unit || return
    for list; do
        case $list in
        lint) deploy/install-packages lint && { [[ -n $quick ]] || deploy/install-packages checkers; } ;;
        pytest) deploy/install-packages quick ;;
        cluster) if [[ -n $quick ]]; then deploy/install-packages quick; else install_for_cluster_tests; fi ;;
        esac || return
    done
}

# prepare SUITE...: each build is made once, with the targets of all these suites.
prepare()
{
    local name packages build targets status=0
    local -A lists=() builds=() configuring=()
    for name; do
        read -r packages build targets <<<"${needs[$name]}"
        [[ -z $packages ]] || lists[$packages]=1
        [[ -z $build ]] || builds[${build/main/$main}]+=" $targets"
    done
    install_packages "${!lists[@]}" || return
    # Meson uses only one processor, so the builds are configured side by side.
    for build in "${!builds[@]}"; do
        configure "$build" && update_warnings "$build" &
        configuring[$build]=$!
    done
    for build in "${!builds[@]}"; do
        # The target build.ninja only reads the meson.build files again, if they have changed.
        # shellcheck disable=SC2086  # A list of names.
        wait "${configuring[$build]}" && compile "$build" build.ninja ${builds[$build]} || status=1
        ((status == 0)) || break
    done
    wait
    return "$status"
}

# run_one_test NAME [CASE]
run_one_test()
{
    local name=${1%%::*} file
    name=${name##*/}
    name=${name#test_}
    file=$(compgen -G "tests/cluster/*/test_${name%.py}.py" | head -n 1)
    install_packages unit && configure "$main" || exit 1
    if [[ -n $file ]] && grep -q 'mark[.]quick' "$file" && ! grep -qE 'mark[.](slow|nightly)' "$file"; then
        deploy/install-packages quick || exit 1
    elif [[ -n $file ]]; then
        install_for_cluster_tests && wait || exit 1
    fi
    # A test that is asked for by name runs whole, also with --quick.
    TESTS_QUICK="" TESTS_SUITES="nightly ${!needs[*]}" exec tests/one.py "$out" "$@"
}
