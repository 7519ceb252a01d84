# SPDX-License-Identifier: Apache-2.0
# One line for each fuzz_NAME.c: NAME and what it links. Seeds, if any, are in corpus/NAME/.
fuzzers = {
  'auth': proto_dep,
  'backup': tool_dep,
  'channel': proto_dep,
  'client': client_dep,
  'compression': store_dep,
  'cut': cutting_dep,
  'export': tool_dep,
  'gateway_http': [gateway_dep, declare_dependency(link_args: '-Wl,--wrap=shoal_unix_ms')],
  'gossip': gossip_dep,
  'http': io_dep,
  'items': gateway_dep,
  'message': proto_dep,
  'noise': proto_dep,
  'object': proto_dep,
  'query': listing_dep,
  'range': listing_dep,
  'redis': [gateway_dep, watchdog_dep,
    declare_dependency(link_args: '-Wl,--wrap=shoal_next,--wrap=shoal_submit,' +
    '--wrap=shoal_register_submit,--wrap=shoal_register_batch_submit,' +
    '--wrap=shoal_commit_submit,--wrap=shoal_snapshot_submit,--wrap=shoal_unix_ms')],
  'rows': tool_dep,
  'rpc': proto_dep,
  'scan': proto_dep,
  'script': [gateway_dep, watchdog_dep],
  'seal': proto_dep,
  'terms': [terms_dep, dep_jansson],
  'token': proto_dep,
  'transaction': proto_dep,
}

# `ninja fuzzers` builds them. Any build with clang can replay the corpus. To find new inputs, the
# libraries must be instrumented too, so tests/fuzz/run makes a build of its own for that.
fuzzer_targets = []
if cc.get_id() == 'clang'
  foreach name, dep : fuzzers
    fuzzer_targets += executable('fuzz_' + name, 'fuzz_' + name + '.c', dependencies: dep,
      include_directories: root, c_args: '-fsanitize=fuzzer', link_args: '-fsanitize=fuzzer',
      build_by_default: false)
  endforeach
endif
if fuzzer_targets.length() > 0
  alias_target('fuzzers', fuzzer_targets)
endif
