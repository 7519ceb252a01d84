#!/bin/bash
# SPDX-License-Identifier: Apache-2.0
#
# Rules of the tree that the compiler cannot see: who includes whom, where the world is touched,
# what each file must have. Prints each breach as `file:line: rule`.
#
#   tests/tidy.sh [TREE]        checks a tree, this one by default
#   tests/tidy.sh --self-test   plants breaches in a scratch tree: each must be found
set -euo pipefail

top_level=" node ring gossip repair proto tests deploy meson.build README.md "

# Reads C files, blanks comments and strings, prints breaches.
# shellcheck disable=SC2016  # An awk program.
rules='
BEGIN {
    # What each layer may include. Longest prefix names the layer; tests may include anything.
    allowed["proto"] = " proto "
    allowed["proto/client"] = " proto proto/client "
    allowed["proto/tool"] = " proto proto/client proto/gateway proto/tool proto/tool/io "
    allowed["proto/tool/io"] = " proto proto/client proto/tool/io "
    allowed["proto/client/io"] = " proto proto/client proto/client/io "
    allowed["proto/gateway"] = " proto proto/client proto/gateway "
    allowed["proto/gateway/io"] = allowed["proto/gateway"] "proto/client/io proto/gateway/io "
    allowed["proto/client/examples"] = " " # other people, who have <shoal.h>
    allowed["ring"] = " ring proto "
    allowed["gossip"] = " gossip proto "
    allowed["repair"] = " repair ring proto "
    # A module of node/ may include those named here, and all that these may include.
    module("metrics", "ring")
    module("base", "proto")
    module("store", "node/base repair")
    module("env", "node/store node/metrics")
    module("cluster", "node/env gossip")
    module("peers", "node/cluster")
    module("clients", "node/env")
    module("overload", "node/env")
    module("replica", "node/peers")
    module("requests", "node/replica node/clients node/overload")
    module("listing", "node/replica node/clients node/overload")
    module("waiting", "node/peers node/clients")
    module("cutting", "node/requests")
    module("background", "node/replica")
    module("control", "node/cluster")
    allowed["node"] = " node node/status node/listing node/waiting node/cutting" allowed["node/requests"] allowed["node/background"]
    module("status", "node")
    module("io", "node node/control")

    # These files of node/control may change the control. All others count as policies (node/DESIGN.md).
    acting = "/(addresses|cluster_file|commands|control|disks|epochs|founding|grouping|identity" \
        "|keys|machine|members|opening|outdated)[.][ch]$"
    while ((getline declaration <"node/control/facts.h") > 0)
        if (match(declaration, /control_[a-z_]+[(]/)) facts[substr(declaration, RSTART, RLENGTH)]

    # Whose library is whose.
    libraries["^ev([+][+])?[.]h$"] = "node/io"
    libraries["^llhttp[.]h$"] = "proto/gateway"
    libraries["^(lua|lualib|lauxlib)[.]h$"] = "proto/gateway"
    libraries["^ini[.]h$"] = "node/io"
    libraries["^(csv|iconv)[.]h$"] = "proto/tool"
    libraries["^(msgpack|sodium|jansson)([.]h|/)"] = "proto"
    libraries["^(zstd|zdict)[.]h$"] = "node/store or proto/tool"
    libraries["^openssl/"] = "proto"

    # The C library as far as it only computes. Only the folders called io may include more, and of
    # what these headers have beside that, the tool, which is a program, may use streams and getenv.
    pure = "^(assert|ctype|endian|errno|inttypes|limits|math|std(arg|bool|ckdint|def|int|io|lib)|string" \
        "|arpa/inet|sys/queue)[.]h$"
    streams = "(v?f?printf|f?puts|f?putc|putchar|perror|v?f?scanf|f?getc|getchar|fgets|getline" \
        "|fread|fwrite|fopen|fclose|fflush|setv?buf|getenv|secure_getenv)"
    programs = "(system|popen|_?exit|_Exit|quick_exit|atexit|setenv|unsetenv|putenv|remove" \
        "|rename|renameat|tmpfile|tmpnam|mko?stemp|mkdtemp|mktemp|fdopen|freopen|realpath)"
    memory = "(malloc|calloc|realloc|reallocarray|aligned_alloc|posix_memalign|free" \
        "|strdup|strndup|asprintf|vasprintf)"
    outside = "(s?rand|s?random|rand_r|drand48|getrandom|getentropy|arc4random|randombytes_[a-z]*" \
        "|time|gettimeofday|clock|clock_gettime|timespec_get|sleep|usleep|nanosleep)"
}
function module(name, below,    each, i) {
    allowed["node/" name] = " node/" name " "
    for (i = split(below, each, " "); i > 0; i--)
        allowed["node/" name] = allowed["node/" name] allowed[each[i]]
}
function layer_of(path) {
    if (match(path, /^(proto\/tool|proto\/gateway|proto\/client)\/(io\/|examples\/)?/))
        return substr(path, 1, RLENGTH - 1)
    if (path ~ /^deploy\//) return "tests" # its relay is no part of the product either
    if (match(path, /^node\/[a-z]+\//)) return substr(path, 1, RLENGTH - 1)
    return index(path, "/") ? substr(path, 1, index(path, "/") - 1) : ""
}
function breach(rule) { printf "%s:%d: %s\n", FILENAME, FNR, rule }
function calls(names) { return code ~ ("(^|[^A-Za-z0-9_.>])" names "[ ]*[(]") }
# Whether the code compares a method or an operation, or names one. It may make a request of its own.
function asks_for_method(    rest) {
    rest = code
    gsub(/[.]method = RPC_[A-Z_]+/, "", rest)
    return rest ~ /RPC_(GET|PUT|DELETE)([^A-Z_]|$)|(get|put|delete)_operation/ ||
        rest ~ /is_(get|put|delete)([^a-z_]|$)|(method|operation) [!=]= |switch [(].*method[)]/
}

# Whether the code assigns to a field of struct replica, or changes one of its buffers.
function writes_replica() {
    return code ~ /replica(->|[.])[][a-z_.0-9]*( [-+*|&^]?=( |$)|[+][+]|--)/ ||
        code ~ /([+][+]|--|buffer_(append|clear|consume|fini)[a-z_0-9]*[(]&)[a-z_>.-]*replica(->|[.])/
}

# The line without strings, characters and comments; `comment` carries over to the next.
function strip(line,    out, end) {
    gsub(/\\./, "", line)
    gsub(/\047[^\047]\047/, "0", line)
    out = ""
    while (line != "") {
        if (comment) {
            end = index(line, "*/")
            if (!end) return out
            comment = 0
            line = substr(line, end + 2)
        } else if (match(line, /"[^"]*"|\/\*|\/\//)) {
            out = out substr(line, 1, RSTART - 1)
            if (substr(line, RSTART, 2) == "//") return out
            comment = substr(line, RSTART, 2) == "/*"
            line = substr(line, RSTART + RLENGTH)
        } else {
            return out line
        }
    }
    return out
}
function check_own_include(path,    target) {
    if (FILENAME ~ /^proto\/client\/shoal[a-z_]*[.]h$/) { # installed side by side, without the tree
        if (path !~ /^shoal[a-z_]*[.]h$/) breach("an installed header includes " path)
        return
    }
    target = layer_of(path)
    if (layer != "tests" && target == "tests")
        breach(layer " includes " path ", which belongs to the tests")
    else if (target != "tests" && !(target in allowed))
        breach("\"" path "\" is not spelled from the root")
    else if (layer != "tests" && !index(allowed[layer], " " target " "))
        breach(layer " includes " path)
    else if (layer == "node/io" && path == "node/machine.h")
        breach("node/machine.h is for node/*.c and node/status only")
    else if (layer != "tests" && layer != target && path ~ /\/(private|request)[.]h$/)
        breach(path " is private to its folder")
}
function check_system_include(path,    library, homes) {
    if (layer == "tests" || stranger || (path == "ev.h" && layer == "proto/gateway/io")) return
    for (library in libraries) {
        if (path !~ library) continue
        homes = libraries[library]
        gsub(/ or /, "|", homes)
        if (layer !~ "^(" homes ")") breach(path " outside " libraries[library])
        return
    }
    if (path ~ /^(sys.mman|malloc)[.]h$/ && FILENAME == "proto/base/memory.c") return # where pages come from
    if (path == "sys/auxv.h" && FILENAME == "node/store/log/crc32c.c") return # which instructions the processor has
    if (path !~ pure && layer !~ /\/io$/ && FILENAME !~ /^proto\/io\//) breach(path " outside the folders called io")
}
function check_policy(    rest) {
    rest = code
    gsub(/const struct control|effects_log[(]control->effects|control->effects, LOG_/, "", rest)
    if (rest ~ /struct control *[*]/) breach("a policy gets a const struct control")
    # const does not protect what the pointers in struct control lead to.
    gsub(/gossip_(at|count|counters|far_ms|find)[(]/, "", rest)
    if (rest ~ /control->(effects|gate)|gossip_[a-z_]+[(]/) breach("a policy has no effect but effects_log")
    if (rest ~ /^ *control->[][a-z_.0-9>-]*( [-+*|&^]?=( |$)|[+][+]|--)/)
        breach("a policy changes only the state that it is given")
    if (code !~ /^ /) return # a declaration
    for (; match(rest, /control_[a-z_]+[(]/); rest = substr(rest, RSTART + RLENGTH))
        if (!(substr(rest, RSTART, RLENGTH) in facts))
            breach("a policy calls only the control_ functions of facts.h")
}
FNR == 1 { comment = 0; layer = layer_of(FILENAME); stranger = layer == "proto/client/examples"; worldly = FILENAME ~ /\/io\/|^deploy\/local\/|^tests\/(cluster|bench)\// }
!comment && /^[ \t]*#[ \t]*include/ {
    match($0, /["<][^">]*/)
    path = substr($0, RSTART + 1, RLENGTH - 1)
    if (substr($0, RSTART, 1) == "<") check_system_include(path)
    else check_own_include(path)
    next
}
{
    code = strip($0)
    if (layer != "tests" && !stranger && FILENAME != "proto/base/memory.c" && calls(memory))
        breach("memory is allocated and freed in proto/base/memory.c only")
    if (!worldly && calls(outside)) breach("time, chance and sleep come in events")
    if (layer != "tests" && !worldly && !stranger &&
        (calls(programs) || (layer != "proto/tool" && calls(streams))))
        breach("files, variables and processes are for the folders called io")
    if (layer ~ /^node/ && calls("store_(put|erase)[a-z_]*") &&
        FILENAME !~ /^node\/(store\/|replica\/write[.]c|io\/disk\/reshard[.]c)/)
        breach("records change in node/replica/write.c only")
    if (layer ~ /^node/ && layer != "node/replica" && index(code, "replica") && writes_replica())
        breach("struct replica changes in node/replica only")
    if (layer ~ /^node/ && layer != "node/cluster" && calls("layout_preflist"))
        breach("owners are found with cluster_place only")
    if (layer == "node/requests" && FILENAME !~ /\/operations\// && asks_for_method())
        breach("only node/requests/operations tells the methods apart")
    if (layer == "node/control" && FILENAME !~ acting) check_policy()
    if (FILENAME != "proto/base/bits.h" && code ~ /__builtin_(popcount|ctz|clz|ffs|stdc_)/)
        breach("bits are counted and found with proto/base/bits.h")
    if (code ~ /(^|[^A-Za-z0-9_])goto[^A-Za-z0-9_]/) breach("goto")
}'

# Reads paths. The pattern for commands does not match itself.
# shellcheck disable=SC2016  # An awk program.
check_files()
{
    sed -E '/[.](json|hex|png)$|[/]corpus[/]|[/]LICENSE$|^deploy[/][.]env$/d' | xargs -r -d '\n' awk '
        FNR <= 3 && /SPDX-License-Identifier: Apache-2[.]0/ { licensed[FILENAME] }
        /pkil[l]|killal[l]/ { print FILENAME ":" FNR ": ends processes by name" }
        { lines[FILENAME] = FNR }
        END {
            for (i = 1; i < ARGC; i++) {
                file = ARGV[i]
                if (!(file in licensed)) print file ":1: no SPDX line"
                if (lines[file] > 1000 && file !~ /[.]md$/) print file ":" lines[file] ": longer than 1,000 lines"
            }
        }'
}

# Reads paths. A label is a capital R, a hyphen and a lower-case word.
check_labels()
{
    { xargs -r grep -nHIE '\bR-[a-z]' || true; } |
        sed -E 's/^([^:]*:[0-9]+):.*/\1: cites a label; state the rule instead/'
}

# pip and npm read only a package's own folder, so these files repeat the number of meson.build.
check_version()
{
    local version file
    [[ -f meson.build ]] || return 0
    version=$(sed -n "s/^project(.* version: '\([^']*\)'.*/\1/p" meson.build)
    for file in proto/client/python/{pyproject.toml,shoal/__init__.py} proto/client/node/package.json; do
        grep -sqE "^ *[\"_]*version[\"_]* ?[=:] [\"']${version}[\"']" "$file" ||
            echo "$file:1: the version is $version, as in meson.build"
    done
}

# Reads paths. Importing a test file would tie it to another one, so shared code lies in the harness.
check_test_imports()
{
    { grep '[.]py$' | xargs -r grep -nHE '^ *(from|import) [a-z_., ]*\btest_' || true; } |
        sed -E 's/^([^:]*:[0-9]+):.*/\1: imports a test file; move what is shared into the harness/'
}

# Prints the breaches in the tree at $1.
check()
{
    cd "$1"
    local entry
    for entry in *; do
        [[ $entry == build* || $top_level == *" $entry "* ]] ||
            echo "$entry:1: the top level is fixed:$top_level"
    done
    local files
    files=$(find . \( -path './build*' -o -path ./.git -o -path ./.shoal -o -name __pycache__ \
        -o -name node_modules -o -name '*.egg-info' -o -name .mypy_cache \) \
        -prune -o -type f -print | sed 's|^\./||' | sort)
    check_files <<<"$files"
    check_version
    check_test_imports <<<"$files"
    check_labels <<<"$files"
    grep -E '\.[ch]$' <<<"$files" | xargs -r awk "$rules"
}

# plant FILE LINE RULE: with LINE as FILE's second line, check must say RULE and nothing else.
plant()
{
    local tree found
    tree=$(mktemp -d "$scratch/XXXXXX")
    mkdir -p "$tree/$(dirname "$1")"
    printf '/* SPDX-License-Identifier: Apache-2.0 */\n%b\n' "$2" >"$tree/$1"
    found=$(check "$tree" || true)
    if [[ -n $3 && $found == "$1:"*"$3"* && $found != *$'\n'* ]] || [[ -z $3 && -z $found ]]; then
        return
    fi
    failed=$((failed + 1))
    printf 'in %s: %s\n  expected: %s\n  found: %s\n' "$1" "$2" "${3:-nothing}" "${found:-nothing}"
}

self_test()
{
    scratch=$(mktemp -d)
    trap 'rm -rf "$scratch"' EXIT
    failed=0
    plant proto/a.c '#include "ring/layout.h"' 'proto includes ring/layout.h'
    plant proto/a.c '#include "proto/client/lib/client.h"' 'proto includes proto/client'
    plant proto/client/a.c '#include "proto/client/io/a.h"' 'proto/client includes proto/client/io'
    plant proto/client/a.c '#include "ring/layout.h"' 'proto/client includes ring'
    plant proto/client/io/a.c '#include "node/node.h"' 'proto/client/io includes node'
    plant proto/client/a.c '#include "proto/tool/cli/json.h"' 'proto/client includes proto/tool'
    plant proto/tool/a.c '#include "proto/client/io/a.h"' 'tool includes proto/client/io'
    plant proto/client/io/a.c '#include "proto/tool/io/a.h"' 'io includes proto/tool/io'
    plant proto/client/examples/a.c '#include "proto/base/bytes.h"' 'examples includes proto/base/bytes.h'
    plant proto/gateway/io/a.c '#include "proto/tool/cli/tool.h"' 'gateway/io includes proto/tool'
    plant proto/client/a.c '#include "proto/gateway/gateway.h"' 'client includes proto/gateway'
    plant ring/a.c '#include "gossip/gossip.h"' 'ring includes gossip'
    plant gossip/a.h '# include "ring/layout.h"' 'gossip includes ring'
    plant repair/a.c '#include "node/node.h"' 'repair includes node'
    plant node/a.c '#include "node/io/loop/loop.h"' 'node includes node/io'
    for pair in metrics:base base:store store:env env:cluster cluster:peers peers:replica \
        clients:cluster replica:requests requests:background background:requests control:peers \
        listing:requests status:io; do
        plant "node/${pair%:*}/a.c" "#include \"node/${pair#*:}/a.h\"" "includes node/${pair#*:}"
    done
    plant node/requests/a.c '#include "node/machine.h"' 'node/requests includes node/machine.h'
    plant node/io/net/a.c '#include "node/machine.h"' 'node/*.c and node/status only'
    plant node/replica/a.c '#include "node/peers/private.h"' 'private to its folder'
    plant node/replica/a.c 'r = store_put(s, r, &w);' 'node/replica/write.c only'
    for write in 'r->replica->late_ops++' 'node->replica.votes.at[i] = 1' 'buffer_clear(&replica->news)'; do
        plant node/requests/a.c "$write;" 'node/replica only'
    done
    plant node/requests/a.c 'layout_preflist(l, p, &list);' 'cluster_place only'
    for test in 'r->method != RPC_GET' 'RPC_PUT == m' 'r->method == m' 'o == &put_operation' \
        'r->operation != o' 'o->is_delete'; do
        plant node/requests/a.c "x = $test;" 'tells the methods apart'
    done
    plant node/requests/a.c 'switch (r->method) {' 'tells the methods apart'
    plant node/control/a.h 'void f(const struct control *a, struct control *b);' 'a const struct control'
    plant node/control/a.c '    note_tell(control->effects, 1, &note, bytes);' 'no effect but effects_log'
    plant node/control/a.c '    gossip_set_payload(control->gossip, bytes);' 'no effect but effects_log'
    plant node/control/a.c '    control->epoch->goals[i].full = true;' 'the state that it is given'
    plant node/control/a.c '    x = control_has_moved(control);' 'functions of facts.h'
    plant node/a.c '#include "tests/sim/world/heap.h"' 'belongs to the tests'
    plant node/a.c '#include "store.h"' 'not spelled from the root'
    plant proto/client/shoal_a.h '#include "proto/base/bytes.h"' 'an installed header includes'
    plant node/a.c '#include <ev.h>' 'ev.h outside node/io'
    plant proto/a.c '#include <ev.h>' 'ev.h outside node/io'
    plant node/io/a.c '#include <msgpack.h>' 'msgpack.h outside proto'
    plant node/a.c '#include <msgpack/unpack.h>' 'msgpack/unpack.h outside proto'
    plant ring/a.c '#include <sodium.h>' 'sodium.h outside proto'
    plant node/io/a.c '#include <openssl/ssl.h>' 'openssl/ssl.h outside proto'
    plant gossip/a.c '#include <sys/socket.h>' 'sys/socket.h outside'
    plant node/a.c '/* why */ x = malloc(3);' 'proto/base/memory.c only'
    plant node/io/a.c 'free (x);' 'proto/base/memory.c only'
    plant proto/base/memory.h 'return strdup(s);' 'proto/base/memory.c only'
    plant proto/client/a.c '#include <poll.h>' 'poll.h outside'
    for header in sys/ioctl.h sys/inotify.h sys/socket.h spawn.h linux/fs.h; do
        plant ring/a.c "#include <$header>" "$header outside the folders called io"
    done
    plant proto/tool/a.c '#include <fcntl.h>' 'fcntl.h outside'
    plant proto/base/bytes.c '#include <sys/mman.h>' 'sys/mman.h outside'
    plant ring/a.c '#include <jansson.h>' 'jansson.h outside proto'
    plant proto/a.c '#include <ini.h>' 'ini.h outside node/io'
    for call in 'f = fopen(name, "r")' 'x = getenv("X")' 'system("ls")' 'printf("x")' 'exit(1)'; do
        plant node/a.c "$call;" 'files, variables and processes'
    done
    plant proto/tool/a.c 'system("ls");' 'files, variables and processes'
    plant ring/a.c 'x = rand();' 'come in events'
    plant node/a.c 'x = 1 + time(NULL);' 'come in events'
    plant proto/a.c 'clock_gettime(CLOCK_MONOTONIC, &now);' 'come in events'
    plant tests/unit/a.c 'usleep(10);' 'come in events'
    plant tests/sim/a.c 'seed = random();' 'come in events'
    for builtin in popcount ctzll clzg ffs; do
        plant node/a.c "x = __builtin_$builtin(y);" 'with proto/base/bits.h'
    done
    plant node/a.c 'goto out;' 'goto'
    plant node/a.c '"/*"; goto out;' 'goto'
    plant tests/cluster/faults/test_new.py 'from clients.test_tool import a' 'imports a test file'
    plant extra '' 'top level is fixed'
    plant tests/run 'pkil''l shoald' 'ends processes by name'
    plant node/a.c "$(printf '\\n%.0s' {1..1000})" 'longer than 1,000 lines'
    for file in node/a.c node/a.md node/a.json tests/mutants/a.txt; do
        plant "$file" '/* (R-''sync) */' 'cites a label'
    done
    # What looks like a breach and is none.
    plant node/control/epochs.c 'void f(struct control *control)\n    control_persist(control);' ''
    plant node/control/a.c 'void control_f(const struct control *c)\n    effects_log(control->effects);' ''
    plant node/control/a.c '    effects_log(\n        control->effects, LOG_INFO, gossip_count(control->gossip));' ''
    plant node/control/facts.h 'bool control_f(void);\n    x = control_f();' ''
    plant node/requests/a.c 'r = (struct rpc_request){.method = RPC_GET}; x = o->needs_space;' ''
    plant node/requests/operations/a.c 'x = r->method == RPC_PUT;' ''
    plant node/requests/a.c 'r->replica = replica; x = replica->open == 1;' ''
    plant node/a.c '/* R-1, R-W, XOR-ed */' ''
    plant node/io/a.c '#include <ev.h>\n#include "node/node.h"\nx = clock_gettime(0, &now);' ''
    plant proto/a.c '#include <msgpack.h>\n/* malloc(1) and\n time(0) */ mem_free(x); // free(x)' ''
    plant ring/a.c 'x->free(y); z.time(1); say("time(1)"); uptime(2); c = \x27"\x27;' ''
    plant gossip/a.h '#include <sys/queue.h>' ''
    plant proto/client/shoal_a.h '#include "shoal.h"' ''
    plant proto/base/bits.h 'x = __builtin_ctzg(y);' ''
    plant proto/base/memory.c '#include <sys/mman.h>\nfree(x);' ''
    plant proto/tool/a.c '#include <stdio.h>\nx = getenv("X"); f = fopen(x, "r"); puts(x);' ''
    plant node/io/a.c '#include <sys/inotify.h>\n#include <ini.h>\nx = getenv("X"); exit(1);' ''
    plant node/a.c 'snprintf(x, 3, "%d", y); x->exit(1); abort();' ''
    plant proto/client/examples/a.c '#include <poll.h>\n#include <shoal.h>\nx = malloc(1);' ''
    plant tests/cluster/a.c '#include <ev.h>\n#include "node/io/loop/loop.h"\nsleep(1);' ''

    local tree=$scratch/bare
    mkdir -p "$tree/node"
    echo 'int x;' >"$tree/node/a.c"
    [[ $(check "$tree") == 'node/a.c:1: no SPDX line' ]] || failed=$((failed + 1))
    ((failed == 0)) || echo "$failed planted breaches were not judged right"
    return $((failed != 0))
}

if [[ ${1-} == --self-test ]]; then
    self_test
else
    breaches=$(check "${1:-$(dirname "$0")/..}")
    [[ -z $breaches ]] && exit 0
    echo "$breaches"
    exit 1
fi
