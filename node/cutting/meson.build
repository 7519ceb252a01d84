# SPDX-License-Identifier: Apache-2.0
cutting_lib = static_library('cutting',
  'payloads.c',
  'poll.c',
  'request.c',
  'roll.c',
  'serve.c',
  dependencies: [requests_dep])
cutting_dep = declare_dependency(link_with: cutting_lib, dependencies: [requests_dep])
unit_tests += {'node/cutting/roll': cutting_dep}
