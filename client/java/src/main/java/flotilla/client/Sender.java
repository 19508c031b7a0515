package flotilla.client;

import static java.util.concurrent.TimeUnit.NANOSECONDS;

import flotilla.client.Brokers.Attempts;
import flotilla.client.RecordBuffer.Entry;
import flotilla.v1.CoordinationServiceGrpc;
import flotilla.v1.InitProducerRequest;
import flotilla.v1.InitProducerResponse;
import flotilla.v1.Placement;
import flotilla.v1.ProduceRequest;
import flotilla.v1.ProduceResult;
import flotilla.v1.ProduceServiceGrpc;
import flotilla.v1.ProduceStreamRequest;
import flotilla.v1.ProduceStreamResponse;
import flotilla.v1.RaiseFenceRequest;
import flotilla.v1.RecordSet;
import flotilla.v1.Retry;
import flotilla.v1.TopicRef;
import io.grpc.CallOptions;
import io.grpc.ClientCall;
import io.grpc.Deadline;
import io.grpc.ManagedChannel;
import io.grpc.Metadata;
import io.grpc.Status;
import java.time.Duration;
import java.util.ArrayDeque;
import java.util.ArrayList;
import java.util.Deque;
import java.util.List;
import java.util.Map;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.Semaphore;

/**
 * A producer's thread. It numbers batches and keeps up to five unanswered on one ProduceStream. After a failure it
 * sends them again on a new stream, unchanged and the oldest first. The comment of ProduceService is the contract.
 */
final class Sender implements Runnable {
  /** A partition recognises a producer's last five batches when they come again. */
  private static final int UNANSWERED_MAX = 5;

  private final Brokers brokers;
  private final RecordBuffer buffer;
  private final Duration deliveryTimeout;
  /** What all requests have in common: topic, fence and the number of partitions. */
  private final ProduceRequest.Builder common = ProduceRequest.newBuilder();
  private final Semaphore news = new Semaphore(0);
  private final Deque<Batch> unanswered = new ArrayDeque<>();
  /** Null: a new producer id is needed, once nothing is unanswered. */
  private InitProducerResponse identity;
  private long sequence;
  /** How many partitions the topic has by now. Requests say so once nothing is unanswered. */
  private int partitions;
  private int largestWrittenBytes;
  private int failures;
  private Stream stream;

  private static final class Batch {
    final List<Entry> taken;
    /** Those of {@code taken} that were not refused. */
    final List<Entry> entries;
    ProduceStreamRequest request;
    int largestBytes;

    Batch(List<Entry> taken) {
      this.taken = taken;
      entries = new ArrayList<>(taken);
    }
  }

  Sender(Brokers brokers, String topic, ProducerOptions options, RecordBuffer buffer) {
    this.brokers = brokers;
    this.buffer = buffer;
    deliveryTimeout = options.deliveryTimeout;
    common.setTopic(TopicRef.newBuilder().setName(topic));
    introduce(brokers.timeout);
    if (options.fence != null) {
      common.setFence(options.fence);
      RaiseFenceRequest request = RaiseFenceRequest.newBuilder()
          .setName(options.fence.getName()).setToken(options.fence.getToken()).setTopic(common.getTopic()).build();
      brokers.call(CoordinationServiceGrpc.getRaiseFenceMethod(), request, Attempts.within(brokers.timeout));
    }
  }

  /** Any thread: there may be something to do. */
  void wake() {
    news.release();
  }

  @Override
  public void run() {
    while (!buffer.isFinished()) {
      try {
        step();
      } catch (InterruptedException | RuntimeException failure) {
        recover(FlotillaException.from(failure));
      }
    }
    closeStream();
  }

  private void step() throws InterruptedException {
    long idleNanos = mayAdd() ? buffer.nanosUntilDue() : Long.MAX_VALUE;
    if (idleNanos <= 0) {
      add(new Batch(buffer.take()));
      return;
    }
    if (!unanswered.isEmpty()) {
      if (stream == null) {
        stream = new Stream();
        unanswered.forEach(stream::send);
      }
      ProduceStreamResponse answer = stream.answerTo(unanswered.getFirst());
      if (answer != null) {
        hear(answer);
        return;
      }
      idleNanos = Math.min(idleNanos, stream.answerDue.timeRemaining(NANOSECONDS));
    }
    news.tryAcquire(idleNanos, NANOSECONDS);
    news.drainPermits();
  }

  /**
   * Nothing follows a record that is larger than any that the topic has taken. If it is refused, the others of its
   * batch can then be sent without it, and keep their order.
   */
  private boolean mayAdd() {
    return unanswered.isEmpty() || (unanswered.size() < UNANSWERED_MAX && identity != null
        && partitions == common.getPartitionCount() && unanswered.getLast().largestBytes <= largestWrittenBytes);
  }

  private void add(Batch batch) {
    if (identity == null) {
      try {
        introduce(timeLeft(batch));
      } catch (FlotillaException failure) {
        finish(batch, failure);
        return;
      }
    }
    RecordSet.Builder records = RecordSet.newBuilder();
    batch.entries.forEach(entry -> records.addRecords(entry.message()));
    ProduceRequest.Builder request = common.setPartitionCount(partitions).clone();
    request.addItemsBuilder().getBatchBuilder().setRecords(records).setBaseSequence(sequence)
        .setProducerId(identity.getProducerId()).setProducerEpoch(identity.getProducerEpoch());
    sequence += batch.entries.size();
    batch.request = ProduceStreamRequest.newBuilder().setCorrelationId(sequence).setRequest(request).build();
    batch.largestBytes = batch.entries.stream().mapToInt(Entry::bytes).max().orElseThrow();
    unanswered.add(batch);
    if (stream != null) {
      stream.send(batch);
    }
  }

