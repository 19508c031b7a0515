package flotilla

import (
	"context"
	"errors"
	"iter"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"flotilla.internal/flotilla/flotillav1"
)

const (
	// A fetch holds the poller's lock, so Seek or Resume from another goroutine waits at most this long.
	fetchWaitMax = 500 * time.Millisecond
	// A wait is logged once it has lasted this long.
	logWaitAfter = 3 * time.Second
)

// What a Consumer and a Reader do differently. All methods are called with the poller's lock held.
type source interface {
	// Returns up to `limit` records (0: a batch). Without buffered ones it makes one attempt to fetch some, and waits for
	// them until the deadline at the latest (zero: none). errAtEnd ends a loop.
	take(ctx context.Context, limit int, deadline time.Time) ([]Record, error)
	// All records that were returned are processed.
	markProcessed()
	// Releases what is held in the cluster. A later take starts again.
	release() error
}

var (
	errAtEnd = errors.New("flotilla: all partitions are read to the end")
	// Neither a success nor a failure of the cluster.
	errConnecting = errors.New("flotilla: the stream has not started yet")
	errInLoop     = errors.New("flotilla: the consumer is in a loop already; make one for each goroutine")
)

// An error of a callback, which is never retried.
type callbackError struct{ error }

func (e callbackError) Unwrap() error { return e.error }

// poller has the loops, retries and shutdown that Consumer and Reader share.
type poller struct {
	retrier
	source  source
	stopped context.Context
	stop    context.CancelFunc
	loop    atomic.Pointer[loop] // nil: none is running

	// Held while fetching, and not while a handler or a callback runs.
	mu         sync.Mutex
	releaseErr error // of the last loop, for close
}

type loop struct {
	goroutine string
	ended     chan struct{}
}

func newPoller(client *Client, source source, logAttributes ...any) *poller {
	p := &poller{client: client, waits: waitLog{attributes: logAttributes}, source: source}
	p.stopped, p.stop = context.WithCancel(context.Background())
	return p
}

func (p *poller) records(ctx context.Context) iter.Seq2[Record, error] {
	return func(yield func(Record, error) bool) {
		if err := p.run(ctx, 1, func(records []Record) bool { return yield(records[0], nil) }); err != nil {
			yield(Record{}, err)
		}
	}
}

func (p *poller) batches(ctx context.Context) iter.Seq2[[]Record, error] {
	return func(yield func([]Record, error) bool) {
		if err := p.run(ctx, 0, func(records []Record) bool { return yield(slices.Clone(records), nil) }); err != nil {
			yield(nil, err)
		}
	}
}

// Returns no error once handle has returned false.
func (p *poller) run(ctx context.Context, limit int, handle func([]Record) bool) error {
	if p.isStopped() {
		return ErrClosed
	}
	running := &loop{goroutine: goroutineID(), ended: make(chan struct{})}
	if !p.loop.CompareAndSwap(nil, running) {
		return errInLoop
	}
	left := true // by break, panic, an error or the end of ctx
	defer func() { p.endLoop(running, left) }()
	p.client.open.add(p)
	calls, cancel := p.callContext(ctx)
	defer cancel()
	p.markProcessed()
	for ctx.Err() == nil && !p.isStopped() {
		records, err := p.next(ctx, calls, limit, time.Time{})
		switch {
		case errors.Is(err, errAtEnd):
			return nil
		case err != nil && calls.Err() == nil:
			return err
		case err == nil:
			if !handle(records) {
				return nil
			}
			p.markProcessed()
		}
	}
	left = !p.isStopped()
	return nil
}

func (p *poller) endLoop(running *loop, left bool) {
	defer close(running.ended)
	defer p.loop.Store(nil)
	p.waits.end()
	p.failingSince = time.Time{}
	if left {
		p.mu.Lock()
		defer p.mu.Unlock()
		p.releaseErr = p.source.release()
		p.client.open.remove(p)
	}
}

func (p *poller) poll(ctx context.Context, timeout time.Duration) ([]Record, error) {
	if p.loop.Load() != nil {
		return nil, errInLoop
	}
	if p.isStopped() {
		return nil, ErrClosed
	}
	p.client.open.add(p)
	calls, cancel := p.callContext(ctx)
	defer cancel()
	p.markProcessed()
	records, err := p.next(ctx, calls, 0, time.Now().Add(timeout))
	switch {
	case err == nil || errors.Is(err, errAtEnd):
		return slices.Clone(records), nil
	case p.isStopped():
		return nil, ErrClosed
	case ctx.Err() != nil:
		return nil, gaveUp(ctx, nil)
	}
	return nil, err
}

// Runs a call such as Seek or Commit, with the lock held.
func (p *poller) do(action func() error) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.client.open.add(p)
	return action()
}

// The context of fetches ends with ctx, Stop and Client.Close. It has no deadline, because a broker answers at once
// during the last half second before one.
func (p *poller) callContext(ctx context.Context) (context.Context, context.CancelFunc) {
	calls, cancel := context.WithCancel(context.WithoutCancel(ctx))
	detach := []func() bool{context.AfterFunc(ctx, cancel), context.AfterFunc(p.stopped, cancel), context.AfterFunc(p.client.closing, cancel)}
	return calls, func() {
		cancel()
		for _, stop := range detach {
			stop()
		}
	}
}

