import { useState } from "react";
import { TopicRef } from "../../api/rpc";
import { deleteTopic } from "../../api/topics";
import { ActionDialog } from "../../components/ActionDialog";
import { Checkbox } from "../../components/Form";
import { flotilla } from "../../lib/command";
import { href, navigate } from "../../lib/route";

export function DeleteTopicDialog({ topic, onClose }: { topic: TopicRef; onClose: () => void }) {
  const [now, setNow] = useState(false);

  async function remove() {
    await deleteTopic(topic, now);
    navigate(href(["topics"]));
    return `Deleted topic ${topic.name}`;
  }

  return (
    <ActionDialog
      title="Delete topic"
      command={flotilla("topic delete", [topic.name], now && "--now")}
      confirmName={topic.name}
      onSubmit={remove}
      onClose={onClose}
    >
      <p>
        Producers and consumers of <strong>{topic.name}</strong> fail at once.{" "}
        {now ? "Its records cannot be restored." : "It can be restored until its grace period ends."}
      </p>
      <Checkbox checked={now} onChange={setNow}>
        Delete permanently, without a grace period
      </Checkbox>
    </ActionDialog>
  );
}
