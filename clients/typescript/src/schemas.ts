import type { components } from "./openapi.js";

/** The types of the OpenAPI document, as in `Schemas["Proposal"]`. Times are microseconds since 1970. */
export type Schemas = components["schemas"];