func (p *poller) isStopped() bool { return p.stopped.Err() != nil || p.client.closing.Err() != nil }

func (p *poller) markProcessed() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.source.markProcessed()
}

// Waits for records until the deadline (zero: none). Transient errors are retried until ctx ends, or for
// Options.Patience if it has no deadline.
func (p *poller) next(ctx, calls context.Context, limit int, deadline time.Time) ([]Record, error) {
	_, hasDeadline := ctx.Deadline()
	for {
		records, err := p.take(calls, limit, deadline)
		switch {
		case err == nil:
			p.succeeded()
		case errors.Is(err, errConnecting):
		case calls.Err() != nil || errors.As(err, &callbackError{}):
			return nil, err
		default:
			if err := p.backOff(calls, err, !hasDeadline, deadline); err != nil {
				return nil, err
			}
		}
		if len(records) > 0 || (!deadline.IsZero() && time.Until(deadline) < time.Millisecond) {
			return records, nil
		}
	}
}

func (p *poller) take(calls context.Context, limit int, deadline time.Time) ([]Record, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.isStopped() {
		<-calls.Done() // follows at once
	}
	if err := calls.Err(); err != nil {
		return nil, err
	}
	return p.source.take(calls, limit, deadline)
}

// The shorter of `most` and the time until the deadline (zero: none).
func waitBefore(deadline time.Time, most time.Duration) time.Duration {
	if deadline.IsZero() {
		return most
	}
	return max(0, min(most, time.Until(deadline)))
}

func milliseconds(duration time.Duration) *int32 {
	count := int32(duration.Milliseconds())
	return &count
}

// Waits until the running loop has ended, unless its handler is the caller.
func (p *poller) awaitLoop(ctx context.Context) {
	if running := p.loop.Load(); running != nil && running.goroutine != goroutineID() {
		waitFor(ctx, running.ended)
	}
}

func (p *poller) close() error {
	p.stop()
	p.mu.Lock()
	defer p.mu.Unlock()
	p.waits.end()
	err := errors.Join(p.releaseErr, p.source.release())
	p.releaseErr = nil
	p.client.open.remove(p)
	return err
}

// --- Fetched records

// The records that were fetched and not yet returned.
type recordBuffer []Record

func (b *recordBuffer) take(limit int) []Record {
	count := min(limit, len(*b))
	taken := (*b)[:count:count]
	*b = (*b)[count:]
	return taken
}

// Removes the records of a partition. Returns the offset of the first of them, or else `position`.
func (b *recordBuffer) drop(partition TopicPartition, position int64) int64 {
	isOfPartition := func(r Record) bool { return r.TopicPartition() == partition }
	if first := slices.IndexFunc(*b, isOfPartition); first >= 0 {
		position = (*b)[first].Offset
		*b = slices.DeleteFunc(*b, isOfPartition)
	}
	return position
}

// Changes all the partitions, or none if one is not assigned.
func changeAll[T any](states map[TopicPartition]*T, partitions []TopicPartition, change func(TopicPartition, *T)) error {
	for _, partition := range partitions {
		if states[partition] == nil {
			return newError(flotillav1.ErrorReason_ERROR_REASON_PARTITION_NOT_FOUND, "partition %v is not assigned; see Assignment", partition)
		}
	}
	for _, partition := range partitions {
		change(partition, states[partition])
	}
	return nil
}

func checkSeekOffset(offset int64) error {
	if offset < 0 {
		return newError(flotillav1.ErrorReason_ERROR_REASON_INVALID_ARGUMENT, "cannot seek to offset %d; offsets count from 0", offset)
	}
	return nil
}

// --- Logging

const (
	waitingForCluster    = "the cluster"
	waitingForPartitions = "partitions"
)

// waitLog logs a wait once, when it has lasted a few seconds.
type waitLog struct {
	attributes []any

	mu     sync.Mutex
	what   string // empty: no wait
	reason string
	timer  *time.Timer
}

func (w *waitLog) begin(what, reason string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.reason = reason
	if w.what == what {
		return
	}
	w.stopTimer()
	w.what = what
	w.timer = time.AfterFunc(logWaitAfter, func() {
		w.mu.Lock()
		reason := w.reason
		w.mu.Unlock()
		slog.With(w.attributes...).Warn("flotilla: waiting for "+what, "reason", reason)
	})
}

// A call that takes longer than the broker was asked to wait is a wait for the cluster. Stop the timer when it returns.
func (w *waitLog) watchCall(brokerWait time.Duration) *time.Timer {
	return time.AfterFunc(brokerWait+time.Second, func() { w.begin(waitingForCluster, "a call has no response yet") })
}

func (w *waitLog) end() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.stopTimer()
}

func (w *waitLog) endIf(what string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.what == what {
		w.stopTimer()
	}
}

func (w *waitLog) stopTimer() {
	if w.what != "" {
		w.timer.Stop()
		w.what = ""
	}
}
