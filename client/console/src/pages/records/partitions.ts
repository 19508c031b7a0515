// A selection is the `partition` parameter of a read: a list such as "0,2", or empty for all.

export function partitionsOf(selection: string, partitionCount: number): number[] {
  return selection ? selection.split(",").map(Number) : [...Array(partitionCount).keys()];
}

/** The gateway fails a whole read if one partition fails. If all are unavailable, the read waits for a leader. */
export function withoutUnavailable(selection: string, partitionCount: number, unavailable: number[]): string {
  const selected = partitionsOf(selection, partitionCount);
  const available = selected.filter((partition) => !unavailable.includes(partition));
  return available.length === 0 || available.length === selected.length ? selection : available.join();
}

/** Keeps the offsets of partitions that the newer cursor lacks. */
export function mergeCursors(older: string, newer: string): string {
  const entries = `${older},${newer}`.split(",").map((entry) => [parseInt(entry), entry] as const);
  return [...new Map(entries).values()].join();
}
