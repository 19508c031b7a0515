import { useState } from "react";
import { Header, NewRecord, recordLine, writeRecord } from "../../api/records";
import { isCompacted, Topic } from "../../api/topics";
import { ActionDialog } from "../../components/ActionDialog";
import { Button, IconButton } from "../../components/Button";
import { numberOptions, SelectField } from "../../components/Form";
import { PayloadField } from "../../components/PayloadField";
import { Notice } from "../../components/States";
import { TextArea } from "../../components/TextArea";
import { flotilla, shellQuote } from "../../lib/command";
import { isSame, isValid, sourceOf } from "../../lib/payload";

export const RECORD_WRITTEN_EVENT = "flotilla:record-written";

const HEADER_ROWS_MAX = 5;
const BLANK: NewRecord = { key: null, value: "", headers: [] };

export function WriteRecordDialog({
  topic,
  template = BLANK,
  onClose,
}: {
  topic: Topic;
  template?: NewRecord;
  onClose: () => void;
}) {
  const { name } = topic.topic;
  const [key, setKey] = useState(template.key);
  const [value, setValue] = useState(template.value);
  const [headers, setHeaders] = useState(template.headers);
  const [chosenPartition, setPartition] = useState<string>();
  // A record with another key belongs in that key's partition.
  const keepsKey = isSame(key, template.key);
  const partition = chosenPartition ?? (keepsKey ? String(template.partition ?? "") : "");
  const record: NewRecord = { key, value, headers, partition: partition === "" ? undefined : Number(partition) };
  const lacksKey = key === null && isCompacted(topic);

  async function write() {
    const written = await writeRecord(name, record);
    dispatchEvent(new Event(RECORD_WRITTEN_EVENT));
    return `Written to partition ${written.partition} at offset ${written.offset}`;
  }

  return (
    <ActionDialog
      title="Write record"
      submitLabel="Write"
      command={`printf '%s\\n' ${shellQuote(recordLine(record))} | ${flotilla("produce", [name], "--jsonl")}`}
      ready={!lacksKey && [key, value, ...headers.map((header) => header.value)].every(isValid)}
      onSubmit={write}
      onClose={onClose}
    >
      <PayloadField label="Key" rows={1} nullLabel="None" payload={key} onChange={setKey} />
      {lacksKey && <Notice tone="neutral">This topic is compacted, so a record needs a key.</Notice>}
      <PayloadField label="Value" rows={7} nullLabel="Tombstone" payload={value} onChange={setValue} />
      <HeaderFields headers={headers} onChange={setHeaders} />
      <SelectField
        label="Partition"
        value={partition}
        options={[["", "Chosen by the key"], ...numberOptions(topic.partitionCount, "Partition")]}
        onChange={setPartition}
      />
    </ActionDialog>
  );
}

function HeaderFields({ headers, onChange }: { headers: Header[]; onChange: (headers: Header[]) => void }) {
  const replace = (index: number, header: Header) =>
    onChange(headers.map((old, position) => (position === index ? header : old)));
  return (
    <div className="field">
      <div className="field-header">
        <span>Headers</span>
        <Button variant="quiet" icon="plus" onClick={() => onChange([...headers, { key: "", value: "" }])}>
          Add header
        </Button>
      </div>
      {headers.map(({ key, value }, index) => {
        const binary = value !== null && typeof value !== "string";
        return (
          <div key={index} className="header-fields">
            <TextArea
              rows={1}
              aria-label="Header name"
              placeholder="Name"
              value={key}
              onChange={(text) => replace(index, { key: text, value })}
            />
            <TextArea
              rows={Math.min(sourceOf(value).split("\n").length, HEADER_ROWS_MAX)}
              aria-label="Header value"
              aria-invalid={!isValid(value)}
              placeholder={value === null ? "null" : "Value"}
              value={sourceOf(value)}
              onChange={(text) => replace(index, { key, value: binary ? { base64: text.trim() } : text })}
            />
            {binary && <small>base64</small>}
            <IconButton
              icon="close"
              label="Remove header"
              onClick={() => onChange(headers.filter((_, position) => position !== index))}
            />
          </div>
        );
      })}
    </div>
  );
}
