import { QueueCounts } from "../../api/queues";
import { Column } from "../../components/Table";
import { formatCount, formatDuration, formatLowerBound, Quantity, sum, toNumber } from "../../lib/format";

interface Counted {
  counts?: QueueCounts;
}

/** The jobs that wait for a time or for their key. */
export function waitingOf(counts: QueueCounts): number {
  return sum([counts.waitingForTime, counts.waitingForKey]);
}

/** The columns of a queue, and of one of its topics. `incomplete` is that of the Queue. */
export function countColumns<Row extends Counted>(incomplete = false): Column<Row>[] {
  function column(title: string, valueOf: (counts: QueueCounts) => Quantity, format = formatCount): Column<Row> {
    return {
      title,
      kind: "number",
      sortBy: ({ counts }) => toNumber(counts && valueOf(counts)),
      cell: ({ counts }) => format(counts && valueOf(counts)),
    };
  }

  return [
    column(
      "Ready",
      ({ ready }) => ready,
      (ready) => formatLowerBound(ready, incomplete),
    ),
    { ...column("In flight", ({ inFlight }) => inFlight), secondary: true },
    { ...column("Waiting", waitingOf), secondary: true },
    column("Dead", ({ dead }) => dead),
    {
      ...column(
        "Oldest",
        ({ oldestAgeMs }) => oldestAgeMs,
        (age) => formatLowerBound(age, incomplete, formatDuration),
      ),
      secondary: true,
    },
  ];
}
