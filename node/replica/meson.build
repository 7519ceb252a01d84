# SPDX-License-Identifier: Apache-2.0
replica_lib = static_library('replica',
  'damaged_names.c',
  'durability.c',
  'hint_intake.c',
  'store_files.c',
  'horizon.c',
  'join.c',
  'lag.c',
  'large_replies.c',
  'late_retries.c',
  'markers.c',
  'mint.c',
  'recent_requests.c',
  'records.c',
  'replica.c',
  'serve.c',
  'subscriptions.c',
  'trust.c',
  'votes.c',
  'write.c',
  dependencies: [peers_dep])
replica_dep = declare_dependency(link_with: replica_lib, dependencies: [peers_dep])
unit_tests += {'node/replica/recent_requests': replica_dep}
