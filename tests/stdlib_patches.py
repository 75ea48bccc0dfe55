"""sagaproof's own calls ignore patches of the standard library. Its tests sometimes need them not to."""

from sagaproof._intercept.mocks import patches


def patch_for_sagaproof(monkeypatch, *arguments):
    """Like `monkeypatch.setattr`, but sagaproof gets the patch too."""
    with monkeypatch.context() as unshielded:
        unshielded.setattr(patches, "shield", lambda *_: None)
        monkeypatch.setattr(*arguments)
