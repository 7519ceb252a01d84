# SPDX-License-Identifier: Apache-2.0
# Preloaded, so it has no sanitizer of its own. Benchmarks use it too.
faults = shared_library('faults', 'harness/faults.c', name_prefix: '', override_options: ['b_sanitize=none'],
  build_by_default: dep_cmocka.found())
# Benchmarks use it too.
packet_relay = executable('packet_relay', 'harness/packet_relay.c', build_by_default: dep_cmocka.found())
if not dep_cmocka.found()
  subdir_done()
endif

# Real processes on loopback: Python programs that start nodes.
cluster_tests = {
  'refusals': 'what does not fit is refused in clear words', # the longest
  'region_cut': 'regions are cut off, added and removed',
  'admin': 'the admin port tells what is',
  'alerts': 'each alert fires when it should',
  'auth': 'clients do what their tokens allow',
  'backup': 'a backup has what an export has',
  'backup_accidents': 'accidents cost backups no more than they must',
  'backup_files': 'backups are checked, encrypted and thinned out',
  'backup_history': 'backups under faults restore what was there',
  'backup_runbooks': 'the runbooks for backups work as printed',
  'batches': 'many keys go in one request',
  'benchmarks': 'the comparison with other stores counts only work that was done',
  'build_scripts': 'a release build is configured right',
  'caught_up': 'a node says when it has caught up',
  'client_faults': 'the clients outlast names and networks',
  'client_options': 'the packages offer the options of the node',
  'client_regions': 'clients keep to their regions, and fail over if allowed',
  'client_repeats': 'all three libraries repeat requests alike',
  'compression': 'stores are compressed and decompressed while they serve',
  'crowds': 'crowds of clients are bounded',
  'config': 'settings come from where they should',
  'disk': 'disks that fail, fill up or hang are survived',
  'carts': 'eight writers count and fill carts through splits and kills',
  'django': 'Django keeps its cache and sessions in registers',
  'damage': 'damaged files are noticed and made good',
  'examples': 'the examples of the manual work in reading order',
  'expiry': 'expired values give their room back',
  'fast_paths': 'io_uring and AES are used where they can be',
  'dashboard': 'the dashboard shows what happens',
  'foreign_clients': 'clients of others need no help',
  'founding': 'nodes find their cluster, and form no second one',
  'full_link': 'a link that was full recovers',
  'grow': 'members change under load',
  'give_up': 'a lost member is given up and taken back',
  'guards': 'mistakes do not widen access',
  'gateway': 'the gateway keeps to tokens and limits',
  'gateway_memory': 'the gateway stays within its memory budget',
  'http': 'HTTP answers as the OpenAPI file says',
  'http_generated': 'a client that is generated from the OpenAPI file works',
  'hostile': 'what no client sends does no harm',
  'last_copy': 'a damaged last copy is never silently missing',
  'client_types': 'counters, sets and maps work in Python and Node.js',
  'libshoal': 'the client library is fit for strangers',
  'listing': 'list, drop, export and import agree',
  'limits': 'what passes a limit is refused',
  'kill': 'kill -9 loses nothing acknowledged',
  'local_cluster': 'the local cluster grows and shrinks',
  'local_relay': 'the relay between regions delays, limits and cuts',
  'loops': 'loops share a node and answer as one',
  'manual': 'the links of the manual lead somewhere',
  'memory': 'a node keeps to memory_max',
  'mistakes': 'libshoal and the tool forgive ordinary mistakes',
  'node_client': 'the Node.js client keeps the rules',
  'node_registers': 'registers, locks and sessions work in Node.js',
  'members': 'copies, strays and differing members are noticed',
  'restore_tool': 'a restore adds, replaces and deletes what it should',
  'restores': 'old and lost data directories rejoin',
  'pace': 'operators steer background work',
  'pause': 'a node that hangs is routed around',
  'protocol': 'answers are as documented',
  'proxies': 'the gateway works behind nginx and HAProxy',
  'purge': 'dead keys are purged',
  'python_client': 'the Python client keeps the rules',
  'python_places': 'the Python client works wherever programs call it',
  'python_registers': 'registers and locks are exact from Python',
  'types': 'counters, sets and maps answer as documented',
  'types_tool': 'the tool changes, exports and imports data types',
  'redis_answers': 'random Redis commands get the answers of the original',
  'redis_faults': 'Redis commands take effect once while nodes fail',
  'redis_gateway': 'Redis clients get order, their own rights, and limits',
  'redis_scripts': 'Lua scripts are atomic and contained',
  'region_commands': 'regions are added, resized, shown and removed',
  'registers': 'registers answer as documented',
  'register_batches': 'many registers go in one request',
  'register_tool': 'the tool changes registers and holds locks',
  'register_listing': 'listings, exports, tokens and monitoring cover registers',
  'released': 'data of released versions opens whole',
  'register_restarts': 'registers tell a restart from a restore',
  'reload': 'settings change without a restart',
  'repair_view': 'operators see and demand repair',
  'requests': 'requests keep their promises',
  'room': 'members change within the room on their disks',
  'scan': 'scans give sorted ranges to all clients',
  'encryption': 'what nodes say is sealed and keys are replaced live',
  'store': 'a store survives odd places and limits',
  'surroundings': 'clocks, seeds and peers may be wrong or late',
  'tenants': 'tokens share a cluster fairly',
  'tls': 'nodes serve TLS within limits',
  'tls_renewal': 'certificates and authorities are renewed under load',
  'tls_clients': 'all clients verify certificates',
  'tool': 'the tool can be scripted',
  'tool_counts': 'the tool counts what is in the cluster',
  'tool_input': 'the tool reads files as people save them',
  'tool_output': 'output is checked and escaped',
  'top': 'hot keys are shown to those who may see them',
  'true_figures': 'monitoring leaves out no method and no node',
  'verdict': 'the dashboard is healthy only when nothing is stuck',
  'waiting': 'a wait ends with the change',
  'wan': 'the packet relay delays, limits, loses and cuts',
  'watch': 'the libraries and the tool follow a key',
  'whole_keys': 'a put stores all parts of a key, or none',
  'sick_disk': 'requests go around a slow disk, and a failed one recovers',
  'wipe': 'a wiped node catches up',
}
# Compiled by its test, against the library as it is installed; here so that it is linted.
executable('libshoal_user', 'clients/libshoal_user.c', link_with: libshoal, build_by_default: false,
  include_directories: include_directories('../../proto/client'), override_options: 'c_std=c99')
