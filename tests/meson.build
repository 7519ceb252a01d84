# SPDX-License-Identifier: Apache-2.0
# The simulator and the rigs share the simulated disk.
sim_disk_lib = static_library('sim_disk', 'sim/world/disk.c', include_directories: root,
  dependencies: store_dep, build_by_default: false)
subdir('unit/support')
subdir('bench')
subdir('cluster')
if not dep_cmocka.found()
  subdir_done()
endif
subdir('sim')
subdir('fuzz')
subdir('unit')

fs = import('fs')
slow_unit_tests = ['store_crash', 'store_damage']    # `tests/run --quick` leaves out the suite `slow`
one_case_lib = static_library('one_case', 'unit/support/one_case.c', dependencies: dep_cmocka)
foreach path, dep : unit_tests
  name = fs.name(path)
  source = 'unit' / fs.parent(path) / 'test_' + name + '.c'
  test(name, executable('test_' + name, source, dependencies: [dep, dep_cmocka],
    link_whole: one_case_lib, include_directories: root),
    suite: name in slow_unit_tests ? ['unit', 'slow'] : 'unit')
endforeach

tidy = find_program('tidy.sh')
test('tidy', tidy, args: meson.project_source_root(), suite: 'tidy')
test('tidy_self_test', tidy, args: '--self-test', suite: 'tidy')
