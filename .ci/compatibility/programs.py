"""Compiles and tests the examples of the releases against today's crates.

rustc gets the libraries that test.sh has built, as cargo's messages list them. A project of its own would select other
features, and cargo would compile these libraries again.
"""

import json
import re
import subprocess
import sys
import tempfile
import tomllib
from collections.abc import Iterator
from pathlib import Path

ADAPTER = "examples/auction"

# The examples of the first three cover their macros, whose arguments no list has.
DOCUMENTED = (
    "crates/base/types",
    "crates/core/kv",
    "crates/core/worker",
    "crates/core/adapter",
    "crates/client/client",
    "crates/client/gateway",
)

EDITION = "2024"

CONSTITUTION = """
[network]
name = "auctions"

[[member]]
name = "north"
certificate_file = "north.crt"

[[adapter]]
name = "auction"
settings = ""
"""


def test(root: Path, releases: list[str], build: Path) -> None:
    """Tests the example adapter as it was at each release and as it is, and the doc examples of each release."""
    for release in releases:
        exists = subprocess.run(["git", "cat-file", "-e", release], cwd=root, stderr=subprocess.DEVNULL, check=False)
        if exists.returncode:
            sys.exit(f"error: this clone lacks the released commit {release}\nhint: git fetch --unshallow")
    libraries, search = _libraries(build)
    with tempfile.TemporaryDirectory() as name:
        scratch = Path(name)
        trees = {release[:8]: _extract(root, release, scratch / release) for release in releases}
        for version, project in distinct_adapters(trees | {"today": root}):
            print(f"{ADAPTER} of {version}", flush=True)
            _test_project(project, scratch, libraries, search)

        print(f"the doc examples of {', '.join(trees)}", flush=True)
        page = scratch / "examples.md"
        page.write_text(page_of_examples(trees))
        crates = (tree / folder for tree in trees.values() for folder in DOCUMENTED if (tree / folder).exists())
        names = {name for crate in crates for name in _dependencies(crate, with_itself=True)}
        used = names & set(re.findall(r"(\w+)::", page.read_text()))
        subprocess.run(["rustdoc", "--test", page, *_options(used, libraries, search)], check=True)


def distinct_adapters(trees: dict[str, Path]) -> Iterator[tuple[str, Path]]:
    """The example adapter in each tree, by the name of the tree, unless another one has all of its code."""
    codes = [set(_code(tree / ADAPTER).items()) for tree in trees.values()]
    for index, (version, tree) in enumerate(trees.items()):
        is_repeated = codes[index] in codes[:index]
        is_part = any(codes[index] < other for other in codes)
        if not is_repeated and not is_part:
            yield version, tree / ADAPTER


def page_of_examples(trees: dict[str, Path]) -> str:
    """Markdown with the doc examples of all trees. An example appears once, under the first file that has it."""
    headings: dict[str, str] = {}
    for version, tree in trees.items():
        for file in sorted(file for folder in DOCUMENTED for file in (tree / folder / "src").rglob("*.rs")):
            for example in doc_examples(file.read_text()):
                headings.setdefault(example, f"{version} {file.relative_to(tree)}")
    return "".join(f"# {heading}\n\n{example}\n\n" for example, heading in headings.items())


def doc_examples(source: str) -> Iterator[str]:
    """The blocks of Rust in the doc comments of `source`, with their fences."""
    documentation = "\n".join(re.findall(r"^ *//[/!] ?(.*)", source, re.MULTILINE))
    for block in re.finditer(r"^```(\S*)\n.*?^```$", documentation, re.MULTILINE | re.DOTALL):
        if block[1] in ("", "rust", "no_run", "should_panic"):
            yield block[0]


def _extract(root: Path, release: str, folder: Path) -> Path:
    """Writes the folders with the examples of `release` to `folder`, and returns that."""
    folder.mkdir()
    # Earlier releases lack some of the crates.
    present = subprocess.check_output(["git", "ls-tree", "--name-only", release, *DOCUMENTED], cwd=root, text=True)
    archive = subprocess.check_output(["git", "archive", release, ADAPTER, *present.split()], cwd=root)
    subprocess.run(["tar", "--extract", "--directory", folder], input=archive, check=True)
    return folder


