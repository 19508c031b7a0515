import { useEffect, useRef, useState } from "react";
import { ApiError, toApiError } from "../../api/errors";
import { parseRecord, TopicRecord } from "../../api/records";
import { tailRecords } from "../../api/tail";
import { sleep } from "../../lib/browser";
import { mergeCursors } from "./partitions";
import { filterOf, RecordView } from "./view";

export interface Tail {
  records: TopicRecord[]; // newest first
  received: number; // more than `records` has once the oldest were dropped
  connected: boolean;
  error?: ApiError;
}

export const TAIL_RECORDS_MAX = 200;
const RENDER_INTERVAL_MS = 200;
const RECONNECT_DELAY_MS = 1000;

/**
 * Follows the selected partitions from the cursor `start` while `live` is true. After a pause it continues without
 * a gap, and so does a partition that returns to the selection.
 */
export function useTail(
  topic: string,
  view: RecordView,
  selection: string,
  start: string | undefined,
  live: boolean,
): Tail {
  const [tail, setTail] = useState<Tail>({ records: [], received: 0, connected: false });
  const cursor = useRef<string>();

  useEffect(() => {
    if (!live || start === undefined) return;
    const controller = new AbortController();
    const { signal } = controller;
    const pending: string[] = [];

    function render() {
      const count = pending.length;
      if (count === 0) return;
      const newest = pending.splice(0).slice(-TAIL_RECORDS_MAX).map(parseRecord).reverse();
      setTail((old) => ({
        ...old,
        records: [...newest, ...old.records].slice(0, TAIL_RECORDS_MAX),
        received: old.received + count,
      }));
    }
    async function readStream() {
      let connected = false;
      const parameters = { ...filterOf(view), partition: selection, cursor: cursor.current ?? start };
      for await (const step of tailRecords(topic, parameters, signal)) {
        if (signal.aborted) return;
        if (!connected) setTail((old) => ({ ...old, connected: true, error: undefined }));
        connected = true;
        cursor.current = selection ? mergeCursors(parameters.cursor ?? step.cursor, step.cursor) : step.cursor;
        for (const line of step.lines) pending.push(line);
      }
    }
    async function follow() {
      while (!signal.aborted) {
        const error = await readStream().then(() => undefined, toApiError);
        if (signal.aborted) return;
        if (error) setTail((old) => ({ ...old, connected: false, error }));
        if (error && !error.transient) return;
        await sleep(RECONNECT_DELAY_MS);
      }
    }

    void follow();
    const timer = setInterval(render, RENDER_INTERVAL_MS);
    return () => {
      controller.abort();
      clearInterval(timer);
      render();
      setTail((old) => ({ ...old, connected: false, error: undefined }));
    };
  }, [topic, view, selection, start, live]);

  return tail;
}
