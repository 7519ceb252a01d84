# SPDX-License-Identifier: Apache-2.0
control_lib = static_library('control',
  'control.c',
  'identity.c',
  'keys.c',
  'members.c',
  dependencies: [cluster_dep])
control_dep = declare_dependency(link_with: control_lib, dependencies: [cluster_dep])
