# SPDX-License-Identifier: Apache-2.0
base_lib = static_library('base',
  'effect.c',
  'fitness.c',
  'lookalike.c',
  'loop_message.c',
  'small_file.c',
  'timers.c',
  dependencies: [proto_dep])
base_dep = declare_dependency(link_with: base_lib, dependencies: [proto_dep])
unit_tests += {'node/base/base': base_dep}
unit_tests += {'node/base/link_watch': base_dep}
