// Reads topics as a member of a group.
import type { Brokers } from "./brokers";
import type { ConsumeOptions } from "./consume_options";
import { invalid } from "./errors";
import { Member } from "./member";
import { RecordSource } from "./source";

/** Each loop is a member of its own. `poll`, `commit`, `seek`, `pause`, `resume` and `assignment` need a consumer with at most one. */
export class Consumer extends RecordSource {
  /** @internal */
  constructor(
    private readonly brokers: Brokers,
    private readonly topics: readonly string[],
    private readonly options: ConsumeOptions,
  ) {
    if (typeof options?.group !== "string") throw invalid('no group; write client.consume("orders", { group: "billing" })');
    if (topics.length === 0 || topics.some((topic) => typeof topic !== "string")) throw invalid("the topics have to be names");
    super(brokers, options);
  }

  /**
   * Commits all records that were returned, the current record or batch included. FENCED: a partition with uncommitted records was lost,
   * so they come again; the other partitions are committed.
   */
  async commit(): Promise<void> {
    await (this.onlyFeed() as Member).commit();
  }

  /** @internal */
  protected override newFeed(): Member {
    return new Member(this.brokers, this.topics, this.options, this.stopping.signal);
  }
}
