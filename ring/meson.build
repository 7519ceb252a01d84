# SPDX-License-Identifier: Apache-2.0
ring_lib = static_library('ring', 'agreement.c', 'change.c', 'placement/cost.c', 'placement/diversion.c', 'epoch.c',
  'plan/fit.c', 'formation.c', 'plan/plan_room.c', 'room.c',
  'layout.c', 'plan/loss.c', 'placement/matching.c', 'placement/placement.c', 'plan/plan.c', 'placement/rebalance.c', 'table.c', 'placement/water_fill.c',
  dependencies: proto_dep)
ring_dep = declare_dependency(link_with: ring_lib, dependencies: proto_dep)
unit_tests += {'ring/formation': ring_dep, 'ring/layout': ring_dep, 'ring/placement': ring_dep}
unit_tests += {'ring/agreement': ring_dep, 'ring/plan': ring_dep}
