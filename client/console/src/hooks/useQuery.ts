import { useEffect, useRef, useState } from "react";
import { ApiError, toApiError } from "../api/errors";

/** Neither field: loading. Both: the last refresh failed, and `data` is older. */
export interface Query<T> {
  data?: T;
  error?: ApiError;
}

const REFRESH_EVENT = "flotilla:refresh";
const POLL_INTERVAL_MS = 3000;
const FIRST_POLL_MS = 1000; // rates need a second sample

/** Reloads every query on the page. */
export function refreshQueries(): void {
  dispatchEvent(new Event(REFRESH_EVENT));
}

/** Loads data. `key` names everything that `load` depends on: another key discards the data and loads again. */
export function useQuery<T>(key: unknown, load: (signal: AbortSignal) => Promise<T>, poll = false): Query<T> {
  const id = JSON.stringify(key);
  const [state, setState] = useState<Query<T> & { id?: string }>({});
  const latestLoad = useRef(load);
  useEffect(() => {
    latestLoad.current = load;
  });

  useEffect(() => {
    let controller = new AbortController();
    let timer: number | undefined;
    let delayMs = FIRST_POLL_MS;

    function cancel() {
      controller.abort();
      clearTimeout(timer);
    }
    function pollIfVisible() {
      if (poll && !document.hidden) reload();
    }
    function reload() {
      cancel();
      controller = new AbortController();
      void run(controller.signal);
    }
    async function run(signal: AbortSignal) {
      const result: Query<T> = await latestLoad.current(signal).then(
        (data) => ({ data }),
        (error) => ({ error: toApiError(error) }),
      );
      if (signal.aborted) return;
      setState((old) => ({ id, data: old.id === id && result.error?.transient ? old.data : undefined, ...result }));
      timer = setTimeout(pollIfVisible, delayMs);
      delayMs = POLL_INTERVAL_MS;
    }

    reload();
    addEventListener(REFRESH_EVENT, reload);
    document.addEventListener("visibilitychange", pollIfVisible);
    return () => {
      cancel();
      removeEventListener(REFRESH_EVENT, reload);
      document.removeEventListener("visibilitychange", pollIfVisible);
    };
  }, [id, poll]);

  return state.id === id ? state : {};
}

/** As useQuery, and reloads every few seconds while the tab is visible. */
export function usePolling<T>(key: unknown, load: (signal: AbortSignal) => Promise<T>): Query<T> {
  return useQuery(key, load, true);
}
