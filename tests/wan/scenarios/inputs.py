"""The scenario for the limits of the gateway, and of the files that `synod` reads."""

import json
import os
import subprocess
from dataclasses import dataclass

import report
from client import json_rpc
from founding import evm_adapter
from gateway import Gateway, run_gateway
from network import Network
from options import Options

from scenarios.escaping import check_escaping

REFUSAL_SECONDS_MAX = 2
REFUSAL_CHARACTERS_MAX = 4000
DEPTH = 100_000

CONSTITUTION = '[network]\nname = "wan"\n\n[[member]]\nname = "org-1"\ncertificate_file = "org-1.crt"\n\n'
ACTION = "[[action]]\naction = 'set_proposal_expiry'\nseconds = 604800\n"
CHECK_CONSTITUTION = "constitution check input"
SUBMIT_PROPOSAL = "proposal submit input --identity org-1"


def inputs(options: Options) -> None:
    """Input just past a limit is refused quickly, costs grow linearly, and the text of users stays text."""
    with options.network(relayed=False) as network, run_gateway(network) as gateway:
        check_escaping(network, gateway)
        check_refused_requests(gateway)
        check_cost_of_logs(network, gateway)
        check_refused_files(network)
        check_cost_of_constitutions(network)
        report.goal(not network.ended(), "all nodes still run")


def check_refused_requests(gateway: Gateway) -> None:
    chain_id = json_rpc("eth_chainId")
    nested = "[" * DEPTH + "]" * DEPTH
    bodies = {
        "a batch of 1,001": f"[{','.join([chain_id] * 1001)}]",
        "a batch of four million": f"[{','.join(['1'] * 4_000_000)}]",
        "a body above 8 MiB": chain_id.ljust((8 << 20) + 1),
        "parameters of depth 100,000": json_rpc("eth_call", "nested").replace('"nested"', nested),
        "a filter of depth 100,000": json_rpc("eth_newFilter", {"topics": "nested"}).replace('"nested"', nested),
        "1,001 addresses": json_rpc("eth_getLogs", {"address": ["0x" + "11" * 20] * 1001}),
        "a transaction above 2 MiB": json_rpc("eth_sendRawTransaction", "0x02" + "00" * (2 << 20)),
        "101 percentiles": json_rpc("eth_feeHistory", "0x1", "latest", [number / 2 for number in range(101)]),
        "257 simulated blocks": json_rpc("eth_simulateV1", {"blockStateCalls": [{}] * 257}),
        "a method name of 1 MB": json_rpc("m" * 1_000_000),
    }
    for name, body in bodies.items():
        response = gateway.post(body)
        report.goal(
            response.status != 0 and '"error"' in response.text[:300] and response.seconds < REFUSAL_SECONDS_MAX,
            f"{name}: {response.status} in {response.seconds:.2f} s, {len(response.text)} B: {response.text[:170]!r}",
        )


def check_cost_of_logs(network: Network, gateway: Gateway) -> None:
    query = json_rpc("eth_getLogs", {"fromBlock": "0x0", "toBlock": "latest"})
    responses = []
    # A benchmark's setup adds about 1,000 logs. So the totals are about 1,000, then just below 10,000, and then more.
    for transfers in (20, 7900, 2000):
        network.bench(f"erc20 --transactions {transfers} --batch 20 --depth 10 --duration 60")
        fastest = min((gateway.post(query) for _ in range(3)), key=lambda response: response.seconds)
        responses.append(fastest)
        body = json.loads(fastest.text)
        report.figure(f"eth_getLogs: {body.get('error') or len(body['result'])} in {fastest.seconds:.3f} s")
    few, many, too_many = responses
    is_linear = "result" in json.loads(many.text) and many.seconds < 25 * few.seconds
    report.goal(
        is_linear and "error" in json.loads(too_many.text),
        "ten times the logs take about ten times as long, and more than 10,000 are refused",
    )


