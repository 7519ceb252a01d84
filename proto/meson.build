# SPDX-License-Identifier: Apache-2.0
proto_lib = static_library('proto', 'address.c', 'auth.c', 'bytes.c', 'channel.c', 'clock.c', 'hash.c', 'identity.c',
  'key_ring.c', 'memory.c', 'message.c', 'noise.c', 'object.c', 'object_codec.c', 'object_reclaim.c',
  'pack.c', 'packed.c', 'request_id.c', 'rpc.c', 'rpc_options.c', 'rpc_string_error.c', 'seal.c', 'siphash.c', 'token.c', 'unpack.c', include_directories: root,
  dependencies: [dep_msgpack, dep_sodium], gnu_symbol_visibility: 'hidden')
proto_dep = declare_dependency(link_with: proto_lib, include_directories: root)
packed_json_lib = static_library('packed_json', 'base64.c', 'packed_json.c', include_directories: root,
  dependencies: [proto_dep, dep_jansson, dep_msgpack])
packed_json_dep = declare_dependency(link_with: packed_json_lib, dependencies: [proto_dep, dep_jansson])
unit_tests += {'proto/auth': proto_dep, 'proto/bytes': proto_dep, 'proto/clock': proto_dep, 'proto/hash': proto_dep, 'proto/object': proto_dep, 'proto/object_retry': proto_dep,
  'proto/object_codec': proto_dep, 'proto/object_reclaim': proto_dep, 'proto/request_id': proto_dep, 'proto/token': proto_dep}
unit_tests += {'proto/channel': proto_dep, 'proto/key_ring': proto_dep, 'proto/message': proto_dep,
  'proto/noise': proto_dep, 'proto/pack': proto_dep, 'proto/rpc': proto_dep, 'proto/seal': proto_dep}
vectors_dep = declare_dependency(dependencies: proto_dep,
  compile_args: '-DVECTORS="@0@"'.format(meson.current_source_dir() / 'vectors'))
unit_tests += {'proto/vectors': vectors_dep,
  'proto/noise_vectors': declare_dependency(dependencies: [vectors_dep, dep_jansson])}
commit_c = vcs_tag(command: ['sh', meson.current_source_dir() / 'commit.sh'], fallback: 'unknown',
  input: 'commit.c.in', output: 'commit.c')
