import { listQueues, QueueSummary } from "../../api/queues";
import { Badge } from "../../components/Badge";
import { Command } from "../../components/Command";
import { matchesFilter, SearchInput } from "../../components/Form";
import { Card, Page } from "../../components/Layout";
import { Empty, Loaded } from "../../components/States";
import { Column, Table } from "../../components/Table";
import { UserText } from "../../components/UserText";
import { usePolling } from "../../hooks/useQuery";
import { useParameter } from "../../hooks/useRoute";
import { plural, UNKNOWN } from "../../lib/format";
import { queueHref } from "../../lib/route";
import { countColumns } from "./counts";

const COLUMNS: Column<QueueSummary>[] = [
  {
    title: "Name",
    kind: "name",
    sortBy: ({ queue }) => queue,
    cell: ({ queue, order }) => (
      <>
        <a href={queueHref(queue)}>
          <UserText text={queue} />
        </a>
        {order === "QUEUE_ORDER_KEY" && <Badge>Ordered by key</Badge>}
      </>
    ),
  },
  {
    title: "Topics",
    secondary: true,
    cell: ({ topics }) => <span className="clipped muted">{topics.join(", ") || UNKNOWN}</span>,
  },
  ...countColumns<QueueSummary>(),
];

export function QueuesPage() {
  const queues = usePolling("queues", listQueues);
  const [filter, setFilter] = useParameter("q");
  const empty = filter ? (
    <Empty icon="search" title="No queue matches" />
  ) : (
    <Empty icon="queues" title="No queues yet">
      <p>A queue appears when its first worker starts.</p>
      <Command text="flotilla queue run NAME --topics TOPIC -- COMMAND" />
    </Empty>
  );

  return (
    <Page title="Queues" subtitle="Work queues deliver each record to one worker, with retries and dead letters.">
      <div className="toolbar">
        <SearchInput label="Search queues" value={filter} onChange={setFilter} />
        <span className="muted">{queues.data && plural(queues.data.length, "queue")}</span>
      </div>
      <Card>
        <Loaded query={queues}>
          {(all) => (
            <Table
              rows={all.filter(({ queue }) => matchesFilter(queue, filter))}
              columns={COLUMNS}
              rowKey={({ queue }) => queue}
              rowHref={({ queue }) => queueHref(queue)}
              empty={empty}
            />
          )}
        </Loaded>
      </Card>
    </Page>
  );
}
