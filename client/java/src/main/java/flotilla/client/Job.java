package flotilla.client;

import flotilla.v1.PolledRecord;

/** A record that a work queue has leased to this worker. */
public final class Job extends ConsumedRecord {
  private final flotilla.v1.Job leased;
  private final Transaction transaction;

  Job(flotilla.v1.Job leased, Transaction transaction) {
    super(recordOf(leased));
    this.leased = leased;
    this.transaction = transaction;
  }

  /** The number of this delivery, from 1. */
  public int delivery() {
    return leased.getDelivery();
  }

  /** The number of this attempt, from 1 to the queue's {@code deliveriesMax}. */
  public int attempt() {
    return leased.getAttempt();
  }

  /** An earlier lease expired, so this may be a poison record. No other job starts while it runs. */
  public boolean isSuspect() {
    return leased.getSuspect();
  }

  /** The job was a dead letter. */
  public boolean isRedriven() {
    return leased.getRedriven();
  }

  /** Its records are committed together with the job, when the handler returns. */
  public Transaction transaction() {
    return transaction;
  }

  static String nameOf(flotilla.v1.Job leased) {
    return leased.getTopic() + "/" + leased.getPartition() + "@" + leased.getOffset();
  }

  private static PolledRecord recordOf(flotilla.v1.Job leased) {
    PolledRecord.Builder record = PolledRecord.newBuilder().setTopic(leased.getTopic())
        .setPartition(leased.getPartition()).setOffset(leased.getOffset())
        .setAppendTimestampMs(leased.getAppendTimestampMs()).addAllHeaders(leased.getHeadersList());
    if (leased.hasKey()) {
      record.setKey(leased.getKey());
    }
    if (leased.hasValue()) {
      record.setValue(leased.getValue());
    }
    if (leased.hasTimestampMs()) {
      record.setTimestampMs(leased.getTimestampMs());
    }
    return record.build();
  }
}
