package flotilla.client;

import java.time.Duration;
import java.time.Instant;
import java.util.List;

/** Options of {@link Flotilla#process}: {@code new ProcessOptions("billing", List.of("orders")).maxRecords(100)}. */
public final class ProcessOptions {
  final String group;
  final List<String> topics;
  final ConsumeOptions consumer = new ConsumeOptions().transactional();

  /** Topics are names, or prefixes followed by "*". */
  public ProcessOptions(String group, List<String> topics) {
    this.group = group;
    this.topics = List.copyOf(topics);
  }

  /** As {@link ConsumeOptions#fromLatest}. */
  public ProcessOptions fromLatest() {
    consumer.fromLatest();
    return this;
  }

  /** As {@link ConsumeOptions#fromTime}. */
  public ProcessOptions fromTime(Instant time) {
    consumer.fromTime(time);
    return this;
  }

  /** As {@link ConsumeOptions#session}. */
  public ProcessOptions session(Duration time) {
    consumer.session(time);
    return this;
  }

  /** As {@link ConsumeOptions#handlingMax}. */
  public ProcessOptions handlingMax(Duration time) {
    consumer.handlingMax(time);
    return this;
  }

  /** The most records in a batch, and so in the input of one transaction. Default: 500. */
  public ProcessOptions maxRecords(int count) {
    consumer.maxRecords(count);
    return this;
  }

  /** As {@link ConsumeOptions#instance}. */
  public ProcessOptions instance(String name) {
    consumer.instance(name);
    return this;
  }
}
