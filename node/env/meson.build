# SPDX-License-Identifier: Apache-2.0
env_lib = static_library('env',
  'buffer_limits.c',
  'config.c',
  'env.c',
  'quorums.c',
  'settings.c', 'setup_facts.c',
  dependencies: [store_dep, metrics_dep])
env_dep = declare_dependency(link_with: env_lib, dependencies: [store_dep, metrics_dep])
