import { useRef } from "react";
import { getQueue, Queue, QueueCounts } from "../../api/queues";
import { Query, usePolling } from "../../hooks/useQuery";
import { HISTORY_MS } from "../../lib/traffic";

export interface QueueWithHistory {
  queue: Queue;
  history: { timeMs: number; counts?: QueueCounts }[];
}

/** Polls a queue, and remembers its counts while the page is open. */
export function useQueue(name: string): Query<QueueWithHistory> {
  const history = useRef<QueueWithHistory["history"]>([]);
  return usePolling(name, async (signal) => {
    const queue = await getQueue(name, signal);
    const timeMs = Date.now();
    const recent = history.current.filter((point) => point.timeMs > timeMs - HISTORY_MS);
    history.current = [...recent, { timeMs, counts: queue.incomplete ? undefined : queue.counts }];
    return { queue, history: history.current };
  });
}
