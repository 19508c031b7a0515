import { GroupPartition } from "../../api/groups";
import { getNextRecord, TopicRecord } from "../../api/records";
import { PayloadPreview } from "../../components/PayloadView";
import { Query, useQuery } from "../../hooks/useQuery";
import { recordHref } from "../../lib/route";

/** The record that the group consumes next. Null: there is none. */
export function useNextRecord({ topic, partition, offset = "0" }: GroupPartition): Query<TopicRecord | null> {
  return useQuery([topic, partition, offset], (signal) => getNextRecord(topic.name, partition, offset, signal));
}

export function NextRecord({
  topic,
  query: { data: record, error },
}: {
  topic: string;
  query: Query<TopicRecord | null>;
}) {
  if (error) return <div className="next-record muted">The record cannot be shown: {error.message}</div>;
  if (record === undefined) return <div className="next-record muted">Loading the record…</div>;
  if (record === null)
    return <div className="next-record muted">There is no record at or after the committed offset.</div>;
  return (
    <div className="next-record">
      <a href={recordHref(topic, record.partition, record.offset)}>Offset {record.offset}</a>
      {record.key !== null && <PayloadPreview payload={record.key} />}
      <PayloadPreview payload={record.value} nullText="tombstone" />
    </div>
  );
}
