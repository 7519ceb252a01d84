# SPDX-License-Identifier: Apache-2.0
status_lib = static_library('status',
  'damaged_keys.c',
  'dashboard.c',
  'epoch.c',
  'loops.c',
  'observe.c',
  'status.c',
  dependencies: [requests_dep, background_dep])
status_dep = declare_dependency(link_with: status_lib, dependencies: [requests_dep, background_dep])
