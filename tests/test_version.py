"""`__version__` comes from the metadata. `downstream/test_installation.py` checks installed copies."""

from importlib import metadata

import sagaproof


def test_version_is_that_of_the_metadata(monkeypatch):
    monkeypatch.setattr(metadata, "version", {"sagaproof": "7.1"}.get)
    assert sagaproof.__version__ == "7.1"


def test_a_copy_without_metadata_has_a_version(monkeypatch):
    def not_installed(name):
        raise metadata.PackageNotFoundError(name)

    monkeypatch.setattr(metadata, "version", not_installed)
    assert sagaproof.__version__ == "0+unknown"
