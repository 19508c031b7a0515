import { isCompacted } from "../../api/topics";
import { Badge } from "../../components/Badge";
import { DialogButton } from "../../components/DialogButton";
import { matchesFilter, SearchInput } from "../../components/Form";
import { Card, Page, Tabs } from "../../components/Layout";
import { Empty, Loaded } from "../../components/States";
import { Column, Table } from "../../components/Table";
import { useParameter } from "../../hooks/useRoute";
import { useAccess, useTraffic } from "../../hooks/useSession";
import { ANY } from "../../lib/access";
import { formatBytes, formatCompact, formatCount, perSecond, plural, toNumber } from "../../lib/format";
import { href, topicHref } from "../../lib/route";
import { TopicWithRates } from "../../lib/traffic";
import { CreateTopicDialog } from "./CreateTopicDialog";
import { DeletedTopics } from "./DeletedTopics";
import { ModeBadge } from "./TopicMode";

const TABS = [
  { label: "Active", href: href(["topics"]) },
  { label: "Recently deleted", href: href(["topics"], { tab: "deleted" }) },
];

const COLUMNS: Column<TopicWithRates>[] = [
  { title: "Name", kind: "name", sortBy: ({ topic }) => topic.name, cell: (topic) => <TopicName topic={topic} /> },
  {
    title: "Partitions",
    kind: "number",
    secondary: true,
    sortBy: (topic) => topic.partitionCount,
    cell: (topic) => formatCount(topic.partitionCount),
  },
  {
    title: "Replicas",
    kind: "number",
    secondary: true,
    sortBy: (topic) => topic.replicationFactor,
    cell: (topic) => topic.replicationFactor,
  },
  {
    title: "Records",
    kind: "number",
    secondary: true,
    sortBy: recordsOf,
    cell: (topic) => formatCount(recordsOf(topic)),
  },
  { title: "Size", kind: "number", sortBy: sizeOf, cell: (topic) => formatBytes(sizeOf(topic)) },
  {
    title: "Records in",
    kind: "number",
    sortBy: ({ rates }) => rates?.recordsIn,
    cell: ({ rates }) => perSecond(formatCompact(rates?.recordsIn)),
  },
  {
    title: "Bytes in",
    kind: "number",
    secondary: true,
    sortBy: ({ rates }) => rates?.bytesIn,
    cell: ({ rates }) => perSecond(formatBytes(rates?.bytesIn)),
  },
];

export function TopicsPage() {
  const [tab] = useParameter("tab");
  const create = useAccess().allowsChange("CREATE", "TOPIC", ANY) && (
    <DialogButton label="Create topic" icon="plus" variant="primary">
      {(close) => <CreateTopicDialog onClose={close} />}
    </DialogButton>
  );

  return (
    <Page title="Topics" actions={create}>
      <Tabs tabs={TABS} current={tab === "deleted" ? "Recently deleted" : "Active"} />
      {tab === "deleted" ? <DeletedTopics /> : <ActiveTopics />}
    </Page>
  );
}

function ActiveTopics() {
  const traffic = useTraffic();
  const [filter, setFilter] = useParameter("q");
  const empty = filter ? (
    <Empty icon="search" title="No topic matches" />
  ) : (
    <Empty icon="topics" title="No topics yet">
      <p>Create a topic to write records to it. Topics that you may not describe are not listed.</p>
    </Empty>
  );

  return (
    <>
      <div className="toolbar">
        <SearchInput label="Search topics" value={filter} onChange={setFilter} />
        <span className="muted">{traffic.data && plural(traffic.data.topics.length, "topic")}</span>
      </div>
      <Card>
        <Loaded query={traffic}>
          {({ topics }) => (
            <Table
              rows={topics.filter(({ topic }) => matchesFilter(topic.name, filter))}
              columns={COLUMNS}
              rowKey={({ topic }) => topic.name}
              rowHref={({ topic }) => topicHref(topic.name)}
              empty={empty}
            />
          )}
        </Loaded>
      </Card>
    </>
  );
}

function TopicName({ topic }: { topic: TopicWithRates }) {
  return (
    <>
      <a href={topicHref(topic.topic.name)}>{topic.topic.name}</a>
      <ModeBadge topic={topic} />
      {isCompacted(topic) && <Badge>Compacted</Badge>}
      {Boolean(topic.stats?.partitionsUnknown) && <Badge tone="bad">Leader unavailable</Badge>}
      {Boolean(topic.stats?.partitionsUnderReplicated) && <Badge tone="warning">Under-replicated</Badge>}
    </>
  );
}

function recordsOf({ stats }: TopicWithRates): number | undefined {
  return stats?.partitionsUnknown === 0
    ? Number(BigInt(stats.highWatermarkSum) - BigInt(stats.logStartOffsetSum))
    : undefined;
}

function sizeOf({ stats }: TopicWithRates): number | undefined {
  return stats?.partitionsUnknown === 0 ? toNumber(stats.sizeBytes) : undefined;
}
