# Build with ./dev docs.
site_name: sagaproof
site_description: Fault injection for sagas and their compensations

theme:
  name: material
  font: false # web fonts would come from another host
  features: [content.code.copy, navigation.footer, navigation.tabs, search.highlight]
  palette:
    - media: "(prefers-color-scheme: light)"
      scheme: default
      toggle: { icon: material/weather-night, name: Switch to dark mode }
    - media: "(prefers-color-scheme: dark)"
      scheme: slate
      toggle: { icon: material/weather-sunny, name: Switch to light mode }
extra_css: [site.css]

hooks: [tests/docs/site_hooks.py]
exclude_docs: /examples/
not_in_nav: |
  /repository/

validation:
  omitted_files: warn
  absolute_links: warn
  unrecognized_links: warn
  anchors: warn

markdown_extensions:
  - pymdownx.highlight
  - pymdownx.superfences
  - toc:
      permalink: true
      toc_depth: 3
      # The same anchors as on GitHub, so that a link works in both places.
      slugify: !!python/object/apply:pymdownx.slugs.slugify { kwds: { case: lower } }

plugins:
  - search:
      separator: '[\s\-,:=.()\[\]"/]+'
  - mkdocstrings:
      handlers:
        python:
          paths: [harness, fake_systems]
          options:
            # The source is read, never imported.
            allow_inspection: false
            docstring_section_style: list
            docstring_options: { warn_missing_types: false }
            extensions: ["tests/docs/site_hooks.py:Doctests"]
            filters: ["!^_"]
            line_length: 88
            merge_init_into_class: true
            separate_signature: true
            show_if_no_docstring: true
            show_overloads: false
            show_root_heading: true
            show_signature_annotations: true
            show_source: false

nav:
  - Getting started:
      - Overview: README.md
      - Test a function's rollback: guides/first-test.md
      - Tutorial: tutorial.md
      - Test an agent: guides/agents.md
      - Explore an existing test: guides/existing-tests.md
      - Concepts: concepts.md
  - Guides:
      - Levels: guides/levels.md
      - Coverage and CI: guides/ci.md
      - Describe your services: guides/services.md
      - Any REST service: guides/rest.md
      - Your own database: guides/databases.md
      - Fallbacks and batches: guides/paths.md
      - Crashes: guides/crashes.md
      - Redelivery, races and events: guides/concurrency.md
      - Temporal and DBOS: guides/engines.md
      - Extending sagaproof: guides/extending.md
  - Production runtime:
      - Guide: runtime/guide.md
      - Agent adapters: runtime/adapters.md
      - Operations: runtime/operations.md
      - On Temporal: runtime/temporal.md
      - Runtime reference: runtime/reference.md
  - Reference:
      - Problems: reference/problems.md
      - Faults: reference/faults.md
      - Options: reference/options.md
      - Machines and scripts: reference/machine.md
      - Bundled fakes: reference/fakes.md
      - Stripe: reference/stripe.md
      - Other vendors: reference/dialects.md
      - Troubleshooting: reference/errors.md
      - Supported versions: reference/versions.md
  - API:
      - Testing API: api/testing.md
      - Fakes API: api/fakes.md
      - Runtime API: api/runtime.md
  - Project:
      - Results: results.md
      - Changelog: repository/CHANGELOG.md
      - Architecture: repository/ARCHITECTURE.md
      - Contributing: repository/CONTRIBUTING.md
