import { useEffect, useState } from "react";
import { ApiError, toApiError } from "../../api/errors";
import { readRecords, TopicRecord } from "../../api/records";
import { Topic } from "../../api/topics";
import { withoutUnavailable } from "./partitions";
import { filterOf, RecordView } from "./view";

export interface Reading {
  status: "reading" | "stopped" | "more" | "end" | "failed";
  records: TopicRecord[];
  selection: string; // the partitions of `next`; one that a page has skipped stays out
  scanned: number;
  remaining?: number;
  start?: string; // the cursor at which the first page began
  next?: string;
  error?: ApiError;
}

const RECORDS_PER_STEP = 50;

/** Reads pages until a step's records are found, without `unavailable` partitions. For another view, remount. */
export function useRecords(
  { topic: { name }, partitionCount }: Topic,
  view: RecordView,
  unavailable: number[],
): { reading: Reading; stop: () => void; resume: () => void } {
  const [reading, setReading] = useState<Reading>({
    status: "reading",
    records: [],
    selection: view.partition,
    scanned: 0,
  });
  const [wanted, setWanted] = useState(RECORDS_PER_STEP);
  const partition = withoutUnavailable(reading.selection, partitionCount, unavailable);

  useEffect(() => {
    if (reading.status !== "reading") return;
    const controller = new AbortController();
    void readNextPage(name, { ...view, partition }, reading, wanted, controller.signal).then(
      (next) => controller.signal.aborted || setReading(next),
    );
    return () => controller.abort();
  }, [name, view, partition, reading, wanted]);

  function resume() {
    setWanted(reading.records.length + RECORDS_PER_STEP);
    setReading({ ...reading, status: "reading", error: undefined });
  }

  return { reading, stop: () => setReading({ ...reading, status: "stopped" }), resume };
}

async function readNextPage(
  topic: string,
  view: RecordView,
  before: Reading,
  wanted: number,
  signal: AbortSignal,
): Promise<Reading> {
  const position = before.next === undefined ? { from: view.from, offset: view.offset } : { cursor: before.next };
  const limit = String(wanted - before.records.length);
  try {
    const page = await readRecords(topic, { ...filterOf(view), ...position, order: view.order, limit }, signal);
    const records = [...before.records, ...page.records];
    return {
      status: page.end ? "end" : records.length >= wanted ? "more" : "reading",
      records,
      selection: view.partition,
      scanned: before.scanned + page.scanned,
      remaining: page.remaining,
      start: before.start ?? page.start,
      next: page.next,
    };
  } catch (error) {
    return { ...before, status: "failed", error: toApiError(error) };
  }
}
