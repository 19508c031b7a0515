package flotilla

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"runtime/debug"
	"slices"
	"sync"
	"time"

	"flotilla.internal/flotilla/flotillav1"
)

const (
	// The outcomes and extensions of all slots fit one call.
	parallelMax = 1000

	defaultLease = 30 * time.Second
	leaseMin     = 100 * time.Millisecond
	leaseMax     = 12 * time.Hour
)

var misconfiguredReasons = []flotillav1.ErrorReason{
	flotillav1.ErrorReason_ERROR_REASON_TOPIC_NOT_FOUND,
	flotillav1.ErrorReason_ERROR_REASON_PARTITION_NOT_FOUND,
	flotillav1.ErrorReason_ERROR_REASON_TRANSACTIONS_DISABLED,
	flotillav1.ErrorReason_ERROR_REASON_TOPIC_READ_ONLY,
	flotillav1.ErrorReason_ERROR_REASON_TOPIC_IS_COPY,
	flotillav1.ErrorReason_ERROR_REASON_PERMISSION_DENIED,
	flotillav1.ErrorReason_ERROR_REASON_UNAUTHENTICATED,
}

// WorkOptions for Client.Work. Queue and Topics are required.
type WorkOptions struct {
	Queue string
	// Topics are names, or prefixes followed by "*".
	Topics []string
	// Parallel is how many handlers run at a time, up to 1,000. Default: 1.
	Parallel int
	// Lease is how long after a worker's death its jobs are redelivered. Leases are extended in the background. Default:
	// 30 s. From 100 ms to 12 hours.
	Lease time.Duration
	// Start is where the queue begins in topics that are new to it: Latest or AtTime. Default: the earliest record.
	Start Start
	// OrderByKey asks for one job of a key at a time, in the order of the log. An existing queue must have this order.
	OrderByKey bool

	// The other fields apply only if this worker creates the queue.

	// DeliveriesMax is the number of failed attempts after which a job becomes a dead letter. Default: 5.
	DeliveriesMax int32
	// RetryDelay is the delay before the first retry. It doubles up to RetryDelayMax. Defaults: 1 s and 5 min.
	RetryDelay, RetryDelayMax time.Duration
	// DeadLetterTopic is by default the queue's name followed by ".dead".
	DeadLetterTopic string
}

func (o *WorkOptions) takeRequest() (*flotillav1.TakeRequest, error) {
	const invalid = flotillav1.ErrorReason_ERROR_REASON_INVALID_ARGUMENT
	lease := cmp.Or(o.Lease, defaultLease)
	if o.Parallel < 0 || o.Parallel > parallelMax {
		return nil, newError(invalid, "Parallel is %d; it has to be 1 to %d", o.Parallel, parallelMax)
	}
	if lease < leaseMin || lease > leaseMax {
		return nil, newError(invalid, "Lease is %v; it has to be %v to %v", lease, leaseMin, leaseMax)
	}
	settings := &flotillav1.QueueSettings{DeliveriesMax: o.DeliveriesMax, RetryDelayMs: o.RetryDelay.Milliseconds(),
		RetryDelayMsMax: o.RetryDelayMax.Milliseconds(), DeadLetterTopic: o.DeadLetterTopic}
	if o.OrderByKey {
		settings.Order = flotillav1.QueueOrder_QUEUE_ORDER_KEY
	}
	return &flotillav1.TakeRequest{Queue: o.Queue, Topics: o.Topics, LeaseMs: *milliseconds(lease), MaxWaitMs: milliseconds(takeWait),
		Start: o.Start.position, Settings: settings, ReceiveBytesMax: receiveBytesMax, Concurrent: o.Parallel > 1}, nil
}

