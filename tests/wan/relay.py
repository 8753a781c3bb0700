"""A TCP relay that imitates wide-area links. Each direction between two nodes has its own delay, rate and faults.

The relay terminates TCP, so there is no slow start and no packet loss: a real link is worse. Each pair of nodes has
the whole rate. The relay runs in its own process, which `links.py` controls.
"""

import asyncio
import collections
import contextlib
import enum
import multiprocessing.connection
import random
import socket
from dataclasses import dataclass
from functools import partial
from time import monotonic

# A link buffers the bytes of this time before the sender has to wait.
QUEUE_SECONDS = 0.04
# The most that a connection has in flight in one direction.
WINDOW_BYTES = 8 << 20
RECEIVE_BUFFER_BYTES = 128 << 10

# A direction: the numbers of the sending node and of the receiving node.
Pair = tuple[int, int]


class Fault(enum.Enum):
    CUT = "resets the connections, and refuses new ones"
    STALL = "holds back all bytes until the link heals"
    BLACK_HOLE = "stalls the link, and silences its present connections for ever"


class Direction:
    def __init__(self) -> None:
        self.delay_seconds = 0.0
        self.jitter_seconds = 0.0
        self.bytes_per_second: int | None = None
        self.is_cut = False
        self.is_open = asyncio.Event()
        self.is_open.set()
        self.sent_bytes = 0
        # When the link will have transmitted all that it has accepted.
        self.idle_at = 0.0

    def read_bytes_max(self) -> int:
        """What the link transmits in 5 ms, so that a slow link delivers evenly."""
        if not self.bytes_per_second:
            return 64 << 10
        return min(64 << 10, max(1 << 10, self.bytes_per_second // 200))

    def transmit(self, size: int) -> float:
        """Queues `size` bytes, and returns their time of arrival."""
        self.sent_bytes += size
        self.idle_at = max(monotonic(), self.idle_at)
        if self.bytes_per_second:
            self.idle_at += size / self.bytes_per_second
        return self.idle_at + self.delay_seconds + random.uniform(0, self.jitter_seconds)


@dataclass(eq=False)
class Connection:
    pair: Pair
    writers: list[asyncio.StreamWriter]
    is_silenced: bool = False

    def reset(self) -> None:
        for writer in self.writers:
            writer.transport.abort()


class Stream:
    """One direction of one connection. Its bytes stay in order."""

    def __init__(self, connection: Connection, direction: Direction) -> None:
        self.connection = connection
        self.direction = direction
        # Each chunk has its time of arrival. An empty chunk ends the stream.
        self.chunks: asyncio.Queue[tuple[float, bytes]] = asyncio.Queue()
        self.in_flight_bytes = 0
        self.has_delivered = asyncio.Event()

    async def carry(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        await asyncio.gather(self.receive(reader), self.deliver(writer))

    async def receive(self, reader: asyncio.StreamReader) -> None:
        while True:
            try:
                chunk = await reader.read(self.direction.read_bytes_max())
            except OSError:
                chunk = b""
            self.in_flight_bytes += len(chunk)
            self.chunks.put_nowait((self.direction.transmit(len(chunk)), chunk))
            if not chunk:
                return
            backlog_seconds = self.direction.idle_at - monotonic()
            if backlog_seconds > QUEUE_SECONDS:
                await asyncio.sleep(backlog_seconds - 0.75 * QUEUE_SECONDS)
            while self.in_flight_bytes > WINDOW_BYTES:
                self.has_delivered.clear()
                await self.has_delivered.wait()

    async def deliver(self, writer: asyncio.StreamWriter) -> None:
        while True:
            arrival, chunk = await self.chunks.get()
            if arrival > monotonic():
                await asyncio.sleep(arrival - monotonic())
            await self.direction.is_open.wait()
            if not self.connection.is_silenced and not writer.is_closing():
                await write(writer, chunk)
            self.in_flight_bytes -= len(chunk)
            self.has_delivered.set()
            if not chunk:
                return


class Relay:
    """`links.py` calls `listen`, `shape`, `fault`, `heal` and `sent_bytes` through a pipe."""

    def __init__(self) -> None:
        self.directions: dict[Pair, Direction] = collections.defaultdict(Direction)
        self.connections: set[Connection] = set()
        self.servers: dict[Pair, asyncio.Server] = {}

    async def listen(self, pair: Pair, peer_port: int) -> str:
        """Returns the address at which the first node of `pair` reaches the second, which listens on `peer_port`."""
        if pair not in self.servers:
            listener = socket.create_server((host(*pair), 0))
            listener.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, RECEIVE_BUFFER_BYTES)
            self.servers[pair] = await asyncio.start_server(partial(self.serve, pair, peer_port), sock=listener)
        address, port = self.servers[pair].sockets[0].getsockname()
        return f"{address}:{port}"

    async def shape(self, pairs: list[Pair], delay_seconds: float, jitter_seconds: float, rate: int | None) -> None:
        for pair in pairs:
            direction = self.directions[pair]
            direction.delay_seconds = delay_seconds
            direction.jitter_seconds = jitter_seconds
            direction.bytes_per_second = rate

    async def fault(self, pairs: list[Pair], fault: Fault) -> None:
        for pair in pairs:
            if fault is Fault.CUT:
                self.directions[pair].is_cut = True
            else:
                self.directions[pair].is_open.clear()
        for connection in self.connections:
            if connection.pair not in pairs and connection.pair[::-1] not in pairs:
                continue
            if fault is Fault.CUT:
                connection.reset()
            elif fault is Fault.BLACK_HOLE:
                connection.is_silenced = True

    async def heal(self) -> None:
        for direction in self.directions.values():
            direction.is_cut = False
            direction.is_open.set()

    async def sent_bytes(self) -> dict[Pair, int]:
        return {pair: direction.sent_bytes for pair, direction in self.directions.items()}

    async def serve(
        self, pair: Pair, peer_port: int, reader: asyncio.StreamReader, writer: asyncio.StreamWriter
    ) -> None:
        source, target = pair
        forth = self.directions[source, target]
        back = self.directions[target, source]
        await forth.is_open.wait()
        await back.is_open.wait()
        # TCP's handshake takes one round trip.
        await asyncio.sleep(forth.delay_seconds + back.delay_seconds)
        if forth.is_cut or back.is_cut:
            writer.transport.abort()
            return
        try:
            # The target sees the address by which it knows the source.
            local_address = (host(target, source), 0)
            far_reader, far_writer = await asyncio.open_connection("127.0.0.1", peer_port, local_addr=local_address)
        except OSError:
            writer.transport.abort()
            return

        connection = Connection(pair, [writer, far_writer])
        for end in connection.writers:
            end.get_extra_info("socket").setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.connections.add(connection)
        await asyncio.gather(
            Stream(connection, forth).carry(reader, far_writer), Stream(connection, back).carry(far_reader, writer)
        )
        self.connections.discard(connection)
        for end in connection.writers:
            end.close()


def main(pipe: multiprocessing.connection.Connection) -> None:
    asyncio.run(serve_calls(pipe))


async def serve_calls(pipe: multiprocessing.connection.Connection) -> None:
    """Each message has the name of a method of `Relay`, and its arguments."""
    relay = Relay()
    is_readable = asyncio.Event()
    asyncio.get_running_loop().add_reader(pipe.fileno(), is_readable.set)
    while True:
        await is_readable.wait()
        is_readable.clear()
        while pipe.poll():
            method, arguments = pipe.recv()
            pipe.send(await getattr(relay, method)(*arguments))


def host(source: int, target: int) -> str:
    """The loopback address at which `source` reaches `target`. As in a real network, each peer has its own."""
    return f"127.77.{source}.{target}"


async def write(writer: asyncio.StreamWriter, chunk: bytes) -> None:
    # The receiver may have closed the connection. The opposite stream then ends it.
    with contextlib.suppress(OSError):
        if chunk:
            writer.write(chunk)
            await writer.drain()
        else:
            writer.write_eof()