mistakes = executable('libshoal_mistakes', 'clients/libshoal_mistakes.c', link_with: libshoal,
  include_directories: include_directories('../../proto/client'), override_options: 'c_std=c99')
many_registers = executable('libshoal_registers', 'clients/libshoal_registers.c', link_with: libshoal,
  include_directories: include_directories('../../proto/client'), override_options: 'c_std=c99')
print_keys = executable('print_keys', 'harness/print_keys.c', dependencies: tool_dep)
# `tests/run --quick` runs these, and leaves out the suite `slow`.
quick_tests = ['admin', 'auth', 'client_repeats', 'config', 'damage', 'founding', 'kill', 'limits',
  'listing', 'manual', 'members', 'protocol', 'purge', 'python_client', 'registers', 'released', 'requests',
  'restores', 'tool', 'types', 'wipe']
# These need the machine for themselves.
soak_tests = {
  'overload': 'ten times too much load is refused early',
  'soak': 'half a minute of trouble passes',
}
cluster_env = {'SHOALD': shoald.full_path(), 'SHOAL': shoal.full_path(), 'FAULTS': faults.full_path(),
  'CC': ' '.join(cc.cmd_array()), 'SANITIZE': get_option('b_sanitize'), 'BUILD': meson.project_build_root()}
foreach file, claim : cluster_tests
  test(claim, find_program('run'), args: file,
    suite: file in quick_tests ? 'cluster' : ['cluster', 'slow'],
    depends: [shoald, shoal, faults, packet_relay, wan, libshoal, libshoal_a, mistakes, many_registers,
      print_keys, compare_load],
    timeout: 120,
    workdir: meson.current_source_dir(), env: cluster_env)
endforeach
# tests/run builds the last release beside other suites, and runs this afterwards.
test('the last release works beside this one', find_program('run'), args: 'upgrade', suite: 'upgrade',
  depends: [shoald, shoal, libshoal, print_keys], timeout: 120, workdir: meson.current_source_dir(), env: cluster_env)
test('an update in Kubernetes waits for pods that are away', find_program('run'), args: 'manifests',
  suite: 'manifests', timeout: 240, workdir: meson.current_source_dir(), env: cluster_env)
foreach file, claim : soak_tests
  test(claim, find_program('run'), args: file, suite: 'soak',
    depends: [shoald, shoal, faults], is_parallel: false, timeout: 120, workdir: meson.current_source_dir(),
    env: {'SHOALD': shoald.full_path(), 'SHOAL': shoal.full_path(), 'FAULTS': faults.full_path()})
endforeach
