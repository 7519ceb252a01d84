# SPDX-License-Identifier: Apache-2.0
ring_lib = static_library('ring', 'agreement.c', 'change.c', 'cost.c', 'diversion.c', 'epoch.c',
  'fit.c', 'formation.c', 'plan_room.c', 'room.c',
  'layout.c', 'loss.c', 'matching.c', 'placement.c', 'plan.c', 'rebalance.c', 'table.c', 'water_fill.c',
  dependencies: proto_dep)
ring_dep = declare_dependency(link_with: ring_lib, dependencies: proto_dep)
unit_tests += {'ring/formation': ring_dep, 'ring/layout': ring_dep, 'ring/placement': ring_dep}
unit_tests += {'ring/agreement': ring_dep, 'ring/plan': ring_dep}
