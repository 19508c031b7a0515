import { Query, useQuery } from "./useQuery";
import { sleep } from "../lib/browser";

const TYPING_PAUSE_MS = 250;

/** Runs a dry run of `request` once the user has stopped typing. Null: the form is incomplete. */
export function usePreview<Request, T>(
  request: Request | null,
  dryRun: (request: Request, signal: AbortSignal) => Promise<T>,
): Query<T | undefined> {
  return useQuery(request, async (signal) => {
    await sleep(TYPING_PAUSE_MS);
    return request === null ? undefined : dryRun(request, signal);
  });
}
