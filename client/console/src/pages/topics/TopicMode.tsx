import { CopyInfo, isCopy, isWritable, Topic } from "../../api/topics";
import { Badge } from "../../components/Badge";
import { Notice } from "../../components/States";
import { flotilla } from "../../lib/command";
import { plural } from "../../lib/format";

export function ModeBadge({ topic }: { topic: Topic }) {
  if (isWritable(topic)) return null;
  return isCopy(topic) ? <Badge tone="accent">Copy</Badge> : <Badge tone="warning">Read-only</Badge>;
}

/** Says why a topic refuses writes. */
export function ModeNotice({ topic }: { topic: Topic }) {
  if (isWritable(topic)) return null;
  if (isCopy(topic) && topic.copy) return <CopyNotice copy={topic.copy} />;
  return (
    <Notice tone="warning" title="This topic is read-only">
      It refuses writes. Unless another site has taken over, make it writable with{" "}
      <code>{flotilla("topic set-mode", [topic.topic.name, "writable"])}</code>.
    </Notice>
  );
}

function CopyNotice({ copy }: { copy: CopyInfo }) {
  const holes = copy.holes.filter(({ accepted }) => !accepted).length;
  return (
    <Notice tone={holes > 0 ? "warning" : "accent"} title={`This topic is a copy of ${originOf(copy)}`}>
      {copy.origin.kind === "COPY_ORIGIN_KIND_BACKUP" ? (
        "It refuses writes until the restore has finished."
      ) : (
        <>
          It refuses writes until it is promoted, and its partitions and settings follow the origin.{" "}
          <code>flotilla mirror status</code> shows its lag.
        </>
      )}
      {holes > 0 && ` It lacks data of the origin: ${plural(holes, "hole")}.`}
    </Notice>
  );
}

export function originOf({ origin: { kind, clusterId, topicName, backupId } }: CopyInfo): string {
  const origin = `${topicName} in ${kind === "COPY_ORIGIN_KIND_KAFKA" ? "Kafka cluster" : "cluster"} ${clusterId}`;
  return kind === "COPY_ORIGIN_KIND_BACKUP" ? `${origin}, from backup ${backupId}` : origin;
}
