"""What the scripts for speed share: a sandbox that stays, and the workloads."""

import json
import os
import pathlib
import subprocess
import tempfile
import time

# The blocks are where the tests look for them. On a machine without the data, the script prints no folder.
FIND_DATA = pathlib.Path(__file__).resolve().parents[1] / ".ci/data"
BLOCKS = subprocess.check_output([FIND_DATA, "mainnet"], text=True).rstrip("\n")
MAINNET = sorted(map(str, pathlib.Path(BLOCKS).glob("*.json.gz"))) if BLOCKS else []

# Each takes a second or two. The machine's speed drifts, so many short rounds in turn compare better than a few long ones.
WORKLOADS = {
    "log": "log --connections 1 --depth 1000 --duration 2".split(),
    "signed": "log --connections 1 --depth 1000 --duration 2".split(),
    "one": "log --connections 1 --depth 1 --duration 1".split(),
    "cosigned": "log --connections 1 --depth 1000 --duration 2".split(),
    "cosigned-one": "log --connections 1 --depth 1 --duration 1".split(),
    "cosigned-erc20": "erc20 --transactions 5000".split(),
    "many": "log --connections 64 --depth 1 --duration 1".split(),
    "erc20": "erc20 --transactions 10000".split(),
    "call": "call --duration 1".split(),
    "mainnet": ["replay", *MAINNET, "--batch", "100"],
    # These fill their blocks, or take longer.
    "batches": "erc20 --transactions 30000 --batch 100 --depth 20".split(),
    "confidential": "erc20 --transactions 30000 --batch 100 --depth 20".split(),
    "large": "log --size 65536 --keys 100 --depth 50 --transactions 1000".split(),
    "mainnet-long": ["replay", *MAINNET * 11, "--batch", "100"],
}

# The options of the sandbox, for the workloads that need some.
OPTIONS = {
    "call": ["--policy", "confidential"],
    "confidential": ["--policy", "confidential"],
    "signed": ["--cosigned", "--signed-requests"],
    **dict.fromkeys(["cosigned", "cosigned-one", "cosigned-erc20"], ["--cosigned", "--signed-requests=false"]),
}


def processes_of(node):
    """The IDs of a node's process and of its worker. Not every kernel lists the children of a process."""
    found = [node]
    for pid in filter(str.isdigit, os.listdir("/proc")):
        try:
            parent = pathlib.Path("/proc", pid, "stat").read_bytes().rpartition(b")")[2].split()[1]
        except OSError:
            continue  # It has ended meanwhile.
        if int(parent) == node:
            found.append(int(pid))
    return found


class Sandbox:
    """Runs until the end of a `with` block. It is transparent unless the options name a policy, like the networks that it is compared with."""

    def __init__(self, synod, *options):
        hold = 'echo "ready $SYNOD_NODES $SYNOD_RPC_URL"; cat'
        if "--policy" not in options:
            options += ("--policy", "transparent")
        self.synod, pipe = synod, subprocess.PIPE
        with tempfile.TemporaryFile("w+") as said:
            self.process = subprocess.Popen(
                [synod, "sandbox", "--rpc-port", "0", *options, "--exec", hold], stdin=pipe, stdout=pipe, stderr=said, text=True)
            ready = next((line for line in self.process.stdout if line.startswith("ready ")), None)
            if not ready:
                said.seek(0)
                raise SystemExit(f"the sandbox of {synod} did not start:\n{said.read()}")
        _, self.nodes, self.rpc_url = ready.split()

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.process.communicate()

    def idle_percent(self, seconds):
        """The CPU time that all nodes and their workers use without load, in percent of one core."""
        time.sleep(3)  # for the work that follows a start
        status = subprocess.run([self.synod, "node", "status", "--json", "--nodes", self.nodes], capture_output=True, check=True)
        # The CPU clock of each process, as clock_getcpuclockid(3) returns it on Linux. /proc counts only hundredths of a second.
        clocks = [~pid << 3 | 2 for node in json.loads(status.stdout)["nodes"] for pid in processes_of(node["pid"])]
        used_ns = lambda: sum(map(time.clock_gettime_ns, clocks))
        before = used_ns()
        time.sleep(seconds)
        return (used_ns() - before) / 1e7 / seconds

    def ledger_bytes(self):
        return sum(file.stat().st_size for file in pathlib.Path(self.nodes).parent.glob("node-1/ledger/*.chunk"))

    def bench(self, *arguments):
        """Transactions a second, and the median and the p99 to a quorum in ms. For each transaction: the CPU of all nodes, of the leader and of a
        follower in µs, and the bytes in a ledger."""
        stored = self.ledger_bytes()
        done = subprocess.run([self.synod, "bench", *arguments, "--json", "--nodes", self.nodes], capture_output=True, check=True)
        result = json.loads(done.stdout)
        assert result["errors"] == 0, result
        # The leader is the busiest node.
        *followers, leader = cpu = sorted(seconds / result["transactions"] * 1e6 for seconds in result["cpu_s"]["nodes"])
        return {
            "per_s": result["committed_per_s"], "p50_ms": result["quorum_commit_ms"]["p50"], "p99_ms": result["quorum_commit_ms"]["p99"],
            "cpu_us": sum(cpu), "leader_us": leader, "follower_us": sum(followers) / max(len(followers), 1),
            "bytes": (self.ledger_bytes() - stored) / result["transactions"],
        }
