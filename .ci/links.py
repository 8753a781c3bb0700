#!/usr/bin/env python3
"""Checks that the links and images of built HTML pages lead to files and anchors of the book: links.py DIRECTORY

Links to other sites are not followed.
"""

import sys
from html.parser import HTMLParser
from pathlib import Path
from urllib.parse import unquote, urlsplit


class Page(HTMLParser):
    """The anchors that a page defines, and the targets that it refers to."""

    def __init__(self, path: Path) -> None:
        super().__init__()
        self.anchors: set[str] = set()
        self.targets: set[str] = set()
        self.feed(path.read_text(encoding="utf-8"))

    def handle_starttag(self, tag: str, attrs: list[tuple[str, str | None]]) -> None:
        for name, value in attrs:
            if value and name == "id":
                self.anchors.add(value)
            elif value and (tag, name) in (("a", "href"), ("img", "src")):
                self.targets.add(value)


def fault(book: Path, pages: dict[Path, Page], source: Path, target: str) -> str | None:
    url = urlsplit(target)
    if url.scheme or url.netloc:
        return None
    path = (source.parent / unquote(url.path)).resolve() if url.path else source
    if not path.is_relative_to(book):
        return "the link leaves the book"
    if not path.is_file():
        return "there is no such file"
    if url.fragment and (path not in pages or unquote(url.fragment) not in pages[path].anchors):
        return "there is no such anchor"
    return None


def main(arguments: list[str]) -> None:
    if len(arguments) != 1:
        sys.exit(__doc__)
    book = Path(arguments[0]).resolve()
    pages = {path: Page(path) for path in sorted(book.rglob("*.html"))}
    if not pages:
        sys.exit(f"error: {book} has no pages\nhint: run bash .ci/book")
    faults = [
        f"{source.relative_to(book)}: {target}: {reason}"
        for source, page in pages.items()
        for target in sorted(page.targets)
        if (reason := fault(book, pages, source, target))
    ]
    if faults:
        sys.exit("\n".join(["error: links that lead nowhere:", *faults]))
    print(f"the links of {len(pages)} pages resolve")


if __name__ == "__main__":
    main(sys.argv[1:])
