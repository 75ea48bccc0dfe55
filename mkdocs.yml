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
  /reference/checks/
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
            # The facades import lazily, so their names are read from their TYPE_CHECKING imports.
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
  - The path:
      - Overview: README.md
      - Tutorial: tutorial.md
      - 1. Audit a repository: reference/audit.md
      - The audit's rules: reference/rules.md
      - The failure table: reference/failure-table.md
      - 2. Keep a test: guides/existing-tests.md
      - 3. Fix a problem: reference/problems.md
      - 4. Raise the level: guides/levels.md
      - 'For agents: the machine': guides/frameworks.md
      - Concepts: concepts.md
      - Run in CI: guides/ci.md
  - Services:
      - Describe a service: guides/services.md
      - Stripe, HubSpot and SMTP: guides/dialects.md
      - Any REST service: guides/rest.md
      - Your own database: guides/databases.md
      - Write a fake: guides/custom-fakes.md
  - Special cases:
      - Redelivery and races: guides/concurrency.md
      - Crashes: guides/crashes.md
      - Events and webhooks: guides/events.md
      - Temporal workflows: guides/temporal.md
      - DBOS workflows: guides/engines.md
      - Dispatchers and scripts: guides/agents.md
      - Custom checks: guides/custom-checks.md
  - Production runtime:
      - Guide: runtime/guide.md
      - Agent adapters: guides/adapters.md
      - Operations: runtime/operations.md
      - On Temporal: runtime/temporal.md
      - Runtime reference: runtime/reference.md
  - Reference:
      - Options and commands: reference/options.md
      - Generated tests: reference/init.md
      - Errors and gaps: reference/errors.md
      - Reports and formats: reference/formats.md
      - Faults: reference/faults.md
      - Checks: reference/checks/README.md
      - Observed services: reference/observed.md
      - Clients: reference/clients.md
      - Databases: reference/databases.md
      - Bundled fakes: reference/fakes.md
      - Dialects: reference/dialects.md
      - Stripe: reference/stripe.md
      - Systems and functions: reference/systems.md
      - Machines and scripts: reference/agents.md
      - Crash modes and stores: reference/crashes.md
      - Temporal: reference/temporal.md
      - Time and threads: reference/sandbox.md
      - Sometimes properties: reference/sometimes.md
      - Self-check: reference/selfcheck.md
      - Versions and older spellings: reference/versions.md
  - API:
      - Testing API: api/testing.md
      - Fakes API: api/fakes.md
      - Runtime API: api/runtime.md
  - Project:
      - Benchmarks: results.md
      - Pruning: internals/pruning.md
      - Changelog: repository/CHANGELOG.md
      - Architecture: repository/ARCHITECTURE.md
      - Contributing: repository/CONTRIBUTING.md
