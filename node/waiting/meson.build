# SPDX-License-Identifier: Apache-2.0
waiting_lib = static_library('waiting',
  'finding.c',
  'waiters.c',
  'watches.c',
  dependencies: [peers_dep, clients_dep])
waiting_dep = declare_dependency(link_with: waiting_lib, dependencies: [peers_dep, clients_dep])
