# SPDX-License-Identifier: Apache-2.0
client_lib = static_library('shoal_client',
  'lib/batches/gather.c',
  'lib/answers/regions.c', 'lib/regions/regions.c',
  'lib/callers.c', 'lib/client.c', 'lib/dispatch.c', 'lib/endpoint.c', 'lib/greeting.c',
  'lib/scan.c', 'lib/wire/numbers.c',
  'lib/lock/lease.c', 'lib/lock/locks.c', 'lib/watch/waits.c', 'lib/outcome.c',
  'lib/answers/page.c', 'lib/pending.c', 'lib/pick.c', 'lib/read_first.c', 'lib/refresh.c', 'lib/reply.c',
  'lib/route.c', 'lib/timing.c', 'lib/types/edits.c', 'lib/answers/items.c', 'lib/answers/wanted.c',
  include_directories: root, dependencies: [proto_dep, dep_msgpack],
  gnu_symbol_visibility: 'hidden')
client_dep = declare_dependency(link_with: client_lib, dependencies: proto_dep)

client_io_lib = static_library('shoal_client_io',
  'io/call.c', 'io/call_many.c', 'io/lock.c', 'io/secure.c', 'io/shoal.c', 'io/socket.c',
  'io/region.c', 'io/register_many.c', 'io/watch.c',
  include_directories: root, dependencies: client_dep, gnu_symbol_visibility: 'hidden')
client_io_dep = declare_dependency(link_with: client_io_lib, dependencies: [client_dep, tls_dep])

# For others: shoal.h says what is visible. Its file names are the same in every release.
libshoal = shared_library('shoal', link_whole: [client_io_lib, client_lib],
  link_with: [tls_lib, proto_lib],
  dependencies: [dep_msgpack, dep_sodium], version: '0.1.0', soversion: '0.1',
  install: true)
install_headers('shoal.h', 'shoal_batch.h', 'shoal_register.h', 'shoal_scan.h', 'shoal_types.h',
  'shoal_watch.h')
meson.add_install_script('ldconfig.sh')
libdir = get_option('prefix') / get_option('libdir')
libshoal_a = custom_target('libshoal.a', output: 'libshoal.a',
  input: [proto_lib, tls_lib, client_lib, client_io_lib],
  command: [find_program('prelink.sh'), '@OUTPUT@', '@INPUT@'],
  env: {'LINK': ' '.join(cc.cmd_array() + (get_option('b_lto') ? ['-flto'] : []))},
  install: true, install_dir: libdir, install_tag: 'devel')
import('pkgconfig').generate(libshoal, name: 'shoal', filebase: 'shoal',
  description: 'Client of Shoal, a leaderless replicated key-value store',
  libraries_private: [dep_msgpack.name() == 'msgpack' ? '-lmsgpackc' : '-lmsgpack-c', '-lsodium',
    '-lssl', '-lcrypto', '-ldl', '-pthread'])
foreach example : ['blocking', 'event_loop']
  executable('example_' + example, 'examples/' + example + '.c', link_with: libshoal,
    override_options: 'c_std=c99')
endforeach

tool_lib = static_library('shoal_tool',
  'tool/io/interrupt.c', 'tool/io/secret_file.c', 'tool/io/terminal.c', 'tool/io/wait.c',
  'tool/cli/arguments.c', 'tool/cli/help.c', 'tool/cli/histogram.c', 'tool/cli/json.c',
  'tool/cli/progress.c', 'tool/cli/tally.c',
  'tool/commands/key_limits.c', 'tool/commands/key_set.c',
  'tool/io/moment.c', 'tool/io/temporary.c', 'tool/restore/positions.c',
  'tool/formats/dialect.c', 'tool/formats/export_file.c', 'tool/formats/json_key.c',
  'tool/formats/json_values.c', 'tool/formats/lines.c', 'tool/formats/rows.c',
  'tool/formats/titles.c',
  'tool/io/directory.c', 'tool/io/utc.c',
  'tool/backup/diff.c', 'tool/backup/keep.c', 'tool/backup/numbers.c', 'tool/backup/reader.c',
  'tool/backup/thin.c', 'tool/backup/files/dir.c', 'tool/backup/files/entry.c',
  'tool/backup/files/damage.c',
  'tool/backup/files/layer.c', 'tool/backup/files/manifest.c', 'tool/backup/files/stream.c',
  include_directories: root, dependencies: [client_io_dep, packed_json_dep, dep_csv, dep_msgpack,
    dep_zstd])
tool_dep = declare_dependency(link_with: tool_lib, dependencies: [client_io_dep, packed_json_dep])

subdir('gateway')

shoal = executable('shoal', commit_c,
  'tool/io/guard.c', 'tool/io/signals.c', 'tool/cli/main.c', 'tool/cli/retry.c',
  'tool/reads/get_many.c',
  'tool/commands/lock.c', 'tool/commands/register.c',
  'tool/commands/bench.c', 'tool/members/change.c', 'tool/members/change_view.c',
  'tool/members/change_wait.c', 'tool/commands/cluster_key.c', 'tool/commands/reload.c', 'tool/commands/get_put.c',
  'tool/import/import.c', 'tool/import/items.c', 'tool/import/jobs.c', 'tool/import/registers.c',
  'tool/import/report.c', 'tool/import/types.c', 'tool/import/values.c', 'tool/import/whole.c',
  'tool/members/region_view.c',
  'tool/reads/hints.c', 'tool/reads/scan.c',
  'tool/commands/list.c', 'tool/commands/load.c',
  'tool/commands/repair.c', 'tool/commands/status.c', 'tool/commands/top.c',
  'tool/commands/buckets.c', 'tool/cli/each_loop.c',
  'tool/commands/types.c', 'tool/commands/types_view.c',
  'tool/reads/watch.c',
  'tool/backup/asking.c', 'tool/backup/backup.c', 'tool/backup/backups.c', 'tool/backup/report.c',
  'tool/backup/verify.c',
  'tool/restore/announce.c', 'tool/restore/restore.c', 'tool/restore/sweep.c',
  dependencies: [tool_dep, gateway_io_dep], install: true)

# Run by `deploy/cluster demo`, out of the build directory.
executable('shoal-demo',
  'tool/io/process.c',
  'tool/demo/cart.c', 'tool/demo/claims.c',
  'tool/demo/demo.c', 'tool/demo/records.c', 'tool/demo/replicas.c', 'tool/demo/status.c',
  'tool/demo/restoring.c', 'tool/demo/storm.c',
  dependencies: [tool_dep, dep_msgpack])

unit_tests += {'proto/client/backup_keep': tool_dep}
unit_tests += {'proto/client/restore': tool_dep}
unit_tests += {'proto/client/client_regions': client_dep}
unit_tests += {
  'proto/client/client': client_dep, 'proto/client/client_cluster': client_dep,
  'proto/client/client_repeat': client_dep, 'proto/client/client_reply': client_dep,
  'proto/client/client_route': client_dep, 'proto/client/client_tool': tool_dep,
  'proto/client/client_lease': client_dep, 'proto/client/client_register': client_dep,
  'proto/client/client_types': client_dep, 'proto/client/client_write': client_dep}
