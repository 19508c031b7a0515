import { TopicRecord } from "../../api/records";
import { Badge } from "../../components/Badge";
import { PayloadPreview } from "../../components/PayloadView";
import { Column, Table } from "../../components/Table";
import { formatBytes, formatTime } from "../../lib/format";
import { withParameters } from "../../lib/route";
import { DecodingBadge } from "./Decoding";

const LARGE_VALUE_BYTES = 10 * 1024;

const idOf = ({ partition, offset }: TopicRecord) => `${partition}:${offset}`;
const hrefOf = (record: TopicRecord) => withParameters({ record: idOf(record) });

const COLUMNS: Column<TopicRecord>[] = [
  { title: "Timestamp", cell: (record) => <span className="muted">{formatTime(record.timestampMs)}</span> },
  { title: "Partition", kind: "number", cell: (record) => record.partition },
  { title: "Offset", kind: "number", cell: (record) => <a href={hrefOf(record)}>{record.offset}</a> },
  { title: "Key", cell: (record) => <PayloadPreview payload={record.key} /> },
  {
    title: "Value",
    kind: "name",
    cell: ({ value, valueDecoding, valueSize = 0 }) => (
      <>
        {valueSize >= LARGE_VALUE_BYTES && <Badge>{formatBytes(valueSize)}</Badge>}{" "}
        <DecodingBadge decoding={valueDecoding} /> <PayloadPreview payload={value} nullText="tombstone" />
      </>
    ),
  },
];

export function RecordTable({ records }: { records: TopicRecord[] }) {
  return (
    <div className="records">
      <Table rows={records} columns={COLUMNS} rowKey={idOf} rowHref={hrefOf} pageSize={records.length} />
    </div>
  );
}
