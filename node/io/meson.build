# SPDX-License-Identifier: Apache-2.0
# What needs no core is a library of its own: its tests link it.
io_lib = static_library('io', 'admin.c', 'admin_host.c', 'auth_file.c', 'clock.c', 'clients.c', 'config.c', 'config_bucket.c',
  'config_print.c', 'config_sources.c', 'config_text.c', 'config_value.c', 'connection.c', 'connection_kept.c', 'control_loop.c', 'core_dump.c', 'data_dir.c',
  'datagram.c', 'disk.c', 'disk_read.c', 'disk_space.c', 'event_queue.c', 'held.c', 'http.c', 'io_metrics.c', 'links.c', 'listener.c', 'log.c',
  'log_limit.c', 'loop.c', 'mailbox.c', 'memory_limit.c', 'net.c', 'reload.c', 'resolver.c', 'sealing.c', 'segments.c', 'spares.c', 'store_places.c', 'store_switch.c', 'stream.c', 'window.c', 'worker.c',
  include_directories: root, dependencies: [exposition_dep, proto_dep, dep_ev, dep_inih, dep_threads])
io_dep = declare_dependency(link_with: io_lib, include_directories: root,
  dependencies: [exposition_dep, proto_dep, dep_ev, dep_inih, dep_threads])

# Whole stores, while no node uses them.
store_tools_lib = static_library('store_tools', 'redeal.c', 'store_parts.c', 'store_reader.c', include_directories: root,
  dependencies: [io_dep, node_dep])
store_tools_dep = declare_dependency(link_with: store_tools_lib, dependencies: [io_dep, node_dep])

shoald = executable('shoald', 'check.c', 'main.c', 'setup.c', 'setup_addresses.c', 'setup_config.c',
  'setup_dry_run.c', 'shown.c', 'threads.c', include_directories: root,
  dependencies: [store_tools_dep, packed_json_dep], install: true)
test('sample_configuration', shoald, suite: 'unit', args: ['--print-config', '--config',
  meson.project_source_root() / 'deploy' / 'shoald.conf',
  '--insecure', '--cluster-key-file=', '--data-dir', meson.current_build_dir() / 'data'])

unit_tests += {'config': io_dep, 'connection': io_dep, 'data_dir': io_dep, 'datagram': io_dep,
  'disk': io_dep, 'held': io_dep, 'http': io_dep, 'identity': proto_dep, 'links': io_dep, 'log_limit': io_dep,
  'memory_limit': io_dep, 'net': io_dep, 'sealing': io_dep, 'spares': io_dep, 'stream': io_dep, 'window': io_dep,
  'event_queue': io_dep, 'long_turns': io_dep, 'admin_host': io_dep}
# In which any of these calls may fail.
redeal_test_args = []
foreach name : ['fdatasync', 'fsync', 'mkdirat', 'openat64', 'pread64', 'pwrite64', 'renameat', 'unlinkat', 'write']
  redeal_test_args += '-Wl,--wrap=' + name
endforeach
unit_tests += {'redeal': declare_dependency(dependencies: store_tools_dep, link_args: redeal_test_args)}
# Their cores are the tests' own; of node they take only how effects are added.
unit_tests += {'loop': declare_dependency(dependencies: [io_dep, node_dep]),
  'control_loop': declare_dependency(dependencies: [io_dep, node_dep]), 'mailbox': io_dep}
