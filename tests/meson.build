# SPDX-License-Identifier: Apache-2.0
# Folders add to `unit_tests` where they make their library: unit_tests += {'FOLDER/NAME': DEPENDENCY}.
subdir('bench')
subdir('cluster')
if not dep_cmocka.found()
  subdir_done()
endif
subdir('sim')
subdir('fuzz')
exposition_check_lib = static_library('exposition_check', 'unit/node/metrics/exposition_check.c', include_directories: root,
  dependencies: proto_dep)
exposition_check_dep = declare_dependency(link_with: exposition_check_lib)
unit_tests += {'node/io/admin/admin': [io_dep, node_dep, exposition_check_dep], 'node/metrics/exposition': [metrics_dep, exposition_check_dep],
  'node/metrics': [node_rig_dep, exposition_check_dep]}
fs = import('fs')
foreach path, dep : unit_tests
  name = fs.name(path)
  source = 'unit' / fs.parent(path) / 'test_' + name + '.c'
  test(name, executable('test_' + name, source, dependencies: [dep, dep_cmocka],
    include_directories: root), suite: 'unit')
endforeach

tidy = find_program('tidy.sh')
test('tidy', tidy, args: meson.project_source_root(), suite: 'tidy')
test('tidy_self_test', tidy, args: '--self-test', suite: 'tidy')
