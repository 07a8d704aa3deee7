"""An mdBook preprocessor. The site has only `docs/`, so a link that leaves it becomes its text and its path."""

import json
import posixpath
import re
import sys
from typing import Any

LINK = re.compile(r"\[([^\[\]]+)\]\((\.\./[^)#]+)[^)]*\)")


def unlink(chapter: dict[str, Any]) -> None:
    def replace(link: re.Match[str]) -> str:
        path = posixpath.normpath(posixpath.join("docs", posixpath.dirname(chapter["path"]), link[2]))
        if path.startswith("docs/"):
            return link[0]
        return link[1] if path in link[1] else f"{link[1]} (`{path}`)"

    chapter["content"] = LINK.sub(replace, chapter["content"])


# With arguments, mdBook only asks whether a renderer is supported.
if len(sys.argv) == 1:
    _, book = json.load(sys.stdin.buffer)
    for item in book["items"]:
        if "Chapter" in item:
            unlink(item["Chapter"])
    json.dump(book, sys.stdout)
