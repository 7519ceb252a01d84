# SPDX-License-Identifier: Apache-2.0
touched_lib = static_library('touched',
  'payloads.c',
  'poll.c',
  'roll.c',
  'serve.c',
  dependencies: [requests_dep])
touched_dep = declare_dependency(link_with: touched_lib, dependencies: [requests_dep])
unit_tests += {'node/touched/holds': touched_dep, 'node/touched/roll': touched_dep,
  'node/touched/touches': touched_dep}
