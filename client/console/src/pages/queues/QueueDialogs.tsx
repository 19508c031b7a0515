import { useState } from "react";
import { deleteQueue, previewRedrive, Queue, redriveQueue, removeQueueTopic } from "../../api/queues";
import { ActionDialog } from "../../components/ActionDialog";
import { Checkbox } from "../../components/Form";
import { ErrorNotice, Loading } from "../../components/States";
import { usePreview } from "../../hooks/usePreview";
import { flotilla } from "../../lib/command";
import { plural } from "../../lib/format";
import { href, navigate } from "../../lib/route";

export function RedriveDialog({ queue: { queue, settings }, onClose }: { queue: Queue; onClose: () => void }) {
  const { data: count, error } = usePreview(queue, previewRedrive);
  const redrive = async () => `Redrove ${plural(await redriveQueue(queue), "dead letter")}`;

  return (
    <ActionDialog
      title="Redrive dead letters"
      command={flotilla("queue redrive", [queue])}
      confirmName={queue}
      ready={count !== undefined && count > 0}
      onSubmit={redrive}
      onClose={onClose}
    >
      <ErrorNotice error={error} />
      {count === undefined && !error && <Loading />}
      {count === 0 && <p>There are no dead letters to redrive.</p>}
      {count !== undefined && count > 0 && (
        <p>
          Delivers <strong>{plural(count, "dead letter")}</strong> again, to this queue only, with the attempts reset.
          The records stay in <code>{settings.deadLetterTopic}</code>.
        </p>
      )}
    </ActionDialog>
  );
}

export function RemoveTopicDialog({ queue, topic, onClose }: { queue: string; topic: string; onClose: () => void }) {
  async function remove() {
    await removeQueueTopic(queue, topic);
    return `Removed ${topic} from ${queue}`;
  }

  return (
    <ActionDialog
      title="Remove topic"
      command={flotilla("queue alter", [queue], "--remove-topics", topic)}
      confirmName={queue}
      onSubmit={remove}
      onClose={onClose}
    >
      <p>
        The queue forgets <strong>{topic}</strong> and its unfinished jobs. The records stay. A worker that asks for the
        topic adds it again, by default from its earliest record.
      </p>
    </ActionDialog>
  );
}

export function DeleteQueueDialog({ queue, onClose }: { queue: Queue; onClose: () => void }) {
  const name = queue.queue;
  const active = queue.waitingTakes > 0 || Number(queue.counts?.inFlight) > 0;
  const [force, setForce] = useState(false);

  async function remove() {
    await deleteQueue(name, force);
    navigate(href(["queues"]));
    return `Deleted queue ${name}`;
  }

  return (
    <ActionDialog
      title="Delete queue"
      command={flotilla("queue delete", [name], force && "--force")}
      confirmName={name}
      ready={force || !active}
      onSubmit={remove}
      onClose={onClose}
    >
      <p>
        Deletes <strong>{name}</strong> and the state of its jobs. Its topics and its dead letters stay. A worker
        creates the queue again, by default from the earliest record. This cannot be undone.
      </p>
      {(active || force) && (
        <Checkbox checked={force} onChange={setForce}>
          Delete although the queue has active workers
        </Checkbox>
      )}
    </ActionDialog>
  );
}
