"""The part of the scenario `inputs` that checks that a user's text controls neither a terminal nor a browser."""

import json
import os
import re
import subprocess

import report
from gateway import Gateway
from network import Network

MARKUP = "<img src=x onerror=alert(1)>\"'"
# This would set a terminal's title, clear its screen, reverse the direction of text, and forge a line of output.
CONTROL = "\x1b]0;title\x07\x1b[2J\u009b\u202e\r\nproposal 9 accepted"
CONTROL_CHARACTERS = re.compile("[\x1b\x07\u009b\u202e]")

KEY = 7
CONSOLE_PAGES = ["", "proposals", "proposals/1", "proposals/2", "proposals/3", "constitution"]


class Terminal:
    """Collects all that an operator would see, by its source."""

    def __init__(self, network: Network) -> None:
        self.network = network
        self.outputs: dict[str, str] = {}

    def synod(self, *arguments: object) -> str:
        finished = self.network.try_synod(*arguments)
        source = f"synod {' '.join(map(str, arguments[:2]))} #{len(self.outputs)}"
        self.outputs[source] = finished.stdout + finished.stderr
        return finished.stdout or finished.stderr


def check_escaping(network: Network, gateway: Gateway) -> None:
    terminal = Terminal(network)
    for number, text in enumerate([MARKUP, CONTROL]):
        propose_with_text(terminal, number, text)
    network.client(1).put(KEY, (MARKUP + CONTROL).encode())
    network.client(1).request("GET", "/app/%1b[2J<img>/1")
    for member in ("org-1", "org-2"):
        terminal.synod("ballot", "submit", 1, "accept", "--identity", member)

    terminal.synod("proposal", "list")
    terminal.synod("constitution", "show")
    terminal.synod("node", "status")
    for proposal in (1, 2, 3):
        terminal.synod("proposal", "show", proposal)
    terminal.outputs["synod log get, on a terminal"] = read_message_on_terminal(network)
    log_files = [*map(network.log_file, network.nodes), gateway.log_file]
    terminal.outputs["the logs"] = "".join(file.read_text(errors="replace") for file in log_files)
    unsafe = [source for source, output in terminal.outputs.items() if CONTROL_CHARACTERS.search(output)]
    report.goal(not unsafe, f"control characters in {len(terminal.outputs)} outputs: {unsafe}")
    check_console(gateway)


def propose_with_text(terminal: Terminal, number: int, text: str) -> None:
    """Uses `text` as the name in a certificate, as the name of a participant, and as the note of a proposal."""
    identity = f"odd-{number}"
    terminal.synod("identity", "new", "--name", text, "--out", identity)
    terminal.synod("identity", "show", f"{identity}.crt")
    # If that name was refused, the proposals still need a certificate.
    if not (terminal.network.folder / f"{identity}.crt").exists():
        terminal.network.synod("identity", "new", "--name", identity, "--out", identity)
    for name, note in [(text, "plain"), (f"plain-{number}", text)]:
        (terminal.network.folder / "odd.toml").write_text(
            f"note = {json.dumps(note)}\n"
            "[[action]]\naction = 'add_participant'\n"
            f"name = {json.dumps(name)}\ncertificate_file = '{identity}.crt'\n"
        )
        output = terminal.synod("proposal", "submit", "odd.toml", "--identity", "org-1")
        report.figure(f"name {name[:12]!r}, note {note[:12]!r}: {output[:120]!r}")


def read_message_on_terminal(network: Network) -> str:
    """`synod log get` escapes a message only if its output is a terminal."""
    reading_end, writing_end = os.openpty()
    try:
        command = ["synod", "log", "get", "--key", str(KEY)]
        subprocess.run(command, env=network.environment(), stdout=writing_end, timeout=30, check=True)
        return os.read(reading_end, 4096).decode()
    finally:
        os.close(reading_end)
        os.close(writing_end)


def check_console(gateway: Gateway) -> None:
    pages = {page: gateway.request("GET", gateway.console_path + page).text for page in CONSOLE_PAGES}
    shown = [page for page, html in pages.items() if "img src=x" in html]
    unsafe = [page for page, html in pages.items() if "<img src=x" in html or "\u202e" in html]
    report.goal(bool(shown) and not unsafe, f"the console shows the text on {shown}, and as markup on {unsafe}")
