# SPDX-License-Identifier: Apache-2.0
control_lib = static_library('control',
  'absences.c',
  'addresses.c',
  'announcements.c',
  'cluster_file.c',
  'command_rpc.c',
  'commands.c',
  'control.c',
  'disks.c',
  'epochs.c',
  'features.c',
  'founding.c',
  'give_up.c',
  'grouping.c',
  'identity.c',
  'keys.c',
  'member_metrics.c',
  'members.c',
  'outdated.c',
  'pace.c', 'progress.c',
  'rehearsal.c',
  'returning.c',
  'store_fate.c',
  'stuck_move.c',
  dependencies: [cluster_dep])
control_dep = declare_dependency(link_with: control_lib, dependencies: [cluster_dep])
unit_tests += {'node/control/announcements': control_dep}
unit_tests += {'node/control/store_fate': control_dep}
