// The calls of all services by their names, connected.
import { randomUUID } from "node:crypto";
import type { Brokers } from "./brokers";
import { decode, encode, isIdempotent, type Method, methods } from "./codec";
import { isTransient } from "./errors";
import type { Calls, TopicRef } from "./generated";
import { backoffMs, pause } from "./waiting";

export interface CallOptions {
  /** With all attempts, milliseconds. Default: the client's. A stream is retried so long, until its first message. */
  timeoutMs?: number;
  /** Ends the call. */
  signal?: AbortSignal;
}

/**
 * What a request takes: fields may be left out, text stands for bytes and a name for a topic, and 64 bits may come as a number or a string
 * of digits.
 */
export type Input<T> = T extends bigint
  ? bigint | number | string
  : T extends Uint8Array
    ? Uint8Array | string
    : T extends (infer Item)[]
      ? readonly Input<Item>[]
      : T extends object
        ? (T extends TopicRef ? string : never) | { [Name in keyof T]?: Input<T[Name]> | undefined }
        : T;

/** @internal */
export function makeCalls(brokers: Brokers): Calls {
  const calls: { [name: string]: unknown } = {};
  for (const method of methods.values()) {
    calls[method.name] = method.responseStream ? streaming(brokers, method) : unary(brokers, method);
  }
  return calls as unknown as Calls;
}

// With it a repeated call gets the answer of the first one.
function withRequestId(request: { requestId?: unknown }): object {
  return request?.requestId ? request : { ...request, requestId: randomUUID() };
}

function unary(brokers: Brokers, method: Method) {
  return async (request: object = {}, options: CallOptions = {}): Promise<unknown> => {
    const sure = method.request.fields["requestId"] === undefined ? request : withRequestId(request);
    const bytes = encode(method.request, sure);
    const repeatable = isIdempotent(method, sure);
    const how = { timeoutMs: options.timeoutMs ?? brokers.timeoutMs, repeatable, signal: options.signal };
    return brokers.call(method, bytes, how, (answer) => decode(method.response, answer));
  };
}

function streaming(brokers: Brokers, method: Method) {
  return async function* (requests: object = {}, options: CallOptions = {}): AsyncGenerator<unknown, void, undefined> {
    if (method.requestStream) {
      const encoded = (async function* () {
        for await (const request of requests as AsyncIterable<object>) yield encode(method.request, request);
      })();
      for await (const answer of brokers.stream(method, encoded, options.signal)) yield decode(method.response, answer);
      return;
    }
    // A stream of responses only reads, so it is opened again until a node has sent something.
    let until = performance.now() + (options.timeoutMs ?? brokers.timeoutMs);
    for (let failures = 0; ; ++failures) {
      try {
        for await (const answer of brokers.stream(method, [encode(method.request, requests)], options.signal)) {
          until = 0;
          yield decode(method.response, answer);
        }
        return;
      } catch (error) {
        if (!isTransient(error) || options.signal?.aborted) throw error;
        const pauseMs = backoffMs(error, failures);
        if (performance.now() + pauseMs >= until) throw error;
        await pause(pauseMs, options.signal);
      }
    }
  };
}
