# `mkdocs serve` shows the manual, with a search that works offline. Its menu comes from docs/README.md.
site_name: memberd
site_dir: build/site
use_directory_urls: false
strict: true
theme:
  name: mkdocs
  highlightjs: false  # It would be loaded from the internet.
hooks:
  - cli/packaging/manual_site.py
plugins:
  - search:
      separator: '\W+'  # So that a search for owner finds cluster.owner(key).
