# SPDX-License-Identifier: Apache-2.0
store_sources = files('crc32c.c', 'store.c', 'store_check.c', 'store_checkpoint.c', 'store_compaction.c', 'store_copy.c', 'store_file.c', 'store_index.c',
  'store_judge.c', 'store_kept.c', 'store_load.c', 'store_log.c', 'store_mend.c', 'store_recovery.c', 'store_scan.c', 'store_scrub.c', 'store_segments.c', 'store_space.c', 'store_state.c', 'store_tree.c', 'store_victims.c', 'store_writer.c')

# Without the core: drivers write with it too.
exposition_lib = static_library('exposition', 'exposition.c', include_directories: root, dependencies: proto_dep)
exposition_dep = declare_dependency(link_with: exposition_lib, dependencies: proto_dep)

node_lib = static_library('node', store_sources, 'authorize.c', 'call.c', 'control.c', 'control_identity.c', 'control_keys.c', 'control_members.c', 'effect.c', 'get_coordinator.c', 'handoff.c',
  'link.c', 'lww.c', 'map.c', 'member.c', 'membership.c', 'metrics.c', 'node.c', 'node_config.c', 'note.c', 'observe.c', 'overload.c', 'peer_clock.c', 'peer_table.c', 'peers.c',
  'put_coordinator.c', 'recent.c', 'reload.c', 'repair_driver.c', 'replica.c', 'replica_link.c', 'replica_write.c', 'request_admit.c', 'request_change.c', 'request_explain.c', 'request_get.c',
  'request_note.c', 'request_put.c', 'request_route.c', 'requests.c', 'sibling.c', 'small_file.c', 'status.c', 'survey.c', 'survey_report.c', 'timers.c', 'votes.c',
  include_directories: root, dependencies: [ring_dep, gossip_dep, repair_dep, exposition_dep])
node_dep = declare_dependency(link_with: node_lib, dependencies: [ring_dep, gossip_dep, repair_dep, exposition_dep])

unit_tests += {'member': declare_dependency(dependencies: [node_dep, vectors_dep])}
unit_tests += {'get_coordinator': node_dep, 'lww': node_dep, 'node_parts': node_dep, 'overload': node_dep, 'put_coordinator': node_dep}
subdir('io')
