// Carries W3C trace context in the headers of records, where OpenTelemetry's API is installed.
import type * as OpenTelemetry from "@opentelemetry/api";
import type { ConsumedRecord } from "./records";

const TRACEPARENT = /^(?!ff)[0-9a-f]{2}-([0-9a-f]{32})-([0-9a-f]{16})-([0-9a-f]{2})(?:$|-)/;

function load(): typeof OpenTelemetry | undefined {
  try {
    return require("@opentelemetry/api");
  } catch {
    return undefined;
  }
}
const api = load();

/**
 * Those of the active span, if there is one.
 * @internal
 */
export function traceHeaders(): { key: string; value: string }[] | undefined {
  const span = api?.trace.getSpanContext(api.context.active());
  if (!span || !api?.trace.isSpanContextValid(span)) return undefined;
  const parent = { key: "traceparent", value: `00-${span.traceId}-${span.spanId}-${span.traceFlags.toString(16).padStart(2, "0")}` };
  const state = span.traceState?.serialize();
  return state ? [parent, { key: "tracestate", value: state }] : [parent];
}

/** Calls `handle` in the trace that the record was sent in. The body of a `for await` cannot be given a context from outside. */
export function inTrace<T>(record: ConsumedRecord, handle: (record: ConsumedRecord) => T): T {
  const header = (name: string): string | undefined => record.headers.find(({ key }) => key === name)?.value.toString();
  const [, traceId, spanId, flags] = TRACEPARENT.exec(header("traceparent") ?? "") ?? [];
  if (!api || !traceId) return handle(record);
  const span = { traceId, spanId, traceFlags: parseInt(flags, 16), traceState: api.createTraceState?.(header("tracestate")), isRemote: true };
  return api.context.with(api.trace.setSpanContext(api.context.active(), span), () => handle(record));
}
