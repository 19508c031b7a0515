// The options of a member of a group.
import type { PollNotice } from "./generated";
import type { TopicPartition } from "./records";
import type { SourceOptions } from "./source";

/** Gets at least one partition. Is awaited inside the loop or `poll`, never while a handler runs. Its error ends the loop or the poll. */
export type RebalanceCallback = (partitions: TopicPartition[]) => unknown;

export interface ConsumeOptions extends SourceOptions {
  /** The consumer group. All loops that name the same group share the topics' partitions. */
  group: string;
  /** Where a new group begins. Default: "earliest". */
  start?: "earliest" | "latest" | Date;
  /** Commit processed records before the next batch, before a revocation and on leaving. Off: only `commit` commits. Default: true. */
  autoCommit?: boolean;
  /** Static membership: the member does not leave the group, and a successor with the same name gets its partitions at once. */
  instance?: string;
  /** The session timeout: how long the partitions of a program that died wait for it, milliseconds. 5,000 to 3,600,000. Default: 30,000. */
  sessionMs?: number;
  /**
   * The longest time to process one record, milliseconds. After it the loop counts as hung, and its partitions are reassigned. Default:
   * 300,000.
   */
  handlerTimeoutMs?: number;
  /** Called before the first record of these partitions. It may `seek` and `pause`. */
  onAssigned?: RebalanceCallback;
  /** Called before these partitions go to another member, and with all partitions on leaving. It may `commit`. */
  onRevoked?: RebalanceCallback;
  /** Called when partitions are gone already, because the session has expired or their offsets were reset. It is too late to commit. */
  onLost?: RebalanceCallback;
  /** Called with notices, such as for records that were deleted unread. Default: a process warning. */
  onNotice?: (notice: PollNotice) => void;
}
