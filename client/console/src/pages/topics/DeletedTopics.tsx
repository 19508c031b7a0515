import { listDeletedTopics, Topic, undeleteTopic } from "../../api/topics";
import { ActionDialog } from "../../components/ActionDialog";
import { DialogButton } from "../../components/DialogButton";
import { Card } from "../../components/Layout";
import { Empty, Loaded } from "../../components/States";
import { Column, Table } from "../../components/Table";
import { usePolling } from "../../hooks/useQuery";
import { useAccess } from "../../hooks/useSession";
import { flotilla } from "../../lib/command";
import { formatAgo, formatDuration } from "../../lib/format";

const COLUMNS: Column<Topic>[] = [
  { title: "Name", kind: "name", cell: ({ topic }) => topic.name },
  { title: "Deleted", secondary: true, cell: (topic) => formatAgo(topic.deleteTimeMs) },
  { title: "Purged in", cell: (topic) => formatDuration(Number(topic.purgeTimeMs) - Date.now()) },
  { title: "Actions", kind: "actions", cell: (topic) => <Restore topic={topic} /> },
];

export function DeletedTopics() {
  const topics = usePolling("deleted", listDeletedTopics);
  const empty = (
    <Empty icon="trash" title="No deleted topics">
      <p>A deleted topic can be restored here until its grace period ends.</p>
    </Empty>
  );
  return (
    <Card>
      <Loaded query={topics}>
        {(rows) => <Table rows={rows} columns={COLUMNS} rowKey={({ topic }) => topic.topicId ?? ""} empty={empty} />}
      </Loaded>
    </Card>
  );
}

function Restore({ topic: { topic } }: { topic: Topic }) {
  if (!useAccess().allowsChange("CREATE", "TOPIC", topic.name)) return null;

  async function restore() {
    await undeleteTopic(topic);
    return `Restored topic ${topic.name}`;
  }

  return (
    <DialogButton label="Restore" variant="quiet">
      {(close) => (
        <ActionDialog
          title="Restore topic"
          command={flotilla("topic undelete", [topic.name])}
          onSubmit={restore}
          onClose={close}
        >
          <p>
            Restores <strong>{topic.name}</strong> with its records, settings and committed offsets.
          </p>
        </ActionDialog>
      )}
    </DialogButton>
  );
}
