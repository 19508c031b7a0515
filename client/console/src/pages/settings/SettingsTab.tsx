import { ConfigEntry, getConfig } from "../../api/config";
import { Topic } from "../../api/topics";
import { Badge } from "../../components/Badge";
import { Message } from "../../components/Command";
import { DialogButton } from "../../components/DialogButton";
import { Card } from "../../components/Layout";
import { Loaded } from "../../components/States";
import { usePolling } from "../../hooks/useQuery";
import { useAccess } from "../../hooks/useSession";
import { formatEnum } from "../../lib/format";
import { EditSettingDialog } from "./EditSettingDialog";
import { readableValue } from "./values";

export function SettingsTab({ topic: { topic } }: { topic: Topic }) {
  const config = usePolling(topic, (signal) => getConfig(topic, signal));
  const editable = useAccess().allowsChange("ALTER", "TOPIC", topic.name);

  return (
    <Card>
      <Loaded query={config}>
        {(data) => (
          <ul className="settings">
            {data.entries.map((entry) => (
              <li key={entry.name}>
                <Setting entry={entry} />
                {editable && (
                  <DialogButton label={`Edit ${entry.name}`} icon="edit" variant="icon">
                    {(close) => <EditSettingDialog topic={topic} config={data} entry={entry} onClose={close} />}
                  </DialogButton>
                )}
              </li>
            ))}
          </ul>
        )}
      </Loaded>
    </Card>
  );
}

function Setting({ entry }: { entry: ConfigEntry }) {
  return (
    <>
      <div className="setting-name">
        <strong className="mono">{entry.name}</strong>
        <p>
          <Message text={entry.documentation} />
        </p>
      </div>
      <div className="setting-value">
        <span className="mono">{entry.value}</span>
        <small>{entry.withoutEffect ? "Has no effect" : readableValue(entry.name, entry.value)}</small>
      </div>
      <Badge tone={entry.source === "CONFIG_SOURCE_TOPIC" ? "accent" : "neutral"} title="Source of the value">
        {formatEnum(entry.source, "CONFIG_SOURCE_")}
      </Badge>
    </>
  );
}