  private void introduce(Duration patience) {
    InitProducerRequest request = InitProducerRequest.newBuilder().setTopic(common.getTopic()).build();
    identity = brokers.call(ProduceServiceGrpc.getInitProducerMethod(), request, Attempts.within(patience));
    partitions = identity.getPartitionCount();
    sequence = 0;
  }

  /** Takes the answer to the oldest batch. Throws what has kept the batch from being written. */
  private void hear(ProduceStreamResponse answer) {
    if (answer.hasError()) {
      throw new FlotillaException(answer.getError());
    }
    ProduceResult result = answer.getResponse().getResults(0);
    if (result.hasError()) {
      refused(result);
      return;
    }
    Batch batch = unanswered.removeFirst();
    failures = 0;
    partitions = Math.max(partitions, answer.getResponse().getPartitionCount());
    largestWrittenBytes = Math.max(largestWrittenBytes, batch.largestBytes);
    finish(batch, null);
  }

  private void refused(ProduceResult result) {
    FlotillaException failure = new FlotillaException(result.getError());
    if (failure.retry() != Retry.RETRY_NEVER) {
      throw failure;
    }
    String blamed = failure.metadata().get("record"); // with placements, it counts within a partition's part
    Batch batch = unanswered.getFirst();
    if (blamed != null && result.getPlacementsCount() <= 1 && unanswered.size() == 1 && batch.entries.size() > 1) {
      closeStream();
      fail(List.of(batch.entries.remove(Integer.parseInt(blamed))), failure);
      add(unanswered.removeFirst());
    } else if (result.getPlacementsList().stream().allMatch(Placement::hasError)) {
      giveUpOldest(failure);
    } else {
      giveUpOldest(failure.prefixed("only a part of the batch was written: ", Retry.RETRY_IF_IDEMPOTENT));
    }
  }

  private void recover(FlotillaException failure) {
    Thread.interrupted(); // by a callback, perhaps; records still have to be settled
    if (unanswered.isEmpty()) {
      return;
    }
    if (failure.retry() == Retry.RETRY_NEVER) {
      giveUpOldest(failure);
      return;
    }
    if (stream != null) {
      brokers.moveOnFrom(stream.channel);
    }
    closeStream();
    while (!unanswered.isEmpty() && timeLeft(unanswered.getFirst()).isNegative()) {
      giveUpOldest(failure.prefixed("the delivery timeout is over: ", Retry.RETRY_IF_IDEMPOTENT));
    }
    Brokers.sleep(Brokers.pauseMs(failures++, failure));
  }

  /** The batches behind it would be refused on this stream because one is missing, so they go on a new one. */
  private void giveUpOldest(FlotillaException failure) {
    closeStream();
    if (failure.retry() == Retry.RETRY_NEVER) {
      identity = null;
    }
    finish(unanswered.removeFirst(), failure);
  }

  private void finish(Batch batch, FlotillaException failure) {
    if (failure == null) {
      batch.entries.forEach(entry -> entry.written().complete(null));
    } else {
      fail(batch.entries, failure);
    }
    buffer.settle(batch.taken);
  }

  private void fail(List<Entry> entries, FlotillaException failure) {
    buffer.noteFailure(entries.size(), failure);
    entries.forEach(entry -> entry.written().completeExceptionally(failure));
  }

  private Duration timeLeft(Batch batch) {
    return deliveryTimeout.minusNanos(System.nanoTime() - batch.entries.get(0).since());
  }

  private void closeStream() {
    if (stream != null) {
      stream.call.cancel("the producer has no more use for it", null);
      stream = null;
    }
  }

  /** One ProduceStream. gRPC's threads leave what they hear here, and the sender picks it up. */
  private final class Stream extends ClientCall.Listener<ProduceStreamResponse> {
    final ManagedChannel channel = brokers.channel();
    final ClientCall<ProduceStreamRequest, ProduceStreamResponse> call =
        channel.newCall(ProduceServiceGrpc.getProduceStreamMethod(), CallOptions.DEFAULT.withExecutor(Runnable::run));
    /** When the node counts as frozen. Null while no answer is waited for. */
    Deadline answerDue;
    private final Map<Long, ProduceStreamResponse> answers = new ConcurrentHashMap<>();
    private volatile FlotillaException ended;

    Stream() {
      call.start(this, new Metadata());
      call.request(1);
    }

    void send(Batch batch) {
      call.sendMessage(batch.request);
    }

    /** Null: not yet. Throws when there will be none. */
    ProduceStreamResponse answerTo(Batch batch) {
      FlotillaException end = ended; // read first: answers come before the end
      ProduceStreamResponse answer = answers.remove(batch.request.getCorrelationId());
      if (answer != null) {
        answerDue = null;
      } else if (end != null) {
        throw end;
      } else if (answerDue == null) {
        answerDue = Brokers.after(Brokers.ATTEMPT);
      } else if (answerDue.isExpired()) {
        throw Status.DEADLINE_EXCEEDED.withDescription("the node does not answer").asRuntimeException();
      }
      return answer;
    }

    @Override
    public void onMessage(ProduceStreamResponse answer) {
      if (answer.hasResponse() || answer.hasError()) {
        answers.put(answer.getCorrelationId(), answer);
        wake();
      }
      call.request(1);
    }

    @Override
    public void onClose(Status status, Metadata trailers) {
      Status why = status.isOk() ? Status.UNAVAILABLE.withDescription("the node ended the stream") : status;
      ended = FlotillaException.from(why.asRuntimeException(trailers));
      wake();
    }
  }
}
