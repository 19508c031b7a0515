import { useState } from "react";
import { applyConfigChange, Config, ConfigChange, ConfigEntry } from "../../api/config";
import { TopicRef } from "../../api/rpc";
import { ActionDialog } from "../../components/ActionDialog";
import { Message } from "../../components/Command";
import { Checkbox, TextField } from "../../components/Form";
import { ErrorNotice, Notice } from "../../components/States";
import { usePreview } from "../../hooks/usePreview";
import { flotilla } from "../../lib/command";
import { capitalize } from "../../lib/format";
import { Impact, previewImpact } from "./impact";
import { readableRange, readableValue } from "./values";

interface Props {
  topic: TopicRef;
  config: Config;
  entry: ConfigEntry;
  onClose: () => void;
}

export function EditSettingDialog({ topic, config, entry, onClose }: Props) {
  const [value, setValue] = useState(entry.value);
  const [inherit, setInherit] = useState(false);
  const { name } = entry;
  const change: ConfigChange = { topic, name, value: inherit ? null : value, expectedVersion: config.version };
  const changed = inherit || value !== entry.value;
  const impact = usePreview(changed ? change : null, (request, signal) => previewImpact(request, config, signal));
  const allowed = entry.range && `Allowed: ${readableRange(entry.range)}`;

  async function apply() {
    await applyConfigChange(change);
    return `Changed ${name}`;
  }

  return (
    <ActionDialog
      title={`Change ${name}`}
      submitLabel="Apply"
      command={flotilla("topic alter", [topic.name], inherit ? ["--unset", name] : ["--set", `${name}=${value}`])}
      confirmName={impact.data?.deletions.length ? topic.name : undefined}
      ready={impact.data !== undefined}
      onSubmit={apply}
      onClose={onClose}
    >
      <p>
        <Message text={entry.documentation} />
      </p>
      <TextField
        label="Value"
        disabled={inherit}
        help={[readableValue(name, value), allowed].filter(Boolean).join(" · ")}
        value={value}
        onChange={(text) => setValue(text.trim())}
      />
      {entry.source === "CONFIG_SOURCE_TOPIC" && (
        <Checkbox checked={inherit} onChange={setInherit}>
          Use the default instead
        </Checkbox>
      )}
      <ErrorNotice error={impact.error} />
      {impact.data && <ImpactNotices impact={impact.data} />}
      {changed && !impact.data && !impact.error && <Notice tone="neutral">Checking what this change deletes…</Notice>}
    </ActionDialog>
  );
}

function ImpactNotices({ impact: { deletions, consequences } }: { impact: Impact }) {
  return (
    <>
      {deletions.length === 0 && <Notice tone="good">This change deletes no records now.</Notice>}
      {[...deletions, ...consequences].map((sentence) => (
        <Notice key={sentence} tone={deletions.includes(sentence) ? "warning" : "neutral"}>
          <Message text={capitalize(sentence)} />
        </Notice>
      ))}
    </>
  );
}
