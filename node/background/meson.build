# SPDX-License-Identifier: Apache-2.0
background_lib = static_library('background',
  'anti_entropy.c',
  'background.c',
  'hint_delivery.c',
  'survey.c',
  dependencies: [replica_dep])
background_dep = declare_dependency(link_with: background_lib, dependencies: [replica_dep])
