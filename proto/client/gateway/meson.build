# SPDX-License-Identifier: Apache-2.0
gateway_sources = files('callers.c', 'calls.c', 'connections.c', 'metrics.c')
gateway_sources += files('redis/action.c', 'redis/commands.c', 'redis/connect.c', 'redis/keys.c',
  'redis/listing.c', 'redis/resp.c', 'redis/session.c', 'redis/transaction.c')

gateway_lib = static_library('shoal_gateway', gateway_sources,
  include_directories: root, dependencies: [client_io_dep, packed_json_dep])
gateway_dep = declare_dependency(link_whole: gateway_lib,
  dependencies: [client_io_dep, packed_json_dep])
gateway_io_dep = declare_dependency(dependencies: [gateway_dep, dep_ev],
  sources: files('io/certificate.c', 'io/handles.c', 'io/server.c', 'io/sockets.c'))
