#!/usr/bin/env python3
"""The blocks of commands in the manual's guides.

blocks.py print PAGE TEXT    prints the only block of docs/src/PAGE.md that contains TEXT
blocks.py check              fails if nothing accounts for a block of commands
"""

import re
import sys
import textwrap
from pathlib import Path

HERE = Path(__file__).resolve().parent
ROOT = HERE.parents[1]
MANUAL = ROOT / "docs/src"
GUIDES = ["start", "concepts", "develop", "govern", "operate"]
SHELLS = ("sh", "bash", "console")
# Scripts can print blocks in these languages too, but `check` does not require it.
FILE_LANGUAGES = ("js", "nginx", "solidity")

# The module `documents` of the end-to-end tests runs these, and compares the indented output that follows them.
MARKED = re.compile(r"<!-- run in a sandbox: begin -->.*?<!-- run in a sandbox: end -->(\n+    [^\n]*)*", re.DOTALL)
BLOCK = re.compile(
    r"^ *```(?P<language>\S*)\n(?P<fenced>.*?)^ *```|(?<=\n\n)(?P<indented>(    [^\n]*\n+)+)", re.DOTALL | re.MULTILINE
)
TOML = re.compile(r"\[|\w+ = ")
CALL = re.compile(r"^[^#\n]*\b(?:follow|follow_in_background) (\w+/[\w-]+) '([^']*)'", re.MULTILINE)


def blocks_of(page: str, languages: tuple[str, ...]) -> list[str]:
    """The indented blocks, the transcripts, and the blocks in these languages."""
    blocks = []
    source = (MANUAL / f"{page}.md").read_text()
    if f"{page}.md" in (ROOT / "crates/testing/e2e/tests/it/documents.rs").read_text():
        source = MARKED.sub("", source)
    for match in BLOCK.finditer(source):
        text = textwrap.dedent(match["indented"] or match["fenced"]).strip()
        if match["indented"] or match["language"] in languages or text.startswith("$ "):
            blocks.append(text)
    return blocks


def find(page: str, text: str) -> str:
    blocks = [block for block in blocks_of(page, SHELLS + FILE_LANGUAGES) if text in block]
    if text in blocks:
        return text
    if len(blocks) != 1:
        sys.exit(f"error: {len(blocks)} blocks of {page}.md contain {text!r}")
    return blocks[0]


def accounted_blocks() -> set[tuple[str, str]]:
    names = [name for script in HERE.rglob("*.sh") for name in CALL.findall(script.read_text())]
    for line in (HERE / "elsewhere.txt").read_text().splitlines():
        if not line or line.startswith("#"):
            continue
        page, place, text = line.split(maxsplit=2)
        if place not in ("cloud", "hardware") and not (ROOT / place).exists():
            sys.exit(f"error: elsewhere.txt names {place}, which does not exist")
        names.append((page, text))
    return {(page, find(page, text)) for page, text in names}


def check() -> None:
    accounted = accounted_blocks()
    pages = [f"{guide}/{file.stem}" for guide in GUIDES for file in sorted((MANUAL / guide).glob("*.md"))]
    errors = [
        f"error: no test runs this block of {page}.md: {block.splitlines()[0]}"
        for page in pages
        for block in blocks_of(page, SHELLS)
        if (page, block) not in accounted and not TOML.match(block)
    ]
    if errors:
        sys.exit("\n".join([*errors, "hint: follow it in a script of tests/guides, or see elsewhere.txt"]))


if __name__ == "__main__":
    match sys.argv[1:]:
        case ["print", page_name, wanted]:
            print(find(page_name, wanted))
        case ["check"]:
            check()
        case _:
            sys.exit(__doc__)
