# SPDX-License-Identifier: Apache-2.0
client_lib = static_library('shoal_client', 'client.c', 'dispatch.c', 'endpoint.c', 'greeting.c',
  'outcome.c', 'page.c', 'pending.c', 'pick.c', 'read_first.c', 'refresh.c', 'reply.c', 'route.c', 'timing.c',
  include_directories: root,
  dependencies: [proto_dep, dep_msgpack], gnu_symbol_visibility: 'hidden')
client_dep = declare_dependency(link_with: client_lib, dependencies: proto_dep)

client_io_lib = static_library('shoal_client_io', 'io/call.c', 'io/shoal.c', 'io/socket.c',
  include_directories: root, dependencies: client_dep, gnu_symbol_visibility: 'hidden')
client_io_dep = declare_dependency(link_with: client_io_lib, dependencies: client_dep)

# For others: shoal.h says what is visible. Its soname names each version, for structs may grow.
libshoal = shared_library('shoal', link_whole: [client_io_lib, client_lib], link_with: proto_lib,
  dependencies: [dep_msgpack, dep_sodium], version: meson.project_version(), soversion: '0.1',
  install: true)
install_headers('shoal.h')
meson.add_install_script('ldconfig.sh')
libdir = get_option('prefix') / get_option('libdir')
libshoal_a = custom_target('libshoal.a', output: 'libshoal.a',
  input: [proto_lib, client_lib, client_io_lib],
  command: [find_program('prelink.sh'), '@OUTPUT@', '@INPUT@'],
  env: {'LINK': ' '.join(cc.cmd_array() + (get_option('b_lto') ? ['-flto'] : []))},
  install: true, install_dir: libdir, install_tag: 'devel')
import('pkgconfig').generate(libshoal, name: 'shoal', filebase: 'shoal',
  description: 'Client of Shoal, a leaderless replicated key-value store',
  libraries_private: [dep_msgpack.name() == 'msgpack' ? '-lmsgpackc' : '-lmsgpack-c', '-lsodium'])
foreach example : ['blocking', 'event_loop']
  executable('example_' + example, 'examples/' + example + '.c', link_with: libshoal,
    override_options: 'c_std=c99')
endforeach

tool_lib = static_library('shoal_tool', 'tool/arguments.c', 'tool/dialect.c', 'tool/help.c',
  'tool/histogram.c', 'tool/json.c', 'tool/lines.c', 'tool/progress.c', 'tool/rows.c', 'tool/tally.c',
  'tool/export_file.c', 'tool/json_key.c', 'tool/json_values.c', 'tool/key_limits.c', 'tool/key_set.c',
  'tool/titles.c', 'io/interrupt.c', 'io/secret_file.c', 'io/terminal.c', 'io/wait.c', include_directories: root,
  dependencies: [client_io_dep, packed_json_dep, dep_csv, dep_msgpack])
tool_dep = declare_dependency(link_with: tool_lib, dependencies: [client_io_dep, packed_json_dep])

shoal = executable('shoal', commit_c, 'tool/main.c', 'tool/bench.c', 'tool/change.c',
  'tool/change_view.c', 'tool/change_wait.c', 'tool/inspect.c', 'tool/key_commands.c',
  'tool/import.c', 'tool/list.c', 'tool/patience.c',
  'tool/load.c', 'tool/repair.c', 'tool/rotate.c', 'tool/top.c', dependencies: tool_dep, install: true)

# Run by `deploy/cluster demo`, out of the build directory.
executable('shoal-demo', 'tool/demo.c', 'tool/demo_records.c', 'tool/demo_status.c',
  'tool/demo_replicas.c', 'tool/demo_storm.c', 'io/process.c', dependencies: [tool_dep, dep_msgpack])

unit_tests += {'proto/client/client': client_dep, 'proto/client/client_repeat': client_dep, 'proto/client/client_reply': client_dep,
  'proto/client/client_cluster': client_dep, 'proto/client/client_write': client_dep,
  'proto/client/client_route': client_dep, 'proto/client/client_tool': tool_dep}
