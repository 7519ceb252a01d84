# SPDX-License-Identifier: Apache-2.0
# shellcheck shell=bash disable=SC2154 # deploy/cluster sets the variables.
#
# Part of deploy/cluster: the gateway, with HTTP at port + 80 and Redis at port + 79.

# Its process id, if it runs. Ids are used again, so it is recognised by its log.
gateway_pid()
{
    local pid
    pid=$(cat "$dir/gateway.pid" 2>/dev/null) || return 1
    [[ $pid =~ ^[0-9]+$ && /proc/$pid/fd/2 -ef $dir/gateway.log ]] && echo "$pid"
}

stop_gateway()
{
    local pid
    pid=$(gateway_pid) || return 0
    kill -TERM "$pid" 2>/dev/null || true
    wait_gone "$pid" "$stop_timeout" || kill -KILL "$pid" 2>/dev/null || true
    rm -f "$dir/gateway.pid"
}

# It starts anew, with the present nodes and build. The cluster is useful without it, so a failure is
# only reported.
start_gateway()
{
    local left=200 first=${nodes%% *} region
    stop_gateway
    region=$(region_of "$first")
    : >"$dir/gateway.log"
    # shellcheck disable=SC2046 # One flag a word.
    setsid "$build/proto/client/shoal" gateway --http "127.0.0.1:$((port + 80))" \
        --redis "127.0.0.1:$((port + 79))" ${region:+--region "$region"} $(node_flags) \
        </dev/null >>"$dir/gateway.log" 2>&1 &
    echo $! >"$dir/gateway.pid"
    disown
    until grep -q 'listens on redis' "$dir/gateway.log"; do
        if [[ ! -d /proc/$! || $(state_of $!) == Z ]] || ((left-- == 0)); then
            echo "the gateway does not start: $(tail -n 1 "$dir/gateway.log")" >&2
            return
        fi
        sleep 0.05
    done
}

print_gateway()
{
    gateway_pid >/dev/null || return 0
    echo "over HTTP: curl -X PUT --data-binary red http://127.0.0.1:$((port + 80))/v1/keys/fruit/apple"
    echo "for Redis clients: redis-cli -p $((port + 79)) incr visits"
}
