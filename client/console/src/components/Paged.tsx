import { ReactNode, useState } from "react";
import { Page } from "../api/rpc";
import { useQuery } from "../hooks/useQuery";
import { IconButton } from "./Button";
import { Loaded } from "./States";

interface PagedProps<T> {
  load: (pageToken: string, signal: AbortSignal) => Promise<Page<T>>;
  children: (items: T[]) => ReactNode;
}

/** One page at a time of a list that is too long to load whole. Change the `key` when `load` changes. */
export function Paged<T>({ load, children }: PagedProps<T>) {
  const [tokens, setTokens] = useState<string[]>([]);
  const token = tokens[tokens.length - 1] ?? "";
  const page = useQuery(token, (signal) => load(token, signal));
  const next = page.data?.nextPageToken ?? "";

  return (
    <>
      <Loaded query={page}>{({ items }) => children(items)}</Loaded>
      {(tokens.length > 0 || next) && (
        <footer className="card-footer">
          <span>Page {tokens.length + 1}</span>
          <span className="row">
            <IconButton
              icon="left"
              label="Previous page"
              disabled={tokens.length === 0}
              onClick={() => setTokens(tokens.slice(0, -1))}
            />
            <IconButton icon="right" label="Next page" disabled={!next} onClick={() => setTokens([...tokens, next])} />
          </span>
        </footer>
      )}
    </>
  );
}
