#!/usr/bin/env python3
"""Prints the rate and the latency of small writes to PostgreSQL 15 with two synchronous standbys: postgres.py [SECONDS]

This is the yardstick beside `synod bench log`. Each transaction is one upsert into a table from bigint to text. Clients
use TLS and prepared statements. Needs openssl, Debian's postgresql-15 and, if run as root, its user `postgres`.
"""

import math
import os
import pathlib
import re
import shutil
import signal
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager

from processes import free_ports

PROGRAMS = pathlib.Path("/usr/lib/postgresql/15/bin")
# A write commits when one standby has it on disk. That is a quorum of three, as in Synod.
QUORUM = "ANY 1 (standby1, standby2)"
# A write commits when both standbys have it on disk.
BOTH = "FIRST 2 (standby1, standby2)"
CLIENTS = [1, 16, 64, 200]

SETTINGS = """
listen_addresses = '127.0.0.1'
unix_socket_directories = '{folder}'
ssl = on
ssl_cert_file = '{folder}/server.crt'
ssl_key_file = '{folder}/server.key'
max_wal_senders = 8
shared_buffers = '256MB'
max_connections = 300
"""
UPSERT = r"""\set key random(1, 100000)
INSERT INTO messages VALUES (:key, 'a private message of 40 bytes, more or so')
ON CONFLICT (key) DO UPDATE SET message = excluded.message;
"""


class Cluster:
    """The commands for a primary and its standbys, whose files are in one folder."""

    def __init__(self, folder: pathlib.Path, port: int) -> None:
        self.folder = folder
        connection = {"PGHOST": "127.0.0.1", "PGPORT": str(port), "PGUSER": "postgres", "PGSSLMODE": "require"}
        self.environment = {**os.environ, **connection, "HOME": str(folder)}
        self.as_owner = []
        # PostgreSQL refuses to run as root.
        if os.getuid() == 0:
            shutil.chown(folder, "postgres")
            self.as_owner = ["setpriv", "--reuid", "postgres", "--regid", "postgres", "--init-groups"]

    def run(self, *command: str | pathlib.Path) -> str:
        done = subprocess.run(
            [*self.as_owner, *command], cwd=self.folder, env=self.environment, capture_output=True, text=True
        )
        if done.returncode != 0:
            sys.exit(f"error: {command[0]} has failed:\n{done.stderr}")
        return done.stdout

    def sql(self, statement: str) -> None:
        self.run(PROGRAMS / "psql", "--dbname", "postgres", "--command", statement)

    def create_primary(self) -> None:
        key = "-newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout server.key"
        self.run("openssl", "req", "-x509", *key.split(), "-days", "1", "-subj", "/CN=localhost", "-out", "server.crt")
        (self.folder / "server.key").chmod(0o600)
        self.run(PROGRAMS / "initdb", "--pgdata", "primary", "--auth", "trust", "--username", "postgres")
        with (self.folder / "primary/postgresql.conf").open("a") as settings:
            settings.write(SETTINGS.format(folder=self.folder))

    def create_standby(self, name: str) -> None:
        self.run(PROGRAMS / "pg_basebackup", "--pgdata", name, "--write-recovery-conf", "--wal-method", "stream")

    @contextmanager
    def serving(self, name: str, port: int) -> Iterator[None]:
        control: list[str | pathlib.Path] = [PROGRAMS / "pg_ctl", "--pgdata", name, "--wait"]
        # The primary knows a standby by its cluster_name.
        self.run(*control, "--log", f"{name}.log", "--options", f"-p {port} -c cluster_name={name}", "start")
        try:
            yield
        finally:
            self.run(*control, "--mode", "fast", "stop")

    def wait_for(self, standbys: str) -> None:
        """Sets the standbys for which each commit waits."""
        self.sql(f"ALTER SYSTEM SET synchronous_standby_names = '{standbys}'")
        self.sql("SELECT pg_reload_conf()")

    def bench(self, clients: int, seconds: int) -> tuple[float, float]:
        """Transactions a second, and their mean latency in ms."""
        options = f"--no-vacuum --protocol prepared --file upsert.sql --client {clients} --jobs 2 --time {seconds}"
        report = self.run(PROGRAMS / "pgbench", *options.split(), "postgres")
        figures = dict(re.findall(r"^(tps|latency average) = ([0-9.]+)", report, re.MULTILINE))
        # The time includes the TLS handshakes. If they use all of it, pgbench succeeds without a transaction.
        if "tps" not in figures:
            print(f"warning: {clients} clients needed more than {seconds} s to connect", file=sys.stderr)
            return 0.0, math.nan
        return float(figures["tps"]), float(figures["latency average"])


@contextmanager
def started_cluster() -> Iterator[Cluster]:
    if not (PROGRAMS / "initdb").exists():
        sys.exit("error: PostgreSQL 15 is not installed\nhint: apt-get install postgresql-15")
    with tempfile.TemporaryDirectory() as folder, ExitStack() as servers:
        primary_port, *standby_ports = free_ports(3)
        cluster = Cluster(pathlib.Path(folder), primary_port)
        cluster.create_primary()
        servers.enter_context(cluster.serving("primary", primary_port))
        for name, port in zip(("standby1", "standby2"), standby_ports, strict=True):
            cluster.create_standby(name)
            servers.enter_context(cluster.serving(name, port))
        cluster.sql("CREATE TABLE messages (key bigint PRIMARY KEY, message text)")
        script = cluster.folder / "upsert.sql"
        script.write_text(UPSERT)
        script.chmod(0o644)
        yield cluster


def rates(seconds: int) -> list[float]:
    """The transactions a second that a quorum commits, for each number in CLIENTS."""
    with started_cluster() as cluster:
        cluster.wait_for(QUORUM)
        return [cluster.bench(clients, seconds)[0] for clients in CLIENTS]


def main(seconds: int = 10) -> None:
    with started_cluster() as cluster:
        print(f"{'synchronous_standby_names':32} {'clients':>8} {'tx/s':>12} {'mean ms':>12}")
        for standbys in (QUORUM, BOTH):
            cluster.wait_for(standbys)
            for clients in CLIENTS:
                rate, latency_ms = cluster.bench(clients, seconds)
                print(f"{standbys:32} {clients:8} {rate:12.0f} {latency_ms:12.3f}", flush=True)


if __name__ == "__main__":
    if len(sys.argv) > 2 or not all(map(str.isdigit, sys.argv[1:])):
        sys.exit(__doc__)
    # The servers are daemons, and would outlive a script that ends without its cleanup.
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    main(*map(int, sys.argv[1:]))
