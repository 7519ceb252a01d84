# SPDX-License-Identifier: Apache-2.0
listing_lib = static_library('listing',
  'changes_merge.c',
  'changes_page.c',
  'changes_query.c',
  'changes_read.c',
  'entry.c',
  'gather.c',
  'gather_kinds.c',
  'list_read.c',
  'listing.c',
  'merge.c',
  'owner_read.c',
  'ownership.c',
  'page.c',
  'probe.c',
  'scan_page.c',
  'scan_query.c',
  'scan_read.c',
  'slice.c',
  'survey.c',
  dependencies: [replica_dep, clients_dep])
listing_dep = declare_dependency(link_with: listing_lib, dependencies: [replica_dep, clients_dep])
unit_tests += {'node/listing/changes': listing_dep, 'node/listing/merge': listing_dep}
