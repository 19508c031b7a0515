// Unary calls of the gRPC API as proto JSON. The modules beside this one declare the fields that the console uses.
import { postJson } from "./http";

/** A 64-bit integer in decimal. Use BigInt for offsets; Number is good enough for sizes and times. */
export type Int64 = string;
export type Base64 = string;

export interface TopicRef {
  name: string;
  topicNamespace?: string;
  topicId?: string;
}

export interface Page<T> {
  items: T[];
  nextPageToken: string;
}

type Paged<Field extends string, T> = Record<Field, T[]> & { nextPageToken: string };

export const PAGE_SIZE_MAX = 1000;
const READ_TIMEOUT_MS = 10_000;
const RESPONSE_GRACE_MS = 2000; // for the gateway's own timeout error to arrive

/** Calls a method that changes nothing, such as "AdminService/GetTopic". */
export function read<Response>(method: string, request: object, signal: AbortSignal): Promise<Response> {
  const headers = { "Connect-Timeout-Ms": String(READ_TIMEOUT_MS) };
  const timeoutMs = READ_TIMEOUT_MS + RESPONSE_GRACE_MS;
  return postJson(`flotilla.v1.${method}`, request, { headers, signal, timeoutMs });
}

/** Calls a method that changes something. Leaving the page does not cancel it. */
export function change<Response = unknown>(method: string, request: object): Promise<Response> {
  return postJson(`flotilla.v1.${method}`, request);
}

/** As `change`, for methods with a request id, which lets the gateway retry them. */
export function changeIdempotently<Response = unknown>(method: string, request: object): Promise<Response> {
  return change(method, { ...request, requestId: crypto.getRandomValues(new Uint32Array(4)).join("-") });
}

export async function readPages<Response extends { nextPageToken: string }>(
  method: string,
  request: object,
  signal: AbortSignal,
): Promise<Response[]> {
  const pages: Response[] = [];
  let pageToken = "";
  do {
    const page: Response = await read<Response>(method, { ...request, pageSize: PAGE_SIZE_MAX, pageToken }, signal);
    pages.push(page);
    pageToken = page.nextPageToken;
  } while (pageToken !== "");
  return pages;
}

/** Returns the repeated `field` of all pages. */
export async function readList<T>(method: string, field: string, request: object, signal: AbortSignal): Promise<T[]> {
  const pages = await readPages<Paged<string, T>>(method, request, signal);
  return pages.flatMap((page) => page[field] ?? []);
}
