// What the records tab shows. All of it is in the address.
import { ReadParameters } from "../../api/records";
import { Parameters } from "../../lib/route";

/** "exact" matches the whole key. Empty: keys, values and headers. */
export type SearchScope = "" | "key" | "value" | "headers" | "exact";

export interface RecordView {
  order: "newest" | "oldest";
  partition: string;
  from: string; // a time
  offset: string;
  search: string;
  scope: SearchScope;
}

export const SCOPES: [SearchScope, string][] = [
  ["", "Anywhere"],
  ["key", "In keys"],
  ["value", "In values"],
  ["headers", "In headers"],
  ["exact", "Exact key"],
];

export function viewOf(parameters: Parameters): RecordView {
  const { order, partition = "", from = "", offset = "", search = "" } = parameters;
  const scope = SCOPES.find(([name]) => name === parameters.in)?.[0] ?? "";
  return { order: order === "oldest" ? "oldest" : "newest", partition, from, offset, search, scope };
}

export function parametersOf({ order, scope, ...rest }: RecordView): Parameters {
  return { order: order === "oldest" ? order : undefined, ...rest, in: scope };
}

/** Which records, wherever reading starts. */
export function filterOf({ partition, search, scope }: RecordView): ReadParameters {
  if (search === "") return { partition };
  return scope === "exact" ? { partition, key: search } : { partition, search, in: scope };
}

/** Only a view that begins at the newest record can be followed live. */
export function startsAtEnd({ order, from, offset }: RecordView): boolean {
  return order === "newest" && from === "" && offset === "";
}
