/** The body of every error response of the gateway. */
export interface ErrorBody {
  code: string;
  reason: string;
  message: string;
  hint?: string;
}

export class ApiError extends Error {
  readonly code: string;
  readonly reason: string;
  readonly hint: string;

  constructor(body: ErrorBody) {
    super(body.message);
    this.code = body.code;
    this.reason = body.reason;
    this.hint = body.hint?.includes("/openapi.json") ? "" : (body.hint ?? ""); // that hint is for programmers
  }

  /** The same request may succeed later, or after a new login. */
  get transient(): boolean {
    return ["unavailable", "deadline_exceeded", "resource_exhausted", "unauthenticated"].includes(this.code);
  }
}

export function unreachable(message: string): ApiError {
  const hint = "Check that the gateway is running and that this browser can reach it.";
  return new ApiError({ code: "unavailable", reason: "GATEWAY_UNREACHABLE", message, hint });
}

export function refusedByProxy(): ApiError {
  const message = "The proxy's login conflicts with Flotilla's";
  const hint =
    "Both need the Authorization header. Turn off the proxy's Basic authentication (auth_basic in nginx), or let " +
    "it pass on the name and password of a Flotilla user.";
  return new ApiError({ code: "failed_precondition", reason: "PROXY_AUTHENTICATION", message, hint });
}

const REGISTRY_CODES: Record<number, string> = {
  400: "invalid_argument",
  401: "unauthenticated",
  403: "permission_denied",
  404: "not_found",
};

/** The schema registry's errors have Confluent's shape, without a code or a reason. */
export function registryError(status: number, message: string): ApiError {
  const code = REGISTRY_CODES[status] ?? (status >= 500 ? "unavailable" : "failed_precondition");
  return new ApiError({ code, reason: code.toUpperCase(), message });
}

export function toApiError(thrown: unknown): ApiError {
  if (thrown instanceof ApiError) return thrown;
  const message = thrown instanceof Error ? thrown.message : String(thrown);
  return new ApiError({ code: "unknown", reason: "", message, hint: "" });
}

export function hasReason(thrown: unknown, reason: string): boolean {
  return thrown instanceof ApiError && thrown.reason === reason;
}
