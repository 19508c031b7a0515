import { Decoding, getRecord, TopicRecord } from "../../api/records";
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
import { DecodingDetails } from "./Decoding";
import { decodingOf, displayParametersOf, RecordView } from "./view";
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

interface Props {
  topic: Topic;
  id: string; // PARTITION:OFFSET
  view: RecordView;
  onClose: () => void;
}

export function RecordDrawer({ topic, id, view, onClose }: Props) {
  const { name } = topic.topic;
  const [partition = "", offset = ""] = id.split(":");
  const decoding = decodingOf(view);
  const query = useQuery([name, id, decoding], (signal) => getRecord(name, partition, offset, decoding, signal));
  const record = query.data?.stored;
  const link = new URL(recordHref(name, Number(partition), offset, displayParametersOf(view)), location.href).href;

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
        <Loaded query={query}>{(data) => <RecordDetails topic={name} view={view} {...data} />}</Loaded>
      </div>
    </Dialog>
  );
}

function RecordDetails(props: { topic: string; view: RecordView; stored: TopicRecord; shown: TopicRecord }) {
  const { topic, view, stored, shown: record } = props;
  const { partition, offset, key, keyDecoding, value, valueDecoding, headers } = record;
  const jsonOf = (payload: Payload, { decoded }: Decoding) => (decoded ? sourceOf(payload) : undefined);
  const integerHeaders = decodingOf(view).integer_headers;
  const options = [
    Boolean(keyDecoding.schema ?? valueDecoding.schema) && "--decode",
    view.integerKey && "--integer-key",
    integerHeaders ? ["--integer-headers", integerHeaders] : [],
  ];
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
      <PayloadView title="Key" payload={stored.key} decoded={jsonOf(key, keyDecoding)} fileName={`${fileName}.key`}>
        <DecodingDetails decoding={keyDecoding} />
      </PayloadView>
      <PayloadView
        title="Value"
        payload={stored.value}
        decoded={jsonOf(value, valueDecoding)}
        fileName={`${fileName}.value`}
        nullText="tombstone"
      >
        <DecodingDetails decoding={valueDecoding} />
      </PayloadView>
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
      <Command text={flotilla("consume", [topic], "-p", partition, "--from", offset, "-n", 1, "--json", options)} />
    </>
  );
}
