# SPDX-License-Identifier: Apache-2.0
gossip_lib = static_library('gossip', 'broadcast.c', 'datagram.c', 'push_pull.c', 'forget.c', 'gate.c', 'gossip.c',
  'member.c', 'probe.c', 'suspicion.c', include_directories: root, dependencies: proto_dep)
gossip_dep = declare_dependency(link_with: gossip_lib, include_directories: root,
  dependencies: proto_dep)
unit_tests += {'gossip/gossip': gossip_dep}
foreach name : ['broadcast', 'member', 'spread', 'suspicion']
  unit_tests += {'gossip/gossip_' + name: gossip_dep}
endforeach
unit_tests += {'gossip/gossip_datagram': declare_dependency(dependencies: [gossip_dep, vectors_dep])}
