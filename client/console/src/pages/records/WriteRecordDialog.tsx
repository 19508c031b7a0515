import { useState } from "react";
import { Encoding, Header, NewRecord, recordLine, writeRecord } from "../../api/records";
import { listSubjects } from "../../api/schemas";
import { isCompacted, Topic } from "../../api/topics";
import { ActionDialog } from "../../components/ActionDialog";
import { Button, IconButton } from "../../components/Button";
import { numberOptions, SelectField } from "../../components/Form";
import { PayloadField } from "../../components/PayloadField";
import { Notice } from "../../components/States";
import { TextArea } from "../../components/TextArea";
import { useQuery } from "../../hooks/useQuery";
import { flotilla, shellQuote } from "../../lib/command";
import { tryParseJson } from "../../lib/json";
import { isSame, isValid, Payload, sourceOf } from "../../lib/payload";
import { EncodingFields } from "./EncodingFields";

export const RECORD_WRITTEN_EVENT = "flotilla:record-written";

const HEADER_ROWS_MAX = 5;
const BLANK: NewRecord = { key: null, value: "", headers: [] };
const NO_ENCODING: Encoding = { subject: "", key_subject: "", schema_version: "", message: "" };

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
  const { encoding, known, subjects, onChange } = useEncoding(name, template === BLANK);
  // Encoding puts the schema id in front of the bytes. An old id in a header would override it.
  const obsolete = [encoding.subject && "__value_schema_id", encoding.key_subject && "__key_schema_id"].filter(Boolean);
  const record: NewRecord = {
    key,
    value,
    headers: headers.filter((header) => !obsolete.includes(header.key)),
    partition: partition === "" ? undefined : Number(partition),
  };
  const lacksKey = key === null && isCompacted(topic);
  const [keyFits, valueFits] = [canEncode(key, encoding.key_subject), canEncode(value, encoding.subject)];
  const options = Object.entries(encoding).map(
    ([option, text]) => text !== "" && [`--${option.replace("_", "-")}`, text],
  );

  async function write() {
    const written = await writeRecord(name, record, encoding);
    dispatchEvent(new Event(RECORD_WRITTEN_EVENT));
    return `Written to partition ${written.partition} at offset ${written.offset}`;
  }

  return (
    <ActionDialog
      title="Write record"
      submitLabel="Write"
      command={`printf '%s\\n' ${shellQuote(recordLine(record, encoding))} | ${flotilla("produce", [name], "--jsonl", options)}`}
      ready={
        known &&
        keyFits &&
        valueFits &&
        !lacksKey &&
        [key, value, ...headers.map((header) => header.value)].every(isValid)
      }
      onSubmit={write}
      onClose={onClose}
    >
      <PayloadField label="Key" rows={1} nullLabel="None" payload={key} onChange={setKey} />
      {lacksKey && <Notice tone="neutral">This topic is compacted, so a record needs a key.</Notice>}
      {!keyFits && <Notice tone="neutral">To be encoded by its subject, the key must be JSON.</Notice>}
      <PayloadField label="Value" rows={7} nullLabel="Tombstone" payload={value} onChange={setValue} />
      {!valueFits && <Notice tone="neutral">To be encoded by its subject, the value must be JSON.</Notice>}
      <EncodingFields encoding={encoding} subjects={subjects} onChange={onChange} />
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

/** A new record defaults to the topic's subjects. A copy has the stored bytes, which must not be encoded again. */
function useEncoding(topic: string, isNew: boolean) {
  const subjects = useQuery(topic, (signal) => listSubjects(`${topic}-`, signal));
  const [chosen, setChosen] = useState<Partial<Encoding>>({});
  const existing = (subject: string) => (isNew && subjects.data?.includes(subject) ? subject : "");
  const all = { ...NO_ENCODING, subject: existing(`${topic}-value`), key_subject: existing(`${topic}-key`), ...chosen };
  return {
    encoding: all.subject ? all : { ...NO_ENCODING, key_subject: all.key_subject },
    known: !isNew || subjects.data !== undefined || subjects.error !== undefined,
    subjects,
    onChange: (change: Partial<Encoding>) => setChosen({ ...chosen, ...change }),
  };
}

function canEncode(payload: Payload, subject: string): boolean {
  return subject === "" || payload === null || (typeof payload === "string" && tryParseJson(payload) !== null);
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
