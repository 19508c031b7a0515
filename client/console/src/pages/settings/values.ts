import { formatBytes, formatDuration } from "../../lib/format";

/** "-1 or at least 1000" for the nodes' "-1|1000..". */
export function readableRange(range: string): string {
  return range
    .split("|")
    .map((part) => part.replace(/^(-?\d+)\.\.$/, "at least $1").replace(/^(-?\d+)\.\.(-?\d+)$/, "$1 to $2"))
    .join(" or ");
}

/** "7 d" for retention_ms=604800000. Empty for a setting without a unit. */
export function readableValue(name: string, value: string): string {
  if (value === "-1" && name.startsWith("retention_")) return "Unlimited";
  if (!/^\d+$/.test(value)) return "";
  if (/_ms(_|$)/.test(name)) return formatDuration(value);
  return /_bytes(_|$)/.test(name) ? formatBytes(value) : "";
}
