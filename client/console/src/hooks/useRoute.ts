import { useMemo, useSyncExternalStore } from "react";
import { parseRoute, replaceRoute, Route, withParameters } from "../lib/route";

function subscribe(listener: () => void): () => void {
  addEventListener("hashchange", listener);
  return () => removeEventListener("hashchange", listener);
}

export function useRoute(): Route {
  const hash = useSyncExternalStore(subscribe, () => location.hash);
  return useMemo(() => parseRoute(hash), [hash]);
}

/** State that is kept in the address. */
export function useParameter(name: string): [string, (value: string) => void] {
  return [useRoute().parameters[name] ?? "", (value) => replaceRoute(withParameters({ [name]: value }))];
}
