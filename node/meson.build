# SPDX-License-Identifier: Apache-2.0
store_sources = files('store/crc32c.c', 'store/store.c', 'store/check.c', 'store/checkpoint.c', 'store/compaction.c', 'store/copy.c', 'store/state_file.c', 'store/index.c',
  'store/judge.c', 'store/hints.c', 'store/load.c', 'store/log.c', 'store/mend.c', 'store/recovery.c', 'store/scan.c', 'store/scrub.c', 'store/segments.c', 'store/space.c', 'store/live.c', 'store/tree.c', 'store/victims.c', 'store/writer.c')

# Without the core: drivers write with it too.
exposition_lib = static_library('exposition', 'metrics/exposition.c', include_directories: root, dependencies: proto_dep)
exposition_dep = declare_dependency(link_with: exposition_lib, dependencies: proto_dep)

node_lib = static_library('node', store_sources,
  'background/anti_entropy.c',
  'background/hint_delivery.c',
  'background/survey.c',
  'background/survey_report.c',
  'base/effect.c',
  'base/loop_message.c',
  'base/map.c',
  'base/small_file.c',
  'base/timers.c',
  'clients/tokens.c',
  'cluster/member_record.c',
  'control/control.c',
  'control/identity.c',
  'control/keys.c',
  'control/members.c',
  'env/config.c',
  'membership.c',
  'metrics/metrics.c',
  'node.c',
  'peers/calls.c',
  'peers/clocks.c',
  'peers/hello.c',
  'peers/peers.c',
  'peers/siblings.c',
  'peers/table.c',
  'reload.c',
  'replica/large_replies.c',
  'replica/recent.c',
  'replica/records.c',
  'replica/votes.c',
  'replica/write.c',
  'requests/admission.c',
  'requests/change.c',
  'requests/explain.c',
  'requests/forwarding.c',
  'requests/get_coordinator.c',
  'requests/lww.c',
  'requests/overload.c',
  'requests/put_coordinator.c',
  'requests/reading.c',
  'requests/requests.c',
  'requests/slow_log.c',
  'requests/writing.c',
  'status/observe.c',
  'status/status.c',
  include_directories: root, dependencies: [ring_dep, gossip_dep, repair_dep, exposition_dep])
node_dep = declare_dependency(link_with: node_lib, dependencies: [ring_dep, gossip_dep, repair_dep, exposition_dep])

unit_tests += {'node/cluster/member': declare_dependency(dependencies: [node_dep, vectors_dep])}
unit_tests += {'node/requests/get_coordinator': node_dep, 'node/requests/lww': node_dep, 'node/base/node_parts': node_dep, 'node/requests/overload': node_dep, 'node/requests/put_coordinator': node_dep}
subdir('io')
