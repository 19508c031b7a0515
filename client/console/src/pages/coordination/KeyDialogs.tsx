import { useState } from "react";
import { deleteKey, KeyValue, putKey } from "../../api/coordination";
import { ActionDialog } from "../../components/ActionDialog";
import { TextField } from "../../components/Form";
import { PayloadField } from "../../components/PayloadField";
import { Notice } from "../../components/States";
import { flotilla, shellQuote } from "../../lib/command";
import { fromBase64, isValid, sourceOf, toBase64 } from "../../lib/payload";

/** An entry with revision 0 is a new key. */
export function PutKeyDialog({ entry, onClose }: { entry: KeyValue; onClose: () => void }) {
  const isNew = entry.revision === "0";
  const [key, setKey] = useState(entry.key);
  const [value, setValue] = useState(fromBase64(entry.value));

  const input = `printf %s ${shellQuote(sourceOf(value))}${typeof value === "string" ? "" : " | base64 -d"}`;
  const command = `${input} | ${flotilla("kv", "put", key, isNew ? "--if-absent" : ["--if-revision", entry.revision])}`;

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

export function DeleteKeyDialog({ entry, onClose }: { entry: KeyValue; onClose: () => void }) {
  async function remove() {
    await deleteKey(entry);
    return `Deleted ${entry.key}`;
  }

  return (
    <ActionDialog
      title="Delete key"
      command={flotilla("kv", "delete", entry.key, "--if-revision", entry.revision)}
      confirmName={entry.key}
      onSubmit={remove}
      onClose={onClose}
    >
      <p>This cannot be undone.</p>
    </ActionDialog>
  );
}
