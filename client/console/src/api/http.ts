// The only module that calls fetch. Paths are relative, so the console works under any path of a proxy.
import { ApiError, ErrorBody, unreachable } from "./errors";
import { getToken } from "./token";

export interface HttpOptions {
  body?: string; // makes the request a POST
  headers?: Record<string, string>;
  signal?: AbortSignal;
  token?: string | null; // default: the stored token
}

export const UNAUTHENTICATED_EVENT = "flotilla:unauthenticated";

/** Returns a 2xx response, or throws an ApiError. */
export async function request(path: string, options: HttpOptions = {}): Promise<Response> {
  const { body, signal, token = getToken() } = options;
  const headers = { ...options.headers, ...(token === null ? {} : { Authorization: `Bearer ${token}` }) };
  const method = body === undefined ? "GET" : "POST";
  const response = await fetch(path, { method, headers, body, signal }).catch(() => {
    throw unreachable("The gateway does not respond.");
  });
  if (response.ok) return response;
  if (response.status === 401 && options.token === undefined) dispatchEvent(new Event(UNAUTHENTICATED_EVENT));
  throw await errorOf(response);
}

export async function postJson<T>(path: string, body: object, options: HttpOptions = {}): Promise<T> {
  const headers = { ...options.headers, "Content-Type": "application/json" };
  const response = await request(path, { ...options, headers, body: JSON.stringify(body) });
  return (await response.json()) as T;
}

/** A proxy in front of the gateway may answer with a page of its own. */
async function errorOf(response: Response): Promise<ApiError> {
  const body = (await response.json().catch(() => null)) as ErrorBody | null;
  return body?.code ? new ApiError(body) : unreachable(`The server responded with HTTP status ${response.status}.`);
}
