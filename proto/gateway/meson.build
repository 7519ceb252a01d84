# SPDX-License-Identifier: Apache-2.0
gateway_sources = files('budget.c', 'calls.c', 'connections.c', 'metrics.c', 'tenants.c')
gateway_sources += files('redis/action.c', 'redis/commands.c', 'redis/connect.c', 'redis/keys.c',
  'redis/listing.c', 'redis/resp.c', 'redis/session.c', 'redis/transaction.c', 'redis/turn.c')
gateway_sources += files('redis/claims.c', 'redis/joint.c', 'redis/order.c', 'redis/refusals.c',
  'redis/session_memory.c', 'redis/step.c')
gateway_sources += files('redis/script/api.c', 'redis/script/commands.c', 'redis/script/heap.c',
  'redis/script/run.c', 'redis/script/sandbox.c', 'redis/script/values.c')

gateway_sources += files('http/answer.c', 'http/batch.c', 'http/indexes.c', 'http/json.c', 'http/keys.c',
  'http/locks.c', 'http/pages.c', 'http/protocol.c', 'http/query.c', 'http/registers.c', 'http/repeats.c',
  'http/request_memory.c', 'http/routes.c', 'http/items.c', 'http/transactions.c')

# Debian 12 ships llhttp as C sources, in the package that provides llhttp-dev.
dep_llhttp = dependency('libllhttp', version: '>=8.1', method: 'pkg-config', required: false)
if not dep_llhttp.found()
  llhttp_include = '/usr/share/include/llhttp'
  assert(import('fs').exists(llhttp_include), 'llhttp is missing: run deploy/install-packages')
  dep_llhttp = declare_dependency(compile_args: ['-isystem', llhttp_include],
    link_with: static_library('llhttp',
      '/usr/share/llhttp/api.c', '/usr/share/llhttp/http.c', '/usr/share/llhttp/llhttp.c',
      c_args: ['-w', '-DLLHTTP_STRICT_MODE=1', '-I' + llhttp_include]))
endif

gateway_lib = static_library('shoal_gateway', gateway_sources,
  include_directories: root, dependencies: [client_io_dep, packed_json_dep, dep_llhttp, dep_lua, dep_sodium])
gateway_dep = declare_dependency(link_whole: gateway_lib,
  dependencies: [client_io_dep, packed_json_dep, dep_llhttp, dep_lua, dep_sodium])
unit_tests += {'proto/gateway_limits': gateway_dep}
watchdog_dep = declare_dependency(sources: files('io/watchdog.c'))
gateway_io_dep = declare_dependency(dependencies: [gateway_dep, core_dump_dep, watchdog_dep, dep_ev],
  sources: files('io/certificate.c', 'io/handles.c', 'io/server.c', 'io/sockets.c'))
