import { useState } from "react";
import { isCompacted, isWritable, Topic } from "../../api/topics";
import { Meter, Status } from "../../components/Badge";
import { Button } from "../../components/Button";
import { Command } from "../../components/Command";
import { Empty, ErrorNotice, Failure, Loading, Notice } from "../../components/States";
import { useAccess } from "../../hooks/useSession";
import { flotilla } from "../../lib/command";
import { formatCount, formatPartitions, plural } from "../../lib/format";
import { partitionsOf, withoutUnavailable } from "./partitions";
import { RecordTable } from "./RecordTable";
import { Reading, useRecords } from "./useRecords";
import { Tail, TAIL_RECORDS_MAX, useTail } from "./useTail";
import { isSearch, RecordView } from "./view";

interface Props {
  topic: Topic;
  initialView: RecordView;
  live: boolean;
  unavailable: number[]; // partitions whose leader does not respond
  onReload: () => void;
}

/** Change the `key` to show another view. */
export function RecordList({ topic, initialView, live, unavailable, onReload }: Props) {
  const [view] = useState(initialView);
  const { reading, stop, resume } = useRecords(topic, view, unavailable);
  const followed = withoutUnavailable(reading.selection, topic.partitionCount, unavailable);
  const tail = useTail(topic.topic.name, view, followed, reading.start, live);
  const read = new Set(partitionsOf(reading.selection, topic.partitionCount));
  const skipped = partitionsOf(view.partition, topic.partitionCount).filter((partition) => !read.has(partition));
  const incomplete = skipped.length > 0;

  // Once the tail has dropped records, the older pages would follow a gap.
  const overflowed = tail.received > tail.records.length;
  const records = overflowed ? tail.records : [...tail.records, ...reading.records];

  if (records.length === 0 && reading.error) return <Failure error={reading.error} onRetry={resume} />;
  return (
    <>
      {incomplete && (
        <Notice tone="warning" title={`Could not read ${formatPartitions(skipped)}`}>
          This list has only the records of the other partitions.{" "}
          <button type="button" className="link" onClick={onReload}>
            Reload
          </button>
        </Notice>
      )}
      {live && <TailStatus tail={tail} />}
      {isSearch(view) && !overflowed && (
        <SearchProgress reading={reading} incomplete={incomplete} onStop={stop} onResume={resume} />
      )}
      {records.length > 0 && <RecordTable records={records} />}
      {records.length === 0 && reading.status === "reading" && <Loading />}
      {records.length === 0 && reading.status === "end" && (
        <NoRecords topic={topic} view={view} incomplete={incomplete} />
      )}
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
        {error?.message ?? (received > 0 ? plural(received, "new record") : connected && "Waiting for new records")}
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

interface SearchProgressProps {
  reading: Reading;
  incomplete: boolean;
  onStop: () => void;
  onResume: () => void;
}

function SearchProgress({ reading, incomplete, onStop, onResume }: SearchProgressProps) {
  const { status, records, scanned, remaining } = reading;
  const total = remaining === undefined ? undefined : scanned + remaining;
  return (
    <div className="card-bar">
      <strong role="status">{status === "end" && incomplete ? "Search incomplete" : SEARCH_TITLES[status]}</strong>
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

function NoRecords({ topic, view, incomplete }: { topic: Topic; view: RecordView; incomplete: boolean }) {
  const { name } = topic.topic;
  const writable = useAccess().allows("WRITE", "TOPIC", name) && isWritable(topic);
  if (incomplete) return <Empty icon="search" title="Nothing found in the other partitions" />;
  if (isSearch(view)) return <Empty icon="search" title="No record matches" />;
  if (view.from || view.until || view.offset || view.partition) {
    return (
      <Empty icon="topics" title="No records here">
        <p>Choose another start, end or partition.</p>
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
