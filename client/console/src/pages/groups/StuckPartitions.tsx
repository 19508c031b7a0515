import { Group, GroupPartition } from "../../api/groups";
import { Notice } from "../../components/States";
import { formatBytes, formatDuration, plural } from "../../lib/format";
import { partitionName } from "./names";
import { NextRecord, useNextRecord } from "./NextRecord";
import { SkipButton } from "./SkipRecordDialog";

export const STUCK_AFTER_MS = 60_000;
const SHOWN_MAX = 3; // each takes a request

export function StuckPartitions({ group }: { group: Group }) {
  const stuck = group.partitions.filter(reasonOf);
  return (
    <>
      {stuck.slice(0, SHOWN_MAX).map((row) => (
        <StuckPartition key={partitionName(row)} group={group.group} row={row} />
      ))}
      {stuck.length > SHOWN_MAX && (
        <Notice tone="warning">Also stuck: {plural(stuck.length - SHOWN_MAX, "more partition")}.</Notice>
      )}
    </>
  );
}

/** Empty: the partition is not stuck. */
function reasonOf({ lostDeliveries, notReceivableBytes, standstillMs, member }: GroupPartition): string {
  if (notReceivableBytes !== "0")
    return `The next record has ${formatBytes(notReceivableBytes)}, more than the member can receive.`;
  if (lostDeliveries > 0)
    return `Members failed ${plural(lostDeliveries, "time")} before they committed the next record. It may be a poison record.`;
  if (member && Number(standstillMs) >= STUCK_AFTER_MS)
    return `The committed offset has not advanced for ${formatDuration(standstillMs)}.`;
  return "";
}

function StuckPartition({ group, row }: { group: string; row: GroupPartition }) {
  const next = useNextRecord(row);
  return (
    <Notice tone="warning" title={`${partitionName(row)} is stuck`}>
      {reasonOf(row)}
      <div className="row stuck">
        <NextRecord topic={row.topic.name} query={next} />
        <SkipButton group={group} row={row} />
      </div>
    </Notice>
  );
}