def _libraries(build: Path) -> tuple[dict[str, str], list[str]]:
    """The file of each library by its name, and the options with which rustc finds what these need."""
    messages = map(json.loads, build.read_text().splitlines())
    files: dict[str, tuple[bool, str]] = {}
    search: set[str] = set()
    for message in messages:
        search.update(f"-L{path}" for path in message.get("linked_paths", []))
        for file in message.get("filenames", []):
            if file.endswith(".rlib"):
                # A build script can have its own copy of a library, without optimisation.
                found = (message["profile"]["opt_level"] != "0", file)
                files[message["target"]["name"]] = max(found, files.get(message["target"]["name"], found))
            # Each library and each macro has a folder of its own.
            if file.endswith((".rlib", ".so")):
                search.add(f"-Ldependency={Path(file).parent}")
    return {name: file for name, (_, file) in files.items()}, sorted(search)


def _test_project(project: Path, output: Path, libraries: dict[str, str], search: list[str]) -> None:
    """Does what `cargo test` does for a project with a library and a folder `tests`, and runs its program."""
    name = tomllib.loads((project / "Cargo.toml").read_text())["package"]["name"].replace("-", "_")
    source, library, tests = project / "src/lib.rs", output / f"lib{name}.rlib", output / "tests"
    options = _options(_dependencies(project, with_itself=False), libraries, search)
    # A deprecation must not fail an old program.
    rustc = ["rustc", "--cap-lints=allow", *options]
    subprocess.run([*rustc, source, "--crate-type=lib", f"--crate-name={name}", "-o", library], check=True)
    own = f"--extern={name}={library}"
    for file in [source, *sorted(project.glob("tests/*.rs"))]:
        if file != source or any("#[test]" in text for text in _code(project / "src").values()):
            subprocess.run([*rustc, own, "--test", file, "-o", tests], check=True)
            subprocess.run([tests], cwd=project, check=True)
    subprocess.run(["rustdoc", "--test", source, f"--crate-name={name}", own, *options], check=True)
    if (main := project / "src/main.rs").exists():
        program = output / name.replace("_", "-")
        # Each node hashes its program when it starts.
        subprocess.run([*rustc, own, "-Cstrip=symbols", main, "-o", program], check=True)
        subprocess.run([program, "sandbox", "--exec", "./story.sh"], cwd=project, check=True)
        _start_with_constitution(program)


def _start_with_constitution(program: Path) -> None:
    """Starts a sandbox from a constitution that names the adapter, as docs/src/develop/adapters.md does."""
    with tempfile.TemporaryDirectory() as folder:
        Path(folder, "auctions.toml").write_text(CONSTITUTION)
        subprocess.run([program, "identity", "new", "--name", "north", "--out", "north"], cwd=folder, check=True)
        options = ["--constitution", "auctions.toml", "--identity", "north"]
        check = f"{program.name} constitution show --adapter auction"
        subprocess.run([program, "sandbox", *options, "--exec", check], cwd=folder, check=True)


def _dependencies(project: Path, *, with_itself: bool) -> set[str]:
    manifest = tomllib.loads((project / "Cargo.toml").read_text())
    names = [*manifest.get("dependencies", {}), *manifest.get("dev-dependencies", {})]
    return {name.replace("-", "_") for name in names + ([manifest["package"]["name"]] if with_itself else [])}


def _options(names: set[str], libraries: dict[str, str], search: list[str]) -> list[str]:
    if missing := names - libraries.keys():
        sys.exit(f"error: an example uses {', '.join(sorted(missing))}, which the workspace does not build")
    return [f"--edition={EDITION}", *search, *(f"--extern={name}={libraries[name]}" for name in sorted(names))]


def _code(folder: Path) -> dict[Path, str]:
    sources = [*folder.rglob("*.rs"), *folder.glob("*.sh")]
    files = (file for file in sources if file.relative_to(folder).parts[0] != "target")
    return {file.relative_to(folder): file.read_text() for file in files}
