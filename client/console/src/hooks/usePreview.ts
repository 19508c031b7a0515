import { Query, usePolling } from "./useQuery";
import { sleep } from "../lib/browser";

const TYPING_PAUSE_MS = 250;

/**
 * Runs a dry run of `request` once the user has stopped typing, and repeats it, because records keep arriving and
 * ageing while a dialog is open. A failed dry run has no data. Null: the form is incomplete.
 */
export function usePreview<Request, T>(
  request: Request | null,
  dryRun: (request: Request, signal: AbortSignal) => Promise<T>,
): Query<T | undefined> {
  const preview = usePolling(request, async (signal) => {
    await sleep(TYPING_PAUSE_MS);
    return request === null ? undefined : dryRun(request, signal);
  });
  return preview.error ? { error: preview.error } : preview;
}
