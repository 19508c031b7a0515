import { useState } from "react";
import { deleteKey, KeyValue, putKey } from "../../api/coordination";
import { ActionDialog } from "../../components/ActionDialog";
import { TextField } from "../../components/Form";
import { PayloadField } from "../../components/PayloadField";
import { Notice } from "../../components/States";
import { flotilla, hasControlCharacter, shellQuote } from "../../lib/command";
import { fromBase64, isValid, Payload, sourceOf, toBase64 } from "../../lib/payload";

interface Props {
  initialEntry: KeyValue; // its revision stays the condition, also if the list is refreshed
  onClose: () => void;
}

/** An entry with revision 0 is a new key. */
export function PutKeyDialog({ initialEntry, onClose }: Props) {
  const [entry] = useState(initialEntry);
  const isNew = entry.revision === "0";
  const [key, setKey] = useState(entry.key);
  const [value, setValue] = useState(fromBase64(entry.value));

  const condition = isNew ? "--if-absent" : ["--if-revision", entry.revision];
  const command = `${printCommand(value)} | ${flotilla("kv put", [key], condition)}`;

  async function save() {
    await putKey(key, toBase64(value), entry.revision);
    return `Saved ${key}`;
  }

  return (
    <ActionDialog
      title={isNew ? "Create key" : "Edit key"}
      submitLabel="Save"
      command={command}
      confirmName={isNew ? undefined : key}
      ready={isValid(value)}
      onSubmit={save}
      onClose={onClose}
    >
      <TextField label="Key" readOnly={!isNew} value={key} onChange={setKey} />
      <PayloadField label="Value" rows={6} payload={value} onChange={setValue} />
      {entry.owner && (
        <Notice tone="warning">This key belongs to a session of {entry.owner}. Saving makes it persistent.</Notice>
      )}
    </ActionDialog>
  );
}

/** A shell word cannot hold every byte, so anything but plain text goes through base64. */
function printCommand(value: Payload): string {
  if (typeof value === "string" && !hasControlCharacter(value)) return `printf %s ${shellQuote(value)}`;
  return `printf %s ${shellQuote(typeof value === "string" ? toBase64(value) : sourceOf(value))} | base64 -d`;
}

export function DeleteKeyDialog({ initialEntry, onClose }: Props) {
  const [entry] = useState(initialEntry);
  async function remove() {
    await deleteKey(entry);
    return `Deleted ${entry.key}`;
  }

  return (
    <ActionDialog
      title="Delete key"
      command={flotilla("kv delete", [entry.key], "--if-revision", entry.revision)}
      confirmName={entry.key}
      onSubmit={remove}
      onClose={onClose}
    >
      <p>This cannot be undone.</p>
    </ActionDialog>
  );
}
