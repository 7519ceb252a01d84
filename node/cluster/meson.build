# SPDX-License-Identifier: Apache-2.0
cluster_lib = static_library('cluster',
  'cluster.c',
  'preference_list.c',
  'member_record.c',
  'member_stores.c',
  dependencies: [env_dep, gossip_dep])
cluster_dep = declare_dependency(link_with: cluster_lib, dependencies: [env_dep, gossip_dep])
unit_tests += {'node/cluster/member': [cluster_dep, vectors_dep]}
unit_tests += {'node/cluster/cluster': cluster_dep}
