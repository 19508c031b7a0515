import { useRef } from "react";
import { getGroup, Group } from "../../api/groups";
import { Query, usePolling } from "../../hooks/useQuery";
import { sum } from "../../lib/format";
import { HISTORY_MS } from "../../lib/traffic";

/** Undefined: the lag of some partition is not known. */
export interface Lag {
  records?: number;
  milliseconds?: number;
}

export interface GroupWithHistory {
  group: Group;
  lag: Lag;
  history: (Lag & { timeMs: number })[];
}

/** Polls a group, and remembers its lag while the page is open. */
export function useGroup(name: string): Query<GroupWithHistory> {
  const history = useRef<GroupWithHistory["history"]>([]);
  return usePolling(name, async (signal) => {
    const group = await getGroup(name, signal);
    const lag = lagOf(group);
    const timeMs = Date.now();
    history.current = [...history.current.filter((point) => point.timeMs > timeMs - HISTORY_MS), { ...lag, timeMs }];
    return { group, lag, history: history.current };
  });
}

function lagOf({ partitions }: Group): Lag {
  if (
    partitions.some(
      ({ offset, lagRecords, lagError }) => lagError || (offset !== undefined && lagRecords === undefined),
    )
  )
    return {};
  return {
    records: sum(partitions.map(({ lagRecords }) => lagRecords)),
    milliseconds: partitions.reduce((max, { lagMs }) => Math.max(max, Number(lagMs ?? 0)), 0),
  };
}
