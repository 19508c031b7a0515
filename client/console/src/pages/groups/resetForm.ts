// The fields of the reset dialog, and the request and command that they stand for.
import { OffsetReset, StartPosition } from "../../api/groups";
import { flotilla } from "../../lib/command";

export interface ResetForm {
  topic: string; // empty: all
  partition: string; // empty: all
  target: "earliest" | "latest" | "time" | "offset";
  time: string; // local
  offset: string;
  force: boolean;
}

/** Null: the form is incomplete. */
export function requestOf(group: string, form: ResetForm): OffsetReset | null {
  const position = positionOf(form);
  if (position === null) return null;
  const topic = form.topic ? { name: form.topic } : undefined;
  return {
    group,
    topic,
    partitions: form.partition ? [Number(form.partition)] : undefined,
    position,
    force: form.force,
  };
}

export function commandOf(group: string, { topic, partition, target, time, offset, force }: ResetForm): string {
  const scope = topic !== "" && ["--topic", partition ? `${topic}/${partition}` : topic];
  const to =
    target === "time"
      ? ["--to-time", time ? new Date(time).toISOString() : "TIME"]
      : ["--to", target === "offset" ? offset || "OFFSET" : target];
  return flotilla("group reset", [group], scope, to, force && "--force");
}

function positionOf({ target, time, offset, partition }: ResetForm): StartPosition | null {
  switch (target) {
    case "earliest":
      return { point: "START_POINT_EARLIEST" };
    case "latest":
      return { point: "START_POINT_LATEST" };
    case "time":
      return time ? { timestampMs: String(Date.parse(time)) } : null;
    case "offset":
      return partition && /^\d+$/.test(offset) ? { offset } : null;
  }
}
