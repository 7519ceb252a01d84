# SPDX-License-Identifier: Apache-2.0
background_lib = static_library('background',
  'anti_entropy.c',
  'background.c',
  'compact_lead.c',
  'compact_steps.c',
  'handover.c',
  'hint_delivery.c',
  'hint_redirect.c',
  'overridden.c',
  'passing_on.c',
  'purging.c',
  'reclaiming.c',
  'register_votes.c',
  'repair_status.c',
  'rescue.c',
  'time_left.c',
  dependencies: [replica_dep])
background_dep = declare_dependency(link_with: background_lib, dependencies: [replica_dep])
