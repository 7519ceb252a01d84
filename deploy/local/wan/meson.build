# SPDX-License-Identifier: Apache-2.0
# The delaying relay of `deploy/cluster up --regions`.
wan = executable('shoal-wan', 'main.c', 'traffic.c', dependencies: [proto_dep, dep_ev],
  build_by_default: dep_cmocka.found())
