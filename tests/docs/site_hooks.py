"""MkDocs hooks that let the same Markdown work in the repository and on the site.

The site gets copies of a few pages from outside `docs/`. A link to any other file of the repository becomes
its path, because the repository has no public address.
"""

import logging
import posixpath
import re
from pathlib import Path

import griffe
from mkdocs.structure.files import File

REPO = Path(__file__).resolve().parents[2]
COPIED = ("ARCHITECTURE.md", "CHANGELOG.md", "CONTRIBUTING.md")
CODE_OR_LINK = re.compile(
    r"^```.*?^```$|\[(?P<text>[^\[\]]+)\]\((?!https?:)(?P<path>[^)#\s]+)(?P<anchor>#[^)]*)?\)",
    re.DOTALL | re.MULTILINE,
)

log = logging.getLogger("mkdocs.hooks")


class Doctests(griffe.Extension):
    """Show doctests as code. Griffe recognizes them only under the heading `Examples`, in the plural."""

    def on_instance(self, *, obj, **_):
        if obj.docstring and ">>>" in obj.docstring.value:
            obj.docstring.value = obj.docstring.value.replace("\nExample:\n", "\nExamples:\n")


def on_files(files, config):
    for path in COPIED:
        files.append(File.generated(config, f"repository/{path}", abs_src_path=str(REPO / path)))
    return files


def on_page_markdown(markdown, page, files, **_):
    published = {
        Path(file.abs_src_path).resolve(): file.src_uri
        for file in files
        if file.abs_src_path and file.inclusion.is_included()
    }

    def rewrite(match):
        if match["path"] is None:
            return match[0]
        target = (Path(page.file.abs_src_path).parent / match["path"]).resolve()
        if target in published:
            path = posixpath.relpath(published[target], posixpath.dirname(page.file.src_uri) or ".")
            return f"[{match['text']}]({path}{match['anchor'] or ''})"
        if not target.exists():
            log.warning("%s links to %s, which does not exist", page.file.src_uri, match["path"])
            return match[0]
        return f"{match['text']} (`{target.relative_to(REPO)}`)"

    return CODE_OR_LINK.sub(rewrite, markdown)
