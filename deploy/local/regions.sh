# SPDX-License-Identifier: Apache-2.0
# shellcheck shell=bash disable=SC2154 # deploy/cluster sets the variables.
#
# Part of deploy/cluster: regions, and the delaying relay between them (deploy/local/wan). A node
# advertises its usual port on 127.0.0.1, where the relay listens. The node itself has that port on
# its region's address. The files `delay` and `rate` keep the relay's settings.

region_names=(eu us ap sa af)

wan()
{
    "$build/deploy/local/wan/shoal-wan" "$dir/wan.socket" "$@"
}

wan_runs()
{
    wan status &>/dev/null
}

# Of node N; empty in a cluster without regions.
region_of()
{
    sed -n 's/^region = //p' "$(home_of "$1")/shoald.conf" 2>/dev/null || true
}

# Those that have nodes.
regions()
{
    local n
    for n in $nodes; do
        region_of "$n"
    done | awk '!seen[$0]++' | paste -sd ' '
}

# The address of a region's node ports.
host_of()
{
    local i host=127.0.0.1
    for i in "${!region_names[@]}"; do
        [[ ${region_names[i]} != "$1" ]] || host=127.0.$((i + 1)).1
    done
    echo "$host"
}

check_has_regions()
{
    [[ -n $(regions) ]] ||
        fail "there is no cluster with regions; deploy/cluster up --regions 3 makes one"
}

check_region()
{
    check_has_regions
    [[ $1 =~ ^[a-z]+$ && " $(regions) " == *" $1 "* ]] || fail "which region? Name one of: $(regions)"
}

# check_number OPTION MIN MAX, if that option was given.
check_number()
{
    local value=${options[$1]-$2}
    [[ $value =~ ^(0|[1-9][0-9]{0,9})$ && $value -ge $2 && $value -le $3 ]] ||
        fail "$1 takes a number from $2 to $3, not '$value'"
}

check_wan_options()
{
    local count
    count=$(regions | wc -w)
    check_number --regions 2 ${#region_names[@]}
    check_number --delay-ms 0 250
    check_number --rate 0 4000000000
    [[ -z $nodes || ${options[--regions]-$count} == "$count" ]] ||
        fail "there is a cluster already, with other regions (${count/#0/none}); destroy it first"
    [[ $count != 0 || -n ${options[--regions]-} || ${#options[@]} == 0 ]] ||
        fail "--delay-ms and --rate apply between regions, so they need --regions"
}

save_wan_options()
{
    [[ -n $(regions) ]] || return 0
    [[ -z ${options[--delay-ms]-} && -f $dir/delay ]] || echo "${options[--delay-ms]-70}" >"$dir/delay"
    [[ -z ${options[--rate]-} && -f $dir/rate ]] || echo "${options[--rate]-0}" >"$dir/rate"
}

start_wan()
{
    local left=100
    setsid "$build/deploy/local/wan/shoal-wan" "$dir/wan.socket" serve </dev/null >>"$dir/wan.log" 2>&1 &
    disown
    until wan_runs; do
        ((left-- > 0)) || fail "the relay between the regions does not start; see $dir/wan.log"
        sleep 0.05
    done
}

# Makes node N reachable through the relay, if it is in a region.
route_node()
{
    local region node_port=$((port + 100 + $1))
    region=$(region_of "$1")
    [[ -n $region ]] || return 0
    wan_runs || start_wan
    wan delay "$(<"$dir/delay")"
    wan rate "$(<"$dir/rate")"
    wan route "$region" "127.0.0.1:$node_port" "$(host_of "$region"):$node_port"
}

stop_wan()
{
    ! wan_runs || wan stop
}

print_wan()
{
    [[ -n $(regions) ]] || return 0
    if ! wan_runs; then
        echo "the relay between the regions is down; deploy/cluster up starts it"
        return
    fi
    echo "regions $(regions): $(<"$dir/delay") ms each way"
    wan status | sed -n 's/^cut \(.*\)/region \1 is cut off; deploy\/cluster heal ends that/p'
}

check_wan()
{
    wan_runs || fail "the cluster does not run; deploy/cluster up starts it"
}

cmd_cut()
{
    check_region "$1"
    check_wan
    wan cut "$1"
    echo "region $1 is cut off from the others; its clients still reach it"
}

cmd_heal()
{
    check_has_regions
    check_wan
    wan heal
    echo "all regions reach each other"
}
