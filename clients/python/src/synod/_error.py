"""The error of this package."""

from collections.abc import Sequence
from dataclasses import dataclass


@dataclass(frozen=True)
class Reason:
    """What is wrong with an action. `action` is its position from 0, or None for the result of all actions."""

    action: int | None
    code: str
    message: str
    hint: str


class SynodError(Exception):
    """A refusal by the gateway, by a node or by this package.

    `code` is stable, such as `KeyNotFound`. `status` is that of HTTP, or None if the error did not come in a response.
    `may_have_run` is true for a write whose outcome is unknown. `request_id` is then the ID with which to repeat it.
    """

    def __init__(
        self,
        code: str,
        message: str,
        hint: str | None = None,
        status: int | None = None,
        reasons: Sequence[Reason] = (),
    ) -> None:
        super().__init__(code, message)
        self.code = code
        self.message = message
        self.hint = hint
        self.status = status
        self.reasons = list(reasons)
        self.may_have_run: bool = False
        self.request_id: str | None = None

    def __str__(self) -> str:
        lines = [f"{self.message} ({self.code})", *(f"- {reason.message}" for reason in self.reasons)]
        return "\n".join([*lines, f"hint: {self.hint}"] if self.hint else lines)
