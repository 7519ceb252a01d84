# SPDX-License-Identifier: Apache-2.0
client_io_lib = static_library('shoal_client_io',
  'call.c', 'call_many.c', 'lock.c', 'lookups.c', 'many.c', 'secure.c', 'shoal.c', 'socket.c',
  'index.c', 'region.c', 'register_many.c', 'transaction.c', 'watch.c',
  include_directories: root, dependencies: client_dep, gnu_symbol_visibility: 'hidden')
client_io_dep = declare_dependency(link_with: client_io_lib,
  dependencies: [client_dep, tls_dep, dep_threads])
