# SPDX-License-Identifier: Apache-2.0
# shellcheck shell=bash disable=SC2154 # deploy/cluster sets the variables.
#
# Part of deploy/cluster: finds, starts and stops the processes of nodes.

# The process id of node N, if it runs and is ours: ids are used again by others, so the file alone
# proves nothing. Ours are recognised by their program and their configuration.
pid_of()
{
    local pid exe
    pid=$(cat "$(home_of "$1")/pid" 2>/dev/null) || return 1
    [[ $pid =~ ^[0-9]+$ ]] || return 1
    exe=$(readlink "/proc/$pid/exe" 2>/dev/null) || return 1
    [[ ${exe% (deleted)} == */shoald ]] || return 1
    grep -sqzxF "$(home_of "$1")/shoald.conf" "/proc/$pid/cmdline" || return 1
    echo "$pid"
}

# R, S, T (paused), Z, ...
state_of()
{
    sed -E 's/^.*\) (.).*$/\1/' "/proc/$1/stat" 2>/dev/null || true
}

is_paused()
{
    [[ $(state_of "$1") == T ]]
}

# wait_gone PID SECONDS
wait_gone()
{
    local left=$(($2 * 20))
    while [[ -d /proc/$1 && $(state_of "$1") != Z ]]; do
        ((left-- > 0)) || return 1
        sleep 0.05
    done
}

# wait_begun PID LOG SIZE: until the log says, after its first SIZE bytes, that the node has its ports
# and its data. False: it has ended.
wait_begun()
{
    local left=200
    until tail -c "+$(($3 + 1))" "$2" | grep -q ' info start '; do
        [[ -d /proc/$1 && $(state_of "$1") != Z ]] && ((left-- > 0)) || return 1
        sleep 0.05
    done
}

# Starts or continues one node; does not wait until it serves, but until it has what it needs.
start_node()
{
    local home pid size region
    home=$(home_of "$1")
    route_node "$1"
    if pid=$(pid_of "$1"); then
        if is_paused "$pid"; then
            kill -CONT "$pid"
            echo "node$1 goes on (pid $pid)"
        else
            echo "node$1 runs already (pid $pid)"
        fi
        return
    fi
    [[ -x $build/node/io/shoald ]] || fail "nothing is built yet; deploy/cluster up does that"
    touch "$home/log" # it is read before the node has opened it
    size=$(wc -c <"$home/log")
    # A session of its own: Ctrl-C is for this script, not for the node.
    SHOAL_ACCEPT=lasting_store,${SHOAL_ACCEPT-} \
        setsid "$build/node/io/shoald" --config "$home/shoald.conf" </dev/null >>"$home/log" 2>&1 &
    echo $! >"$home/pid"
    disown # so that bash does not comment on its end
    wait_begun $! "$home/log" "$size" || {
        tail -c "+$((size + 1))" "$home/log" | tail -n 3 >&2
        fail "node$1 does not start; above is what it said"
    }
    region=$(region_of "$1")
    echo "node$1 started (pid $!, ${region:+region $region, }zone ${zones[$1 % 3]}, clients at 127.0.0.1:$((port + $1)))"
}

stop_all()
{
    local n pid
    local -A pids=()
    for n in $nodes; do
        pid=$(pid_of "$n") || continue
        pids[$n]=$pid
        kill -TERM "$pid" 2>/dev/null || true
        kill -CONT "$pid" 2>/dev/null || true # a paused process hears nothing
    done
    for n in "${!pids[@]}"; do
        if ! wait_gone "${pids[$n]}" "$stop_timeout"; then
            echo "node$n did not stop within $stop_timeout s and is killed; see deploy/cluster logs $n"
            kill -KILL "${pids[$n]}" 2>/dev/null || true
            wait_gone "${pids[$n]}" 5 || true
        fi
        rm -f "$(home_of "$n")/pid"
    done
    ((${#pids[@]} == 0)) || echo "stopped ${#pids[@]} nodes"
}

running()
{
    local n count=0
    for n in $nodes; do
        ! pid_of "$n" >/dev/null || count=$((count + 1))
    done
    echo "$count"
}

# signal_node N SIGNAL WORD
signal_node()
{
    local pid
    pid=$(pid_of "$1") || fail "node$1 does not run"
    kill "-$2" "$pid"
    if [[ $2 == KILL ]]; then
        wait_gone "$pid" 5 || fail "node$1 (pid $pid) does not go away"
        rm -f "$(home_of "$1")/pid"
    fi
    echo "node$1 (pid $pid) $3"
}
