import type { Schemas } from "./schemas.js";

/** A refusal by the gateway, by a node or by this package. */
export class SynodError extends Error {
  override readonly name = "SynodError";
  /** Stable, such as `KeyNotFound`. */
  readonly code: string;
  /** What to do. */
  readonly hint: string | null;
  /** That of HTTP, or null if the error did not come in a response. */
  readonly status: number | null;
  /** Why the actions of a proposal are invalid. */
  readonly reasons: Schemas["Reason"][];
  /** True for a write whose outcome is unknown. */
  readonly mayHaveRun: boolean;
  /** The ID with which to repeat such a write. */
  readonly requestId: string | null;

  constructor(
    code: string,
    message: string,
    hint: string | null = null,
    status: number | null = null,
    reasons: Schemas["Reason"][] = [],
    requestId: string | null = null,
  ) {
    super(message);
    this.code = code;
    this.hint = hint;
    this.status = status;
    this.reasons = reasons;
    this.mayHaveRun = requestId !== null;
    this.requestId = requestId;
  }
}
