// Exactly-once processing: each batch's results and its offsets are committed in one transaction.
import type { Brokers } from "./brokers";
import type { ConsumeOptions } from "./consume_options";
import { invalid, isTransient } from "./errors";
import { Member } from "./member";
import type { ConsumedRecord } from "./records";
import { RecordSource } from "./source";
import { commit, Transaction } from "./transaction";
import { warn } from "./waiting";

export interface ProcessOptions extends Omit<ConsumeOptions, "autoCommit" | "onAssigned" | "onRevoked" | "onLost"> {
  /** Names, or prefixes followed by "*". */
  topics: string | readonly string[];
}

/** Is awaited. The transaction and the batch's offsets are committed when it has ended without an error. */
export type ProcessBody = (batch: ConsumedRecord[], transaction: Transaction) => unknown;

/** @internal */
export class Processor extends RecordSource {
  private readonly topics: readonly string[];

  constructor(
    private readonly brokers: Brokers,
    private readonly options: ProcessOptions,
  ) {
    const topics = [options?.topics].flat();
    if (typeof options?.group !== "string" || topics.length === 0 || topics.some((topic) => typeof topic !== "string")) {
      throw invalid('no group or no topics; write client.process({ group: "billing", topics: ["orders"] }, body)');
    }
    super(brokers, options);
    this.topics = topics;
  }

  async run(body: ProcessBody): Promise<void> {
    for await (const batch of this.batches()) {
      const member = this.onlyFeed() as Member;
      const fields = member.commitFields();
      const writes = await Transaction.collectWrites((transaction) => body(batch, transaction));
      if (this.hasLeft(member)) return; // the body has outlasted closeTimeoutMs
      try {
        const { committed, message } = await commit(this.brokers, fields, writes);
        if (!committed) warn(`group ${this.options.group}: a batch was not committed: ${message}`);
      } catch (error) {
        // Whatever the outcome, the next poll starts at the committed offsets.
        if (!isTransient(error)) throw error;
        warn(`group ${this.options.group}: a commit failed; its batch is redelivered unless it was committed: ${error.message}`);
      }
    }
  }

  protected override newFeed(): Member {
    return new Member(this.brokers, this.topics, this.options, this.stopping.signal, true);
  }
}
