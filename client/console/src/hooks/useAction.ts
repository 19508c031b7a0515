import { useEffect, useState } from "react";
import { ApiError, toApiError } from "../api/errors";
import { subscribeToToken } from "../api/token";

export interface ActionState {
  run: (action: () => Promise<void>) => void;
  busy: boolean;
  error?: ApiError;
}

/** Tracks a request that the user started. */
export function useAction(): ActionState {
  const [busy, setBusy] = useState(false);
  const [error, setError] = useState<ApiError>();

  // A new login makes the error of an expired one obsolete.
  useEffect(() => subscribeToToken(() => setError((old) => (old?.code === "unauthenticated" ? undefined : old))), []);

  function run(action: () => Promise<void>) {
    setBusy(true);
    setError(undefined);
    action()
      .catch((thrown) => setError(toApiError(thrown)))
      .finally(() => setBusy(false));
  }

  return { run, busy, error };
}
