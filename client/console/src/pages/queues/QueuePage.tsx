import { Queue, QueueCounts, QueueTopic } from "../../api/queues";
import { Message } from "../../components/Command";
import { DialogButton } from "../../components/DialogButton";
import { Card, Page, Stat, Stats } from "../../components/Layout";
import { Empty, Loaded, Notice } from "../../components/States";
import { Column, Table } from "../../components/Table";
import { Series, TimeChart } from "../../components/TimeChart";
import { useAccess } from "../../hooks/useSession";
import { COUNT_AXIS, DURATION_AXIS } from "../../lib/axes";
import { capitalize, formatCount, formatDuration, formatEnum, formatLowerBound, plural } from "../../lib/format";
import { href, topicHref } from "../../lib/route";
import { countColumns, waitingOf } from "./counts";
import { DeleteQueueDialog, RedriveDialog, RemoveTopicDialog } from "./QueueDialogs";
import { QueueSettingList } from "./QueueSettingList";
import { QueueWithHistory, useQueue } from "./useQueue";

export function QueuePage({ name }: { name: string }) {
  const query = useQueue(name);
  const queue = query.data?.queue;
  return (
    <Page
      title={name}
      parent={{ label: "Queues", href: href(["queues"]) }}
      subtitle={queue && describe(queue)}
      actions={queue && <Actions queue={queue} />}
    >
      <Loaded query={query}>{(data) => <Details {...data} />}</Loaded>
    </Page>
  );
}

function describe({ settings, topics, counts }: Queue): string {
  return [
    settings.order === "QUEUE_ORDER_KEY" ? "Ordered by key" : "Unordered",
    plural(topics.length, "topic"),
    counts && `${formatCount(counts.doneTotal)} done`,
    counts && plural(Number(counts.failedTotal), "failed attempt"),
    counts && counts.lostTotal !== "0" && `${formatCount(counts.lostTotal)} deleted before they were done`,
  ]
    .filter(Boolean)
    .join(" · ");
}

function Actions({ queue }: { queue: Queue }) {
  const access = useAccess();
  return (
    <>
      {access.allowsChange("DELETE", "QUEUE", queue.queue) && (
        <DialogButton label="Delete" icon="trash">
          {(close) => <DeleteQueueDialog queue={queue} onClose={close} />}
        </DialogButton>
      )}
      {access.allowsChange("ALTER", "QUEUE", queue.queue) && (
        <DialogButton label="Redrive" icon="refresh" variant="primary">
          {(close) => <RedriveDialog queue={queue} onClose={close} />}
        </DialogButton>
      )}
    </>
  );
}

function Details({ queue, history }: QueueWithHistory) {
  function series(label: string, field: keyof QueueCounts): Series {
    return { label, points: history.map(({ timeMs, counts }) => ({ x: timeMs, y: Number(counts?.[field] ?? NaN) })) };
  }

  const jobs = [series("Ready", "ready"), series("In flight", "inFlight")];
  return (
    <>
      <Counts queue={queue} />
      {queue.incomplete && (
        <Notice tone="warning" title="Some partitions did not respond">
          More jobs may be ready, and the oldest may be older.
        </Notice>
      )}
      {queue.notices.map(({ kind, message }) => (
        <Notice key={kind + message} tone="warning" title={formatEnum(kind, "QUEUE_NOTICE_KIND_")}>
          <Message text={capitalize(message)} />
        </Notice>
      ))}
      <div className="columns">
        <TimeChart title="Jobs" series={jobs} axis={COUNT_AXIS} />
        <TimeChart title="Oldest unfinished job" series={[series("Age", "oldestAgeMs")]} axis={DURATION_AXIS} />
      </div>
      <Card title="Topics">
        <TopicTable queue={queue} />
      </Card>
      <Card title="Settings">
        <QueueSettingList queue={queue} />
      </Card>
    </>
  );
}

function Counts({ queue: { counts, incomplete, settings, waitingTakes } }: { queue: Queue }) {
  const oldest = `Oldest job: ${formatLowerBound(counts?.oldestAgeMs, incomplete, formatDuration)}`;
  const waiting = `${formatCount(counts?.waitingForTime)} delayed, ${formatCount(counts?.waitingForKey)} for their key`;
  // The topic is created with the first dead letter.
  const deadLetters = Number(counts?.deadTotal) > 0 && (
    <a href={topicHref(settings.deadLetterTopic)}>Show dead letters</a>
  );
  return (
    <Stats>
      <Stat label="Ready" value={formatLowerBound(counts?.ready, incomplete)} note={oldest} />
      <Stat label="In flight" value={formatCount(counts?.inFlight)} note={plural(waitingTakes, "waiting worker")} />
      <Stat label="Waiting" value={formatCount(counts && waitingOf(counts))} note={waiting} />
      <Stat label="Dead" value={formatCount(counts?.dead)} note={deadLetters} />
    </Stats>
  );
}

function TopicTable({ queue }: { queue: Queue }) {
  const removable = useAccess().allowsChange("ALTER", "QUEUE", queue.queue);
  const columns: Column<QueueTopic>[] = [
    {
      title: "Topic",
      kind: "name",
      sortBy: ({ topic }) => topic,
      cell: ({ topic }) => <a href={topicHref(topic)}>{topic}</a>,
    },
    ...countColumns<QueueTopic>(queue.incomplete),
    {
      title: "Actions",
      kind: "actions",
      cell: ({ topic }) =>
        removable && (
          <DialogButton label={`Remove ${topic}`} icon="trash" variant="icon">
            {(close) => <RemoveTopicDialog queue={queue.queue} topic={topic} onClose={close} />}
          </DialogButton>
        ),
    },
  ];
  const empty = <Empty icon="topics" title="No topics" />;
  return <Table rows={queue.topics} columns={columns} rowKey={({ topic }) => topic} empty={empty} />;
}
