import { QueueCounts } from "../../api/queues";
import { Column } from "../../components/Table";
import { formatCount, formatDuration, Quantity, sum, toNumber } from "../../lib/format";

interface Counted {
  counts?: QueueCounts;
}

/** The jobs that wait for a time or for their key. */
export function waitingOf(counts: QueueCounts): number {
  return sum([counts.waitingForTime, counts.waitingForKey]);
}

/** The columns of a queue, and of one of its topics. */
export function countColumns<Row extends Counted>(): Column<Row>[] {
  function column(title: string, valueOf: (counts: QueueCounts) => Quantity, format = formatCount): Column<Row> {
    return {
      title,
      kind: "number",
      sortBy: ({ counts }) => toNumber(counts && valueOf(counts)),
      cell: ({ counts }) => format(counts && valueOf(counts)),
    };
  }

  return [
    column("Ready", ({ ready }) => ready),
    { ...column("In flight", ({ inFlight }) => inFlight), secondary: true },
    { ...column("Waiting", waitingOf), secondary: true },
    column("Dead", ({ dead }) => dead),
    { ...column("Oldest", ({ oldestAgeMs }) => oldestAgeMs, formatDuration), secondary: true },
  ];
}
