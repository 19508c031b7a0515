// The empty, loading and error states.
import { ReactNode } from "react";
import { ApiError } from "../api/errors";
import { Query, refreshQueries } from "../hooks/useQuery";
import { capitalize } from "../lib/format";
import { Tone } from "./Badge";
import { Button } from "./Button";
import { Icon, IconName } from "./Icon";
import { UserText } from "./UserText";

const NOTICE_ICONS: Record<Tone, IconName> = {
  neutral: "info",
  accent: "info",
  good: "ok",
  warning: "alert",
  bad: "error",
};

export function Empty({ icon, title, children }: { icon: IconName; title: string; children?: ReactNode }) {
  return (
    <div className="state">
      <span className="state-icon">
        <Icon name={icon} />
      </span>
      <h3>{title}</h3>
      {children}
    </div>
  );
}

export function Loading() {
  return (
    <div className="skeleton" role="status" aria-label="Loading">
      <span />
      <span />
      <span />
    </div>
  );
}

export function Failure({ error, onRetry = refreshQueries }: { error: ApiError; onRetry?: () => void }) {
  if (error.code === "permission_denied" && error.reason === "PERMISSION_DENIED") {
    return (
      <Empty icon="lock" title="Permission denied">
        <p>
          <UserText text={capitalize(error.message)} />
        </p>
      </Empty>
    );
  }
  // The gateway's hint for a timeout warns of duplicates, which a read cannot cause.
  const hint = error.code === "deadline_exceeded" ? "The overview shows the cluster's health." : error.hint;
  return (
    <div role="alert" className="failure">
      <Empty icon="error" title={error.code === "not_found" ? "Not found" : "The request failed"}>
        <p>
          <UserText text={capitalize(error.message)} />
        </p>
        {hint && <p>{hint}</p>}
        {error.code !== "invalid_argument" && (
          <Button icon="refresh" onClick={onRetry}>
            Try again
          </Button>
        )}
      </Empty>
    </div>
  );
}

export function Notice({ tone, title, children }: { tone: Tone; title?: string; children?: ReactNode }) {
  return (
    <div className={`notice tone-${tone}`} role={tone === "bad" ? "alert" : undefined}>
      <Icon name={NOTICE_ICONS[tone]} />
      <div>
        {title && (
          <strong>
            <UserText text={title} />
          </strong>
        )}
        {children}
      </div>
    </div>
  );
}

export function ErrorNotice({ error, children }: { error?: ApiError; children?: ReactNode }) {
  if (!error) return null;
  return (
    <Notice tone="bad" title={capitalize(error.message)}>
      {error.hint}
      {children}
    </Notice>
  );
}

/** Renders the data of a query, or the reason why there is none. */
export function Loaded<T>({ query, children }: { query: Query<T>; children: (data: T) => ReactNode }) {
  if (query.data === undefined) return query.error ? <Failure error={query.error} /> : <Loading />;
  return (
    <>
      {query.error && (
        <Notice tone="warning" title="This data is out of date">
          {capitalize(query.error.message)}
        </Notice>
      )}
      {children(query.data)}
    </>
  );
}
