# SPDX-License-Identifier: Apache-2.0
# Built on request only. The benchmarks use two of these, so they do not depend on cmocka.
rig = {'include_directories': root, 'build_by_default': false}

# Only the controls of nodes, at any address and from any data directory.
control_rig_dep = declare_dependency(dependencies: control_dep,
  link_with: static_library('control_rig', 'control_rig.c', dependencies: control_dep, kwargs: rig))

# Random histories of one key against a model of true causality.
history_dep = declare_dependency(dependencies: proto_dep,
  link_with: static_library('history', 'history.c', 'history_ops.c',
    dependencies: proto_dep, kwargs: rig))

# A few whole nodes in which nothing is random.
node_rig_dep = declare_dependency(dependencies: node_dep,
  link_with: static_library('node_rig',
    'node_rig.c', 'node_rig_client.c', 'node_rig_network.c', 'whole.c',
    link_with: sim_disk_lib, dependencies: node_dep, kwargs: rig))

# The store over a simulated disk.
store_rig_dep = declare_dependency(dependencies: store_dep,
  link_with: static_library('store_rig', 'store_rig.c',
    link_with: sim_disk_lib, dependencies: store_dep, kwargs: rig))
