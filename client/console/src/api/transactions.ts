import { change, Int64, readList, TopicRef } from "./rpc";

export interface Transaction {
  transactionId: Int64;
  transactionalId: string;
  state: `TRANSACTION_STATE_${string}`;
  user: string;
  group: string;
  startTimeMs: Int64;
  timeoutLeftMs: Int64;
  topics: { topic: TopicRef }[];
}

/** Lists the transactions that are not complete. */
export function listTransactions(signal: AbortSignal): Promise<Transaction[]> {
  return readList("TransactionService/ListTransactions", "transactions", { withParticipants: true }, signal);
}

export function abortTransaction({ transactionId, transactionalId }: Transaction): Promise<unknown> {
  return change("TransactionService/AbortTransaction", { transactionId, transactionalId });
}