def check_refused_files(network: Network) -> None:
    constitutions = {
        "a name of 257 bytes": CONSTITUTION.replace("wan", "n" * 257),
        "a policy of depth 7": CONSTITUTION + nested_policy(6),
        "a policy of depth 100,000": CONSTITUTION + nested_policy(DEPTH),
        "adapter settings above 1 MiB": CONSTITUTION + evm_adapter(accounts=16_000),
        "adapter settings of depth 100,000": f"{CONSTITUTION}[[adapter]]\nname = 'evm'\nsettings = '{'[' * DEPTH}'\n",
        "1,001 actors": CONSTITUTION + participants(network, 1000),
    }
    proposals = {
        "101 actions": ACTION * 101,
        "a note above 8 KiB": f"note = '{'n' * 8193}'\n{ACTION}",
        "a proposal of 20 MB": ACTION * 350_000,
    }
    cases = [(name, CHECK_CONSTITUTION, text) for name, text in constitutions.items()]
    cases += [(name, SUBMIT_PROPOSAL, text) for name, text in proposals.items()]
    cases += [
        ("a network file of depth 100,000", "node status --nodes input", "[" * DEPTH),
        ("a receipt above 16 KiB", "receipt verify input --service net/service.crt", "x" * 16_385),
        ("a message above 64 KiB", f"log put --key 1 --message {'x' * 65_537}", ""),
    ]
    for name, command, text in cases:
        run = run_limited(network, command, text)
        is_cheap = run.cpu_seconds < REFUSAL_SECONDS_MAX and len(run.output) < REFUSAL_CHARACTERS_MAX
        report.goal(
            run.status in (1, 2) and is_cheap,
            f"{name}: exit {run.status}, {run.cpu_seconds:.2f} s of CPU, {run.peak_mib} MiB, "
            f"{len(run.output)} B: {run.output[:200]!r}",
        )


def check_cost_of_constitutions(network: Network) -> None:
    sections = {
        "accounts": [evm_adapter(accounts) for accounts in (1_500, 15_000)],
        "participants": [participants(network, count) + evm_adapter(accounts=0) for count in (99, 990)],
    }
    for name, texts in sections.items():
        small, large = (run_limited(network, CHECK_CONSTITUTION, CONSTITUTION + text) for text in texts)
        report.goal(
            large.status == 0 and large.cpu_seconds < 20 * small.cpu_seconds + 0.1,
            f"ten times the {name}: exit {large.status}, {small.cpu_seconds:.2f} to {large.cpu_seconds:.2f} s of CPU, "
            f"{small.peak_mib} to {large.peak_mib} MiB",
        )


@dataclass(frozen=True)
class LimitedRun:
    status: int
    cpu_seconds: float
    peak_mib: int
    output: str


def run_limited(network: Network, command: str, text: str) -> LimitedRun:
    """Writes `text` to the file `input`, and runs a command of `synod` with 2 GiB of address space for at most 30 s."""
    (network.folder / "input").write_text(text)
    shell = ["sh", "-c", 'ulimit -v 2097152; exec timeout 30 synod "$@"', "sh", *command.split()]
    output_file = network.folder / "output"
    with output_file.open("wb") as output:
        process = subprocess.Popen(shell, cwd=network.folder, env=network.environment(), stdout=output, stderr=output)
    # Unlike `Popen.wait`, this also returns what the process has used.
    _, status, usage = os.wait4(process.pid, 0)
    process.returncode = os.waitstatus_to_exitcode(status)
    return LimitedRun(
        status=process.returncode,
        cpu_seconds=usage.ru_utime + usage.ru_stime,
        peak_mib=usage.ru_maxrss // 1024,
        output=output_file.read_text(errors="replace"),
    )


def nested_policy(levels: int) -> str:
    policy = "{ all_of = [" * levels + "{ majority = {} }" + "] }" * levels
    return f"[policies]\ndefault = {policy}\n"


def participants(network: Network, count: int) -> str:
    """The TOML of `count` participants. Creates the identities that do not exist yet."""
    names = [f"p{number}" for number in range(count)]
    for name in names:
        if not (network.folder / f"{name}.crt").exists():
            network.synod("identity", "new", "--name", name, "--out", name)
    return "".join(f"[[participant]]\nname = '{name}'\ncertificate_file = '{name}.crt'\n" for name in names)
