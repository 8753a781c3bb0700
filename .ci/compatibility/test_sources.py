"""Each test changes a small workspace, and compares it with the lists of its first version."""

import contextlib
import io
import tempfile
import unittest
from pathlib import Path
from unittest import mock

from . import api, cli, facts, names
from .rust.workspace import Workspace

RELEASED = {
    "Cargo.toml": 'workspace.members = ["crates/core/worker", "crates/core/ledger", "crates/client/client", '
    '"crates/daemon/daemon"]',
    "crates/core/worker/Cargo.toml": 'package.name = "synod-worker"',
    "crates/core/worker/src/lib.rs": """
        mod call;
        pub use call::{Adapter, Call, Method, Refused, Seqno};
        fn status() -> Value { json!({"view": 1, "leader": 2}) }
        fn refuse() -> Failure { Failure::new(404, "NoSuchPath", "there is none }") }
        const METRIC: &str = "synod_reads_total";
        fn answer(method: &str) -> bool { method == "eth_chainId" }
        #[derive(Serialize)] #[serde(rename_all = "camelCase")] struct Block { gas_used: u64 }
        fn event() -> EventView { EventView::new("bond_changed") }
        impl Role { pub const fn name(self) -> &'static str { "joining" } }
    """,
    "crates/core/worker/src/call.rs": """
        use std::time::Duration;
        use synod_ledger::Receipt;
        #[derive(Clone)] pub struct Call { pub input: Vec<u8> }
        impl Call { pub fn wait(&self, time: Duration) -> Receipt { '{' } fn private() {} }
        pub trait Adapter { fn execute(&mut self); fn open(&self) {} }
        pub enum Method { Get }
        #[derive(thiserror::Error)] pub enum Refused { Late }
        macro_rules! number { ($($name:ident($inner:ty)),*) => {$( pub struct $name(pub $inner); )*}; }
        number!(View(u32), Seqno(u64));
    """,
    "crates/core/ledger/Cargo.toml": 'package.name = "synod-ledger"',
    "crates/core/ledger/src/lib.rs": """
        pub struct Receipt { pub root: [u8; 32], proof: () }
        pub struct Chunk;
        impl Receipt { pub fn verify(&self) -> bool { true } pub fn of(chunk: Chunk) {} }
    """,
    "crates/client/client/Cargo.toml": 'package.name = "synod-client"',
    "crates/client/client/src/lib.rs": "#[derive(Serialize)] struct Status { view: u64, leader: u64 }",
    "crates/daemon/daemon/Cargo.toml": 'package.name = "synod-daemon"',
    "crates/daemon/daemon/src/lib.rs": """
        const JOIN: &str = "/setup/join";
        fn refuse() -> Reply { error(403, "OperatorOnly") }
    """,
}


def lines(files, recorded):
    with tempfile.TemporaryDirectory() as folder:
        for name, text in files.items():
            Path(folder, name).parent.mkdir(parents=True, exist_ok=True)
            Path(folder, name).write_text(text)
        workspace = Workspace(Path(folder))
        return api.facts(workspace, recorded) | names.facts(workspace)


def broken(*replacements):
    files = RELEASED
    for old, new in replacements:
        changed = {name.replace(old, new): text.replace(old, new) for name, text in files.items()}
        assert changed != files, old
        files = changed
    recorded = lines(RELEASED, [])
    return "\n".join(facts.broken(recorded, lines(files, recorded)))


