# SPDX-License-Identifier: Apache-2.0
clients_lib = static_library('clients',
  'answers.c',
  'audit.c',
  'blame.c',
  'clients.c',
  'rates.c',
  'tenants.c',
  'tokens.c',
  'top.c',
  dependencies: [env_dep])
clients_dep = declare_dependency(link_with: clients_lib, dependencies: [env_dep])
unit_tests += {'node/clients/top': [clients_dep, packed_json_dep]}
unit_tests += {'node/clients/clients': clients_dep}
