"""Tests the lists that come from the program's output."""

import json
import re
import tempfile
import unittest
from pathlib import Path

from . import answers, commands, facts, programs

HELP = """\
Usage: synod put [OPTIONS] --key <KEY> [FILE]

Arguments:
  [FILE]
          The file

Options:
      --key <KEY>
          The key

          [env: SYNOD_KEY=]

  -p, --policy <POLICY>
          Possible values:
          - sealed: For auditors
          - public: For all

          [default: sealed]

Examples:
  synod put --key 1 \\
      --unlisted
"""


def after_help(old, new):
    assert old in HELP
    return "\n".join(facts.broken(commands.of_help("put", HELP), commands.of_help("put", HELP.replace(old, new))))


def after_answer(old, new):
    return "\n".join(facts.broken(answers.shapes("GET /", old), answers.shapes("GET /", new)))


class Program(unittest.TestCase):
    def test_changes_that_break_command_lines_fail(self):
        for old, new, message in [
            ("--policy", "--rule", "--policy VALUE"),
            ("-p, ", "    ", "-p is --policy"),
            ("- public", "- open", "accepts public"),
            ("default: sealed", "default: public", "is sealed by default"),
            ("SYNOD_KEY", "KEY", "reads SYNOD_KEY"),
            ("[FILE]", "<FILE>", "also needs argument-1"),
            ("[OPTIONS]", "[OPTIONS] --policy <POLICY>", "also needs --policy"),
        ]:
            with self.subTest(new):
                self.assertIn(message, after_help(old, new))

    def test_other_changes_of_the_help_pass(self):
        for old, new in [
            ("Options:\n", "Options:\n      --new\n"),
            ("  -p, --policy", "Rules:\n  -p, --policy"),
            ("[OPTIONS] --key <KEY>", "[OPTIONS]"),
            ("FILE", "PATH"),
            ("--unlisted", "--other"),
        ]:
            with self.subTest(new):
                self.assertEqual(after_help(old, new), "")

    def test_fields_keep_their_names_and_types(self):
        old = {"nodes": [{"id": 1, "leader": None}]}
        self.assertEqual(after_answer(old, {"nodes": [{"id": 2.5, "leader": 1, "new": ""}]}), "")
        self.assertIn("lacks id:number", after_answer(old, {"nodes": [{"id": "1", "leader": None}]}))
        self.assertIn("lacks leader", after_answer(old, {"nodes": [{"id": 1}]}))

    def test_keys_that_are_data_may_differ(self):
        self.assertEqual(after_answer({"a" * 64: {"used": 1}}, {"b" * 64: {"used": 2}}), "")

    def test_metrics_have_types_and_labels(self):
        text = '# TYPE synod_role gauge\nsynod_role{role="leader"} 1\n'
        self.assertEqual(list(answers.metrics(text)), ["metric synod_role: gauge", "metric synod_role: has role"])

    def test_only_rust_counts_as_a_doc_example(self):
        source = "//! ```json\n//! {}\n//! ```\n    /// ```no_run\n    /// # a();\n    ///\n    /// ```\n"
        self.assertEqual(list(programs.doc_examples(source)), ["```no_run\n# a();\n\n```"])

    def test_each_operation_of_the_json_api_is_asked(self) -> None:
        document = json.loads((Path(__file__).parents[2] / "docs/src/reference/openapi.json").read_text())
        for path, operations in document["paths"].items():
            for method in operations:
                pattern = re.sub(r"\{\w+\}", r"[^/\\s]+", path)
                self.assertRegex(answers.JSON_API, rf"(?m)^{method.upper()} {pattern}([? ]|$)")

    def test_an_example_of_several_releases_is_tested_once(self) -> None:
        library, documented = f"{programs.ADAPTER}/src/lib.rs", f"{programs.DOCUMENTED[0]}/src/lib.rs"
        first = {library: "fn a() {}", documented: "/// ```\n/// a();\n/// ```\n"}
        extended = first | {f"{programs.ADAPTER}/src/main.rs": "fn main() {}"}
        changed = {library: "fn b() {}", documented: "/// ```\n/// b();\n/// ```\n"}
        versions = {"first": first, "extended": extended, "same": extended, "changed": changed}
        with tempfile.TemporaryDirectory() as folder:
            trees = {version: Path(folder, version) for version in versions}
            for version, files in versions.items():
                for name, text in files.items():
                    (trees[version] / name).parent.mkdir(parents=True, exist_ok=True)
                    (trees[version] / name).write_text(text)
            self.assertEqual([version for version, _ in programs.distinct_adapters(trees)], ["extended", "changed"])
            self.assertEqual(re.findall(r"\w\(\);", programs.page_of_examples(trees)), ["a();", "b();"])
