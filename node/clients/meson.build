# SPDX-License-Identifier: Apache-2.0
clients_lib = static_library('clients',
  'clients.c',
  'tokens.c',
  dependencies: [env_dep])
clients_dep = declare_dependency(link_with: clients_lib, dependencies: [env_dep])
