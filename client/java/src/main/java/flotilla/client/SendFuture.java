package flotilla.client;

import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionException;
import java.util.concurrent.CompletionStage;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.Executor;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.TimeoutException;
import java.util.concurrent.atomic.AtomicLong;
import java.util.function.BiConsumer;
import java.util.function.BiFunction;
import java.util.function.Function;

/**
 * The future of a record, or a stage derived from it. It tracks whether the caller sees a failure, so that flush and
 * close report only the others. A stage that ignores failures, such as {@code thenRun}, does not count.
 */
final class SendFuture<T> extends CompletableFuture<T> {
  /** The record's own future. Only its other fields are used. */
  private final SendFuture<?> root;
  private volatile boolean hasStages;
  // Guarded by this.
  private boolean seen;
  private Failures countedIn;

  /** The records that have failed for one reason since the last flush. */
  record Failures(FlotillaException first, AtomicLong unseen) {
    Failures(FlotillaException first) {
      this(first, new AtomicLong());
    }
  }

  SendFuture() {
    root = this;
  }

  private SendFuture(SendFuture<?> root) {
    this.root = root;
  }

  /** Call it before the future fails. */
  synchronized void countIn(Failures failures) {
    // A dependent that is no stage is a waiting thread, or allOf, which cannot be overridden.
    seen |= !hasStages && getNumberOfDependents() > 0;
    if (!seen) {
      countedIn = failures;
      failures.unseen.incrementAndGet();
    }
  }

  private synchronized void markSeen() {
    if (!seen && countedIn != null) {
      countedIn.unseen.decrementAndGet();
    }
    seen = true;
  }

  private <E extends Exception> E seen(E thrown) {
    if (thrown.getCause() instanceof FlotillaException) {
      root.markSeen();
    }
    return thrown;
  }

  private <S> S handled(S stage) {
    root.markSeen();
    return stage;
  }

  @Override
  public <U> CompletableFuture<U> newIncompleteFuture() {
    root.hasStages = true;
    return new SendFuture<>(root);
  }

  @Override
  public T join() {
    try {
      return super.join();
    } catch (CompletionException failure) {
      throw seen(failure);
    }
  }

  @Override
  public T getNow(T absent) {
    try {
      return super.getNow(absent);
    } catch (CompletionException failure) {
      throw seen(failure);
    }
  }

  @Override
  public T get() throws InterruptedException, ExecutionException {
    try {
      return super.get();
    } catch (ExecutionException failure) {
      throw seen(failure);
    }
  }

  @Override
  public T get(long timeout, TimeUnit unit) throws InterruptedException, ExecutionException, TimeoutException {
    try {
      return super.get(timeout, unit);
    } catch (ExecutionException failure) {
      throw seen(failure);
    }
  }

  @Override
  public CompletableFuture<T> whenComplete(BiConsumer<? super T, ? super Throwable> action) {
    return handled(super.whenComplete(action));
  }

  @Override
  public CompletableFuture<T> whenCompleteAsync(BiConsumer<? super T, ? super Throwable> action) {
    return handled(super.whenCompleteAsync(action));
  }

  @Override
  public CompletableFuture<T> whenCompleteAsync(BiConsumer<? super T, ? super Throwable> action, Executor executor) {
    return handled(super.whenCompleteAsync(action, executor));
  }

  @Override
  public <U> CompletableFuture<U> handle(BiFunction<? super T, Throwable, ? extends U> action) {
    return handled(super.handle(action));
  }

  @Override
  public <U> CompletableFuture<U> handleAsync(BiFunction<? super T, Throwable, ? extends U> action) {
    return handled(super.handleAsync(action));
  }

  @Override
  public <U> CompletableFuture<U> handleAsync(BiFunction<? super T, Throwable, ? extends U> action, Executor executor) {
    return handled(super.handleAsync(action, executor));
  }

  @Override
  public CompletableFuture<T> exceptionally(Function<Throwable, ? extends T> action) {
    return handled(super.exceptionally(action));
  }

  @Override
  public CompletableFuture<T> exceptionallyAsync(Function<Throwable, ? extends T> action) {
    return handled(super.exceptionallyAsync(action));
  }

  @Override
  public CompletableFuture<T> exceptionallyAsync(Function<Throwable, ? extends T> action, Executor executor) {
    return handled(super.exceptionallyAsync(action, executor));
  }

  @Override
  public CompletableFuture<T> exceptionallyCompose(Function<Throwable, ? extends CompletionStage<T>> action) {
    return handled(super.exceptionallyCompose(action));
  }

  @Override
  public CompletableFuture<T> exceptionallyComposeAsync(Function<Throwable, ? extends CompletionStage<T>> action) {
    return handled(super.exceptionallyComposeAsync(action));
  }

  @Override
  public CompletableFuture<T> exceptionallyComposeAsync(
      Function<Throwable, ? extends CompletionStage<T>> action, Executor executor) {
    return handled(super.exceptionallyComposeAsync(action, executor));
  }
}
