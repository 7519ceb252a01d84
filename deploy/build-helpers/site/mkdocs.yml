# SPDX-License-Identifier: Apache-2.0
# The settings of the site. pages.py adds its name, its navigation and the folder `theme`.
site_dir: html
use_directory_urls: false
theme:
  name: material
  font: false  # It would come from Google.
  palette: {scheme: default}  # This loads the dark colours too, to which theme/main.html switches.
  # Keep search.suggest off. Material has reached its end of life, and the suggestions in Debian's
  # version have a known flaw (CVE-2026-73295).
  features: [navigation.tabs]
extra_css: [assets/style.css]
extra_javascript: [assets/diagrams.js]
plugins:
  - search
  - mkdocstrings:
      handlers:
        python:
          options:
            filters: ['!^_']
            members_order: source
            merge_init_into_class: true
            separate_signature: true
            show_root_full_path: false
            show_root_heading: true
            show_signature_annotations: true
            show_source: false
markdown_extensions:
  - pymdownx.magiclink
  - sane_lists  # It keeps the numbers of the guarantees.
  - toc: {permalink: true}
  - pymdownx.superfences:
      custom_fences:
        # With the class `mermaid`, the theme would fetch Mermaid from another host.
        - {name: mermaid, class: diagram, format: !!python/name:pymdownx.superfences.fence_div_format ''}
