# SPDX-License-Identifier: Apache-2.0
repair_lib = static_library('repair', 'budget.c', 'coverage.c', 'exchange.c', 'exchange_answer.c', 'hinted_handoff.c', 'offer.c', 'priority.c', 'purge.c', 'purge_answer.c', 'repair.c', 'merkle.c', 'turns.c',
  include_directories: root,
  dependencies: ring_dep)
repair_dep = declare_dependency(link_with: repair_lib, dependencies: ring_dep)

unit_tests += {'repair/budget': repair_dep, 'repair/coverage': repair_dep, 'repair/handoff': repair_dep, 'repair/purge': repair_dep, 'repair/repair': repair_dep}
