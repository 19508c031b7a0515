import { getRecord, TopicRecord } from "../../api/records";
import { isWritable, Topic } from "../../api/topics";
import { CopyButton } from "../../components/Button";
import { Command } from "../../components/Command";
import { Dialog } from "../../components/Dialog";
import { DialogButton } from "../../components/DialogButton";
import { Stat, Stats } from "../../components/Layout";
import { PayloadText, PayloadView } from "../../components/PayloadView";
import { Loaded } from "../../components/States";
import { Column, Table } from "../../components/Table";
import { useQuery } from "../../hooks/useQuery";
import { useAccess } from "../../hooks/useSession";
import { flotilla } from "../../lib/command";
import { formatTime } from "../../lib/format";
import { Payload, sourceOf } from "../../lib/payload";
import { recordHref } from "../../lib/route";
import { WriteRecordDialog } from "./WriteRecordDialog";

const HEADER_COLUMNS: Column<{ key: string; value: Payload; index: number }>[] = [
  { title: "Name", cell: ({ key }) => <PayloadText payload={key} /> },
  { title: "Value", kind: "name", cell: ({ value }) => <PayloadText payload={value} /> },
  {
    title: "Actions",
    kind: "actions",
    cell: ({ value }) => <CopyButton text={sourceOf(value)} label="Copy header value" />,
  },
];

/** `id` is "PARTITION:OFFSET". */
export function RecordDrawer({ topic, id, onClose }: { topic: Topic; id: string; onClose: () => void }) {
  const { name } = topic.topic;
  const [partition = "", offset = ""] = id.split(":");
  const query = useQuery([name, id], (signal) => getRecord(name, partition, offset, signal));
  const record = query.data;
  const link = new URL(recordHref(name, Number(partition), offset), location.href).href;

  const actions = (
    <>
      {useAccess().allowsChange("WRITE", "TOPIC", name) && isWritable(topic) && record && (
        <DialogButton label="Write again" icon="copy">
          {(close) => <WriteRecordDialog topic={topic} template={record} onClose={close} />}
        </DialogButton>
      )}
      <CopyButton text={link} label="Copy link" icon="link" />
    </>
  );

  return (
    <Dialog title="Record" variant="drawer" actions={actions} onClose={onClose}>
      <div className="dialog-body">
        <Loaded query={query}>{(data) => <RecordDetails topic={name} record={data} />}</Loaded>
      </div>
    </Dialog>
  );
}

function RecordDetails({ topic, record }: { topic: string; record: TopicRecord }) {
  const { partition, offset, key, value, headers } = record;
  const fileName = `${topic}-${partition}-${offset}`;
  return (
    <>
      <Stats>
        <Stat label="Partition" value={partition} />
        <Stat label="Offset" value={offset} />
        <Stat
          label="Timestamp"
          value={<span title={`${record.timestampMs} ms since the epoch`}>{formatTime(record.timestampMs)}</span>}
        />
      </Stats>
      <PayloadView title="Key" payload={key} fileName={`${fileName}.key`} />
      <PayloadView title="Value" payload={value} fileName={`${fileName}.value`} nullText="tombstone" />
      {headers.length > 0 && (
        <section className="payload" aria-label="Headers">
          <header>
            <h3>Headers</h3>
          </header>
          <div className="card headers">
            <Table
              rows={headers.map((header, index) => ({ ...header, index }))}
              columns={HEADER_COLUMNS}
              rowKey={({ index }) => index}
            />
          </div>
        </section>
      )}
      <Command text={flotilla("consume", [topic], "-p", partition, "--from", offset, "-n", 1, "--json")} />
    </>
  );
}