class Sources(unittest.TestCase):
    def test_changes_that_break_programs_fail(self):
        for old, new, message in [
            ("time: Duration", "time: u64", "now: fn wait(&self, u64)"),
            ("use std::time::Duration", "use other::Duration", "now: fn wait(&self, other::Duration)"),
            ("pub fn wait", "pub(crate) fn wait", "fn wait"),
            ("Method, Refused", "Refused", "synod_worker::Method"),
            ("pub input: Vec<u8>", "pub input: Vec<u8>, pub gas: u64", "also needs gas"),
            ("pub input: Vec<u8>", "pub input: Vec<u8>, gas: u64", "Call: needs input"),
            ("fn open(&self) {}", "fn open(&self) {} fn close(&self);", "also needs close"),
            ("fn open(&self) {}", "fn open(&self);", "also needs open"),
            ("trait Adapter", "trait Adapter: Sync", "Adapter: trait"),
            ("{ Get }", "{ Get, Put }", "also needs Put"),
            ("#[derive(Clone)]", "#[derive(Debug)]", "lacks Clone"),
            ("Seqno(u64)", "Seqno(u32)", "now: field 0: u32"),
            ("pub fn verify", "pub fn check", "synod_ledger::Receipt: fn verify"),
            ("crates/core/worker", "crates/base/worker", "now: in crates/base/worker"),
            ('"leader"', '"primary"', "lacks leader"),
            ('"camelCase"', '"snake_case"', "lacks gasUsed"),
            ("NoSuchPath", "PathUnknown", "code NoSuchPath"),
            ("synod_reads_total", "synod_reads", "metric synod_reads_total"),
            ("eth_chainId", "eth_chain", "method eth_chainId"),
            ("fn refuse", "#[cfg(test)] fn refuse", "code NoSuchPath"),
            ("bond_changed", "bond", "event bond_changed"),
            ("joining", "new", "value joining"),
            ("/setup/join", "/setup/enter", "path /setup/join"),
            ("OperatorOnly", "Forbidden", "code OperatorOnly"),
        ]:
            with self.subTest(new):
                self.assertIn(message, broken((old, new)))

    def test_additions_and_internal_changes_pass(self):
        for old, new in [
            ("time: Duration", "mut limit: std::time::Duration,"),
            ("pub fn wait", "pub const fn wait"),
            ("fn private() {}", "pub fn new() {}"),
            ("fn open(&self) {}", "fn open(&self) {} fn close(&self) {}"),
            ("fn execute(&mut self);", "fn execute(&mut self) {}"),
            ("{ Late }", "{ Late, Early }"),
            ("proof: ()", "proof: (), pub time: u64"),
            ("#[derive(Clone)]", "impl Clone for Call {} #[derive(Debug)]"),
            ("View(u32)", "View(u8)"),
            ("Chunk", "File"),
            ('"leader": 2', '"leader": 2, "epoch": 3'),
        ]:
            with self.subTest(new):
                self.assertEqual(broken((old, new)), "")

    def test_items_can_move_to_other_files_and_crates(self):
        method = "pub enum Method { Get }"
        moved = [(method, "pub use synod_ledger::http::*;"), ("pub struct Chunk;", f"pub mod http {{ {method} }}")]
        self.assertEqual(broken(*moved, ("call", "request")), "")

    def test_an_item_keeps_its_name_when_it_gets_another_path(self):
        self.assertEqual(broken(("mod call;", "mod call; pub use synod_ledger::Receipt;")), "")

    def test_an_object_can_become_a_struct(self):
        derived = "} #[derive(Serialize)] struct Status { view: u64, leader: u64"
        self.assertEqual(broken(('json!({"view": 1, "leader": 2})', derived)), "")


class Recording(unittest.TestCase):
    """The next release has the crate for adapters, and new items in another crate."""

    def setUp(self):
        worker = "crates/core/worker/src/lib.rs"
        additions = """
            pub struct Exported; pub struct Internal; pub struct Budget { pub gas: u64 }
            impl Call { pub fn budget(&self) -> Budget {} }
            impl Clone for Seqno {}
            impl Method { pub fn is_safe(self) -> bool {} }
        """
        files = RELEASED | {
            "Cargo.toml": RELEASED["Cargo.toml"].replace("[", '["crates/core/adapter", '),
            "crates/core/adapter/Cargo.toml": 'package.name = "synod-adapter"',
            "crates/core/adapter/src/lib.rs": "pub use synod_worker::{Exported, Method}; pub fn actor() {}",
            worker: RELEASED[worker] + additions,
        }
        self.released = lines(RELEASED, [])
        self.current = lines(files, self.released)

    def test_only_what_the_adapter_crate_exports_is_added(self):
        with tempfile.TemporaryDirectory() as folder, mock.patch.object(cli, "RECORDED", Path(folder)):
            file = Path(folder, "rust.txt")
            file.write_text("\n".join(self.released))
            with contextlib.redirect_stdout(io.StringIO()):
                self.assertTrue(cli._is_kept("rust", self.current, record=True))
            recorded = set(file.read_text().splitlines())
        added = {
            "synod_adapter: in crates/core/adapter",
            "synod_adapter::Exported: same as synod_worker::Exported",
            "synod_adapter::Method: same as synod_worker::Method",
            "synod_adapter::actor: fn actor()",
            "synod_worker::Exported: needs",
            "synod_worker::Exported: struct",
            "synod_worker::Method: fn is_safe(self) -> bool",
        }
        self.assertEqual(recorded, self.released | added)

    def test_a_promised_method_brings_the_types_of_its_signature(self):
        added = api.stable(self.current, self.released, ("synod_worker::Call: fn budget(",)) - self.released
        self.assertEqual({facts.parts(line)[0] for line in added}, {"synod_worker::Call", "synod_worker::Budget"})
