import { Int64 } from "../api/rpc";

/** Undefined means "not known", and is never shown as 0. */
export type Quantity = number | Int64 | undefined;

export const UNKNOWN = "–";

const WHOLE = new Intl.NumberFormat("en-US", { maximumFractionDigits: 0 });
const COMPACT = new Intl.NumberFormat("en-US", { notation: "compact", maximumSignificantDigits: 3 });
const BYTE_UNITS = ["B", "KiB", "MiB", "GiB", "TiB", "PiB"];
const TIME_UNITS: [string, number][] = [
  ["d", 86_400_000],
  ["h", 3_600_000],
  ["min", 60_000],
  ["s", 1000],
];

export function toNumber(quantity: Quantity): number | undefined {
  return quantity === undefined ? undefined : Number(quantity);
}

export function sum(quantities: Quantity[]): number {
  return quantities.reduce<number>((total, quantity) => total + Number(quantity ?? 0), 0);
}

/** Exact: 1,234,567. */
export function formatCount(count: Quantity): string {
  if (count === undefined) return UNKNOWN;
  return WHOLE.format(typeof count === "string" ? BigInt(count) : count);
}

/** For a total that may lack some partitions: "≥ 12". Then 0 says nothing, so it is unknown. */
export function formatLowerBound(total: Quantity, incomplete: boolean, format = formatCount): string {
  if (!incomplete) return format(total);
  return Number(total) > 0 ? `≥ ${format(total)}` : UNKNOWN;
}

/** Rounded: 1.2M. */
export function formatCompact(count: Quantity): string {
  return count === undefined ? UNKNOWN : COMPACT.format(Number(count));
}

export function plural(count: number, noun: string): string {
  return `${formatCount(count)} ${noun}${count === 1 ? "" : "s"}`;
}

/** "partition 1", or "partitions 1, 4, 7". */
export function formatPartitions(partitions: number[]): string {
  return `partition${partitions.length === 1 ? "" : "s"} ${partitions.join(", ")}`;
}

export function formatBytes(bytes: Quantity): string {
  if (bytes === undefined) return UNKNOWN;
  let value = Number(bytes);
  let unit = 0;
  for (; value >= 1024 && unit < BYTE_UNITS.length - 1; unit++) value /= 1024;
  return `${round(value)} ${BYTE_UNITS[unit] ?? ""}`;
}

export function formatDuration(milliseconds: Quantity): string {
  if (milliseconds === undefined) return UNKNOWN;
  const value = Math.max(0, Number(milliseconds));
  if (value === 0) return "0 s";
  const [unit, size] = TIME_UNITS.find(([, size]) => value >= size) ?? ["ms", 1];
  return `${round(value / size)} ${unit}`;
}

export function perSecond(formatted: string): string {
  return formatted === UNKNOWN ? UNKNOWN : `${formatted}/s`;
}

/** The API sends 0 for "never". */
export function formatAgo(timeMs: Int64): string {
  if (timeMs === "0") return UNKNOWN;
  const age = Date.now() - Number(timeMs);
  const unit = TIME_UNITS.find(([, size]) => age >= size);
  return unit ? `${Math.floor(age / unit[1])} ${unit[0]} ago` : "just now";
}

/** In the browser's time zone: 2026-01-31 12:00:00.000 UTC+01:00. A producer may send a timestamp that is no date. */
export function formatTime(timeMs: number | Int64): string {
  const local = toLocalIsoTime(Number(timeMs));
  return local ? `${local.replace("T", " ")} ${formatZone(Number(timeMs))}` : String(timeMs);
}

/** 12:00:00. Show the zone beside it. */
export function formatClock(timeMs: number): string {
  return toLocalIsoTime(timeMs).slice(11, 19);
}

/** The browser's offset from UTC at a time, which daylight saving time changes. NaN stands for now. */
export function formatZone(timeMs: number): string {
  const minutes = -new Date(Number.isNaN(timeMs) ? Date.now() : timeMs).getTimezoneOffset();
  if (minutes === 0) return "UTC";
  return `UTC${minutes > 0 ? "+" : "-"}${new Date(Math.abs(minutes) * 60_000).toISOString().slice(11, 16)}`;
}

/** 2026-01-31T12:00:00.000. Empty: the time is no date. */
export function toLocalIsoTime(timeMs: number): string {
  const local = new Date(timeMs - new Date(timeMs).getTimezoneOffset() * 60_000);
  return Number.isNaN(local.getTime()) ? "" : local.toISOString().slice(0, -1);
}

/** "GROUP_STATE_PREPARING_REBALANCE" with the prefix "GROUP_STATE_" is "Preparing rebalance". */
export function formatEnum(value: string, prefix = ""): string {
  const words = value.slice(prefix.length).replace(/_/g, " ").toLowerCase();
  return words === "unspecified" ? "Unknown" : capitalize(words);
}

export function capitalize(text: string): string {
  return text.charAt(0).toUpperCase() + text.slice(1);
}

function round(value: number): number {
  return Number(value.toFixed(value < 100 ? 1 : 0));
}
