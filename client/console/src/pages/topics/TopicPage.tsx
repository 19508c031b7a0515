import { ComponentType } from "react";
import { listGroups } from "../../api/groups";
import {
  getTopic,
  isCompacted,
  isCopy,
  isWritable,
  listPartitions,
  PartitionDetails,
  Topic,
  unavailablePartitions,
} from "../../api/topics";
import { DialogButton } from "../../components/DialogButton";
import { Card, Page, Tabs } from "../../components/Layout";
import { Empty, Loaded, Notice } from "../../components/States";
import { Query, usePolling } from "../../hooks/useQuery";
import { useParameter } from "../../hooks/useRoute";
import { useAccess } from "../../hooks/useSession";
import { capitalize, formatBytes, formatPartitions, plural, sum } from "../../lib/format";
import { href, topicHref } from "../../lib/route";
import { GroupTable } from "../groups/GroupTable";
import { RecordsTab } from "../records/RecordsTab";
import { WriteRecordDialog } from "../records/WriteRecordDialog";
import { SettingsTab } from "../settings/SettingsTab";
import { DeleteTopicDialog } from "./DeleteTopicDialog";
import { logBytes, PartitionsTab, recordCount } from "./PartitionsTab";
import { ModeNotice, originOf } from "./TopicMode";

const TABS = new Map<string, ComponentType<{ topic: Topic; partitions: Query<PartitionDetails[]> }>>([
  ["records", RecordsTab],
  ["partitions", PartitionsTab],
  ["groups", GroupsTab],
  ["settings", SettingsTab],
]);

export function TopicPage({ name }: { name: string }) {
  const topic = usePolling(name, (signal) => getTopic(name, signal));
  const partitions = usePolling(name, (signal) => listPartitions({ name }, signal));
  const [chosenTab] = useParameter("tab");
  // Whoever sees a dead-letter topic may be allowed to read it through its source topics, so the nodes decide.
  const readable = useAccess().allows("READ", "TOPIC", name) || Boolean(topic.data?.config.dead_letters_of);

  const tabs = [...TABS.keys()].filter((tab) => readable || tab !== "records");
  const current = tabs.find((tab) => tab === chosenTab) ?? (readable ? "records" : "partitions");
  const Tab = TABS.get(current) ?? PartitionsTab;

  return (
    <Page
      title={name}
      parent={{ label: "Topics", href: href(["topics"]) }}
      subtitle={topic.data && describe(topic.data, partitions.data)}
      actions={topic.data && <Actions topic={topic.data} />}
    >
      {topic.data && <ModeNotice topic={topic.data} />}
      {partitions.data && <UnavailableNotice partitions={partitions.data} />}
      <Tabs
        tabs={tabs.map((tab) => ({ label: capitalize(tab), href: topicHref(name, tab === "records" ? {} : { tab }) }))}
        current={capitalize(current)}
      />
      <Loaded query={topic}>{(data) => <Tab key={data.topic.topicId} topic={data} partitions={partitions} />}</Loaded>
    </Page>
  );
}

function describe(topic: Topic, partitions?: PartitionDetails[]): string {
  const facts = [plural(topic.partitionCount, "partition"), plural(topic.replicationFactor, "replica")];
  if (isCompacted(topic)) facts.push("compacted");
  if (partitions?.some(({ tier }) => tier)) facts.push("tiered");
  if (partitions?.every(({ leaderAnswered }) => leaderAnswered)) {
    const hasGaps = isCompacted(topic) || topic.copy !== undefined;
    const records = sum(partitions.map(recordCount));
    facts.push((hasGaps && records > 0 ? "up to " : "") + plural(records, "record"));
    facts.push(formatBytes(sum(partitions.map(logBytes))));
  }
  if (topic.copy && !isCopy(topic)) facts.push(`was a copy of ${originOf(topic.copy)}`);
  return facts.join(" · ");
}

function UnavailableNotice({ partitions }: { partitions: PartitionDetails[] }) {
  const unavailable = unavailablePartitions(partitions);
  const count = unavailable.length;
  if (count === 0) return null;
  return (
    <Notice tone="warning" title={`Leader unavailable for ${count} of ${plural(partitions.length, "partition")}`}>
      Reads and writes of {formatPartitions(unavailable)} wait or fail. The <a href={href([])}>overview</a> shows the
      cluster's health.
    </Notice>
  );
}

function Actions({ topic }: { topic: Topic }) {
  const access = useAccess();
  return (
    <>
      {access.allowsChange("DELETE", "TOPIC", topic.topic.name) && (
        <DialogButton label="Delete" icon="trash">
          {(close) => <DeleteTopicDialog topic={topic.topic} onClose={close} />}
        </DialogButton>
      )}
      {isWritable(topic) && access.allowsChange("WRITE", "TOPIC", topic.topic.name) && (
        <DialogButton label="Write record" icon="plus" variant="primary">
          {(close) => <WriteRecordDialog topic={topic} onClose={close} />}
        </DialogButton>
      )}
    </>
  );
}

function GroupsTab({ topic: { topic } }: { topic: Topic }) {
  const groups = usePolling("groups", listGroups);
  const empty = <Empty icon="groups" title="No group has committed offsets in this topic" />;
  return (
    <Card>
      <Loaded query={groups}>
        {(all) => <GroupTable groups={all.filter(({ topics }) => topics.includes(topic.name))} empty={empty} />}
      </Loaded>
    </Card>
  );
}
