import { useState } from "react";
import { isCompacted, isWritable, Topic } from "../../api/topics";
import { Meter, Status } from "../../components/Badge";
import { Button } from "../../components/Button";
import { Command } from "../../components/Command";
import { Empty, ErrorNotice, Failure, Loading } from "../../components/States";
import { useAccess } from "../../hooks/useSession";
import { flotilla } from "../../lib/command";
import { formatCount, plural } from "../../lib/format";
import { RecordTable } from "./RecordTable";
import { Reading, useRecords } from "./useRecords";
import { Tail, TAIL_RECORDS_MAX, useTail } from "./useTail";
import { RecordView } from "./view";

/** Change the `key` to show another view. */
export function RecordList({ topic, initialView, live }: { topic: Topic; initialView: RecordView; live: boolean }) {
  const [view] = useState(initialView);
  const { reading, stop, resume } = useRecords(topic.topic.name, view);
  const tail = useTail(topic.topic.name, view, reading.start, live);

  // Once the tail has dropped records, the older pages would follow a gap.
  const overflowed = tail.received > tail.records.length;
  const records = overflowed ? tail.records : [...tail.records, ...reading.records];

  if (records.length === 0 && reading.error) return <Failure error={reading.error} onRetry={resume} />;
  return (
    <>
      {live && <TailStatus tail={tail} />}
      {view.search !== "" && !overflowed && <SearchProgress reading={reading} onStop={stop} onResume={resume} />}
      {records.length > 0 && <RecordTable records={records} />}
      {records.length === 0 && reading.status === "reading" && <Loading />}
      {records.length === 0 && reading.status === "end" && <NoRecords topic={topic} view={view} />}
      <ErrorNotice error={reading.error} />
      {records.length > 0 && (
        <footer className="card-footer">
          {overflowed ? `The latest ${TAIL_RECORDS_MAX} records` : plural(records.length, "record")}
          {!overflowed && reading.status !== "end" && (
            <Button disabled={reading.status === "reading"} aria-busy={reading.status === "reading"} onClick={resume}>
              Load {view.order === "newest" ? "older" : "newer"}
            </Button>
          )}
        </footer>
      )}
    </>
  );
}

function TailStatus({ tail: { connected, error, received } }: { tail: Tail }) {
  if (error && !error.transient) return <ErrorNotice error={error} />;
  return (
    <div className="card-bar">
      {connected ? (
        <Status tone="good">Live</Status>
      ) : (
        <Status tone="warning">{error ? "Reconnecting…" : "Connecting…"}</Status>
      )}
      <span className="muted">
        {error?.message ?? (received > 0 ? plural(received, "new record") : "Waiting for new records")}
      </span>
    </div>
  );
}

const SEARCH_TITLES: Record<Reading["status"], string> = {
  reading: "Searching…",
  stopped: "Search stopped",
  more: "Search paused",
  end: "Search complete",
  failed: "Search failed",
};

function SearchProgress({ reading, onStop, onResume }: { reading: Reading; onStop: () => void; onResume: () => void }) {
  const { status, records, scanned, remaining } = reading;
  const total = remaining === undefined ? undefined : scanned + remaining;
  return (
    <div className="card-bar">
      <strong role="status">{SEARCH_TITLES[status]}</strong>
      <span className="muted">
        {formatCount(records.length)} found
        {total !== undefined && ` · ${formatCount(scanned)} of ${plural(total, "record")} scanned`}
      </span>
      {status !== "end" && (
        <>
          <Meter fraction={total ? scanned / total : 0} label="Search progress" />
          <Button onClick={status === "reading" ? onStop : onResume}>
            {status === "reading" ? "Stop" : "Continue"}
          </Button>
        </>
      )}
    </div>
  );
}

function NoRecords({ topic, view }: { topic: Topic; view: RecordView }) {
  const { name } = topic.topic;
  const writable = useAccess().allows("WRITE", "TOPIC", name) && isWritable(topic);
  if (view.search !== "") return <Empty icon="search" title="No record matches" />;
  if (view.from || view.offset || view.partition) {
    return (
      <Empty icon="topics" title="No records here">
        <p>Choose another start or partition.</p>
      </Empty>
    );
  }
  const example = isCompacted(topic)
    ? `echo key:hello | ${flotilla("produce", [name], "--key-delimiter", ":")}`
    : `echo hello | ${flotilla("produce", [name])}`;
  return (
    <Empty icon="topics" title="This topic has no records">
      {writable && <Command text={example} />}
    </Empty>
  );
}
