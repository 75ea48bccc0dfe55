"""Helpers for the tests of `pytest --saga-audit`."""

import re
import shlex
import textwrap

AUDIT = ("--saga-audit", "-q")


def printed_command(ran, program):
    """Return the arguments of the first command of a program that a run has printed."""
    found = re.search(rf"^.*?\b{program} (.*(?:--saga-plan|--from-test).*)$", ran.output, re.MULTILINE)
    assert found, ran.output
    return shlex.split(found[1])


def with_responses(example, body, test="app.run()"):
    """Return a project whose `run()` has this body, and whose requests all succeed."""
    app = f"import logging, requests\n\nURL = 'https://shop.test'\n\n{textwrap.dedent(body)}"
    test = f"""
        from unittest.mock import patch
        import app

        def test_run():
            with patch("requests.post") as post, patch("requests.delete") as delete:
                post.return_value.status_code = delete.return_value.status_code = 200
                {test}
    """
    return example({"app": app, "test_app": test})
