# SPDX-License-Identifier: Apache-2.0
requests_lib = static_library('requests',
  'admission.c',
  'answer.c',
  'batches/key_batch.c',
  'change.c',
  'explain.c',
  'forwarding.c',
  'lww.c',
  'operations/change.c',
  'operations/delete.c',
  'operations/get.c',
  'operations/get_version.c',
  'operations/put.c',
  'operations/register.c',
  'options.c',
  'overload.c',
  'read_quorum.c',
  'read_repair.c',
  'reading.c',
  'registers/asking.c',
  'registers/batch.c',
  'registers/proposer.c',
  'registers/round.c',
  'request.c',
  'requests.c',
  'slow_log.c',
  'types/increments.c',
  'types/typed_write.c',
  'write_quorum.c',
  'writing.c',
  dependencies: [replica_dep, clients_dep])
requests_dep = declare_dependency(link_with: requests_lib, dependencies: [replica_dep, clients_dep])
unit_tests += {'node/requests/lww': requests_dep}
unit_tests += {'node/requests/overload': requests_dep}
unit_tests += {'node/requests/read_quorum': requests_dep}
unit_tests += {'node/requests/write_quorum': requests_dep}
