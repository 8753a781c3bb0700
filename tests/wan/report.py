"""Prints the results, and collects the goals that were missed."""

failures: list[str] = []


def goal(is_met: bool, text: str) -> None:
    print(f"{'ok  ' if is_met else 'FAIL'} {text}", flush=True)
    if not is_met:
        failures.append(text)


def figure(text: str) -> None:
    """Prints a result that has no goal."""
    print(f"     {text}", flush=True)


def seconds(value: float | None) -> str:
    """Formats a result of `wait_for`."""
    return "never" if value is None else f"{value:.1f} s"
