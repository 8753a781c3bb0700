"""The application: a thread that writes during the operations, and the list of all that nodes have acknowledged."""

import threading

from claims import Violation
from network import Network
from records import Payload, Record
from writer import Writer

# The pause between two writes. An operation takes some seconds, so several writes fall into it.
WRITE_PAUSE_SECONDS = 0.7


class Application:
    def __init__(self, network: Network, seed: int) -> None:
        self.network = network
        self.writer = Writer(network, seed)
        self.records: list[Record] = []
        # The records that recoveries have lost.
        self.lost: list[Record] = []
        self.writing = threading.Lock()
        self.must_pause = threading.Event()
        self.thread: threading.Thread | None = None
        self.failure: Exception | None = None

    def resume(self) -> None:
        assert self.thread is None
        self.must_pause.clear()
        self.thread = threading.Thread(target=self.write_until_paused, daemon=True)
        self.thread.start()

    def pause(self) -> None:
        """Waits for the end of the current write, and raises the error of the thread if it had one."""
        self.must_pause.set()
        if self.thread:
            self.thread.join()
            self.thread = None
        self.writer.client.close()
        if self.failure:
            raise self.failure

    def write(self, adapter: str | None = None) -> Record:
        with self.writing:
            record = self.writer.write(adapter)
            for earlier in self.records + self.lost:
                if earlier.txid == record.txid:
                    raise Violation("no ID names two things", f"{earlier} and {record}")
            self.records.append(record)
            return record

    def stored_payloads(self) -> list[Payload]:
        return [record for record in self.records if isinstance(record, Payload) and record.is_stored]

    def give_up_payloads(self, *holders: str) -> None:
        """Accepts the loss of those payloads of `holders` that no listed node has any longer."""
        assert self.thread is None, "a payload that is being written would be missed"
        for payload in self.stored_payloads():
            if set(holders) & set(payload.holders) and not payload.copies(self.network):
                payload.is_stored = False

    def write_until_paused(self) -> None:
        try:
            while not self.must_pause.is_set():
                self.write()
                self.must_pause.wait(WRITE_PAUSE_SECONDS)
        except Exception as error:
            self.failure = error