// Work is a worker of a work queue: it calls handle for each job. A job is done when handle returns nil. It is retried
// when handle returns an error or panics, or its transaction fails. See also Reject and RetryAfter.
//
// When ctx ends or the client is closed, Work lets the running handlers finish, releases the jobs that have not started,
// settles all, and returns nil. It stops in the same way on an error that a retry cannot fix, and returns that. Once it
// has reached the cluster it waits out any outage. A misconfigured output topic is such an error, and uses no attempt.
//
// The handler's context continues the record's trace, and is not cancelled with ctx. A handler stops its worker by
// cancelling ctx: after Client.Close in a handler, the running jobs are redelivered.
func (c *Client) Work(ctx context.Context, options WorkOptions, handle func(context.Context, Job) error) error {
	request, err := options.takeRequest()
	if err != nil {
		return err
	}
	w := &worker{leases: newLeases(ctx, c, request, max(options.Parallel, 1)), handle: handle, ended: make(chan struct{})}
	defer close(w.ended)
	defer w.stop()
	c.open.add(w)
	defer c.open.remove(w)
	if c.closing.Err() != nil {
		return ErrClosed
	}
	defer context.AfterFunc(c.closing, w.stop)()
	return w.run(context.WithoutCancel(ctx))
}

type worker struct {
	*leases
	handle     func(context.Context, Job) error
	goroutines sync.Map // the ids of those that run handlers
	ended      chan struct{}
}

func (w *worker) run(ctx context.Context) error {
	var settler, handlers sync.WaitGroup
	running, endSettler := context.WithCancel(ctx)
	settler.Go(func() { w.settleUntil(running) })
	for w.stopped.Err() == nil {
		for _, leased := range w.take(ctx) {
			handlers.Go(func() { w.serve(ctx, leased) })
		}
	}
	w.change(func() {}) // no Take will carry the outcomes
	w.waits.end()
	handlers.Wait()
	endSettler()
	settler.Wait()
	return w.err
}

func (w *worker) serve(ctx context.Context, leased *flotillav1.Job) {
	id := goroutineID()
	w.goroutines.Store(id, nil)
	defer w.goroutines.Delete(id)
	outcome := &flotillav1.Outcome{Kind: flotillav1.OutcomeKind_OUTCOME_KIND_RETRY, Error: "the handler called runtime.Goexit"}
	defer func() { w.finish(leased, outcome) }()
	succeeded, err := w.attempt(ctx, leased)
	if err == nil {
		outcome = succeeded
		return
	}
	outcome, chosen := outcomeOf(err)
	if !chosen {
		slog.Warn("flotilla: a job failed", "queue", w.request.Queue, "job", jobName(leased), "attempt", leased.Attempt, "error", textOf(err))
	}
}

// The outcome is nil if the job's transaction has taken its place.
func (w *worker) attempt(ctx context.Context, leased *flotillav1.Job) (*flotillav1.Outcome, error) {
	writes, err := collectWrites(func(transaction *Transaction) (err error) {
		defer func() {
			if cause := recover(); cause != nil {
				err = fmt.Errorf("panic: %s\n%s", textOf(cause), debug.Stack())
			}
		}()
		job := fromLeased(leased, transaction)
		return w.handle(job.Context(ctx), job)
	})
	if err != nil {
		return nil, err
	}
	if len(writes) == 0 {
		return &flotillav1.Outcome{Kind: flotillav1.OutcomeKind_OUTCOME_KIND_DONE}, nil
	}
	response, err := w.client.Transactions.Commit(ctx,
		&flotillav1.CommitRequest{Writes: writes, Queue: w.request.Queue, Receipts: [][]byte{leased.Receipt}})
	if isMisconfigured(err) {
		w.fail(err)
		return &flotillav1.Outcome{Kind: flotillav1.OutcomeKind_OUTCOME_KIND_RELEASE}, nil
	}
	if err == nil && !response.Committed {
		slog.Warn("flotilla: a job is stale, and its transaction was not committed", "queue", w.request.Queue, "job", jobName(leased))
	}
	return nil, err
}

// Whether a commit has failed because of its topic or the worker's credentials, so that the next job would fail too.
func isMisconfigured(err error) bool {
	var failure *Error
	if !errors.As(err, &failure) {
		return false
	}
	field := failure.Metadata["field"]
	return slices.Contains(misconfiguredReasons, failure.Reason) || field == "topic" || field == "topic.name"
}

// Waits until Work has returned, unless one of its handlers is the caller.
func (w *worker) awaitEnd(ctx context.Context) {
	if _, inHandler := w.goroutines.Load(goroutineID()); !inHandler {
		waitFor(ctx, w.ended)
	}
}
