package flotilla

import (
	"cmp"
	"context"
	"errors"
	"iter"
	"maps"
	"slices"
	"time"

	"flotilla.internal/flotilla/flotillav1"
)

const (
	defaultSession     = 30 * time.Second
	defaultHandlingMax = 5 * time.Minute
	defaultMaxRecords  = 2000
)

// ConsumerOptions may be nil.
type ConsumerOptions struct {
	// Start is where to begin in partitions without a committed offset: Latest or AtTime. Default: the earliest record.
	Start Start
	// FromLatest is short for Start: Latest().
	FromLatest bool
	// MaxRecords is the most records in a batch, and the most that are delivered again when the process is killed.
	// Default: 2,000, and fewer when they take longer than a second.
	MaxRecords int
	// Session is the session timeout: how long after a member was killed its partitions go to others. Default: 30 s. From
	// 5 s to an hour.
	Session time.Duration
	// HandlingMax is how long one record or batch may take. After that its partitions go to others. Default: 5 min.
	HandlingMax time.Duration
	// Instance makes this a static member. Close does not start a rebalance: a process that starts with the same instance
	// within the session timeout gets the same partitions at once.
	Instance string
	// ManualCommit turns auto-commit off: only Commit commits.
	ManualCommit bool
	// OnAssigned is called before the first record of these partitions, and may call Seek or Pause.
	OnAssigned RebalanceFunc
	// OnRevoked is called before partitions go to another member, and with all partitions when the consumer leaves the
	// group. The consumer still owns them, so Commit works.
	OnRevoked RebalanceFunc
	// OnLost is called when it is too late to commit: the session has expired, or the offsets were reset.
	OnLost RebalanceFunc
	// OnNotice is called with notices, such as for records that were deleted before the group read them. Default: a
	// warning by log/slog, once for each text.
	OnNotice func(*flotillav1.PollNotice)
}

// RebalanceFunc is called with at least one partition, inside Poll or a loop, and never while a handler runs. Its error
// ends the Poll or the loop.
type RebalanceFunc func(ctx context.Context, partitions []TopicPartition) error

// Such a consumer is self-fetching from the start, because only JoinGroup names partitions.
func (o *ConsumerOptions) needsAssignment() bool {
	return o.ManualCommit || o.OnAssigned != nil || o.OnRevoked != nil || o.OnLost != nil
}

// Consumer is a member of a consumer group: each partition of the topics is with one member at a time. One goroutine
// runs Records, Batches or Poll; any goroutine may call the other methods.
//
// A record is processed when the loop asks for the next one, and a batch when the next one is asked for. With
// auto-commit, processed records are committed before each fetch, before a revocation, and on leaving the group.
//
// Record.LostDeliveries is counted only for a consumer without ManualCommit and rebalance callbacks, and only until its
// first Commit, Seek, Pause, Resume or Assignment.
type Consumer struct {
	poller *poller
	member *member
}

// Consumer joins the group when it is first used. Topics are names, or prefixes followed by "*". Options may
// be nil.
func (c *Client) Consumer(group string, topics []string, options *ConsumerOptions) *Consumer {
	m := newMember(c, group, topics, *cmp.Or(options, &ConsumerOptions{}))
	m.poller = newPoller(c, m, "group", group)
	return &Consumer{poller: m.poller, member: m}
}

// Consume calls handle for each record of a topic, as a member of a group with default options. See Consumer.Run.
func (c *Client) Consume(ctx context.Context, group, topic string, handle func(context.Context, Record) error) error {
	return c.Consumer(group, []string{topic}, nil).Run(ctx, handle)
}

// Run calls handle for each record, and then closes the consumer. It returns nil when ctx ends or the client is closed.
// It returns the first error of handle, whose record will be delivered again.
//
// The handler's context continues the record's trace. It is not cancelled with ctx, so that a shutdown lets the current
// record finish.
func (c *Consumer) Run(ctx context.Context, handle func(context.Context, Record) error) error {
	uncancelled := context.WithoutCancel(ctx)
	return handleAndClose(c, c.Records(ctx), func(record Record) error { return handle(record.Context(uncancelled), record) })
}

// Handles records or batches until the first error, and then closes the consumer.
func handleAndClose[T any](c *Consumer, loop iter.Seq2[T, error], handle func(T) error) (err error) {
	for next, failure := range loop {
		if err = failure; err == nil {
			err = handle(next)
		}
		if err != nil {
			break
		}
	}
	if closeErr := c.Close(); closeErr != nil {
		return errors.Join(err, closeErr)
	}
	return err
}

// Records waits for records and yields them, until ctx ends, the consumer is stopped, or an error comes, which is the
// last thing that the loop gets.
//
// A loop that is left, by break, return, panic, an error or the end of ctx, commits what was processed and leaves the
// group at once. The record at which it was left is delivered again. The next loop joins the group again.
func (c *Consumer) Records(ctx context.Context) iter.Seq2[Record, error] {
	return c.poller.records(ctx)
}

// Batches is Records with up to MaxRecords records at a time, and never none.
func (c *Consumer) Batches(ctx context.Context) iter.Seq2[[]Record, error] {
	return c.poller.batches(ctx)
}

// Poll returns up to MaxRecords records as soon as there are any, and none after the timeout, which a call in flight may
// overrun. The batch is processed when Poll is called again, so Close does not commit the last one.
func (c *Consumer) Poll(ctx context.Context, timeout time.Duration) ([]Record, error) {
	return c.poller.poll(ctx, timeout)
}

// Commit commits all records that were returned so far, including the current record or batch. It fails with FENCED if a
// partition with such records was lost; the other partitions are committed nevertheless.
func (c *Consumer) Commit(ctx context.Context) error {
	return c.poller.do(func() error { return c.member.commitReturned(ctx) })
}

// Seek makes the record at this offset the next one of an assigned partition. The committed offset never moves back.
func (c *Consumer) Seek(ctx context.Context, partition TopicPartition, offset int64) error {
	if err := checkSeekOffset(offset); err != nil {
		return err
	}
	return c.withAssigned(ctx, []TopicPartition{partition}, func(_ TopicPartition, p *assigned) { c.member.seek(p, offset) })
}

// Pause holds back the records of assigned partitions until Resume, or until a rebalance takes the partition away. The
// consumer keeps them as long as it polls.
func (c *Consumer) Pause(ctx context.Context, partitions ...TopicPartition) error {
	return c.withAssigned(ctx, partitions, func(_ TopicPartition, p *assigned) {
		p.paused, p.position = true, c.member.buffer.drop(p.name, p.position)
	})
}

// Resume continues with the first record that Pause held back.
func (c *Consumer) Resume(ctx context.Context, partitions ...TopicPartition) error {
	return c.withAssigned(ctx, partitions, func(_ TopicPartition, p *assigned) { p.paused = false })
}

// Assignment returns the partitions that the consumer owns now, in order.
func (c *Consumer) Assignment(ctx context.Context) (partitions []TopicPartition, err error) {
	err = c.poller.do(func() error {
		err := c.member.needAssignment(ctx)
		partitions = slices.SortedFunc(maps.Keys(c.member.partitions), comparePartitions)
		return err
	})
	return partitions, err
}

// Stop ends the loop after its current record or batch, for good; Poll returns ErrClosed. The consumer stays a member
// until Close, so a last Commit works.
func (c *Consumer) Stop() { c.poller.stop() }

// Close stops the consumer, commits what was processed unless ManualCommit is set, and leaves the group, so that others
// take over at once. With ManualCommit or a rebalance callback it first waits up to 30 seconds for a handler that runs in
// another goroutine. It also returns the error of the last loop, if that could not leave the group.
func (c *Consumer) Close() error {
	c.Stop()
	if c.member.options.needsAssignment() {
		grace, cancel := context.WithTimeout(context.Background(), handlerGracePeriod)
		defer cancel()
		c.poller.awaitLoop(grace)
	}
	return c.poller.close()
}

func (c *Consumer) withAssigned(ctx context.Context, partitions []TopicPartition, change func(TopicPartition, *assigned)) error {
	return c.poller.do(func() error {
		if err := c.member.needAssignment(ctx); err != nil {
			return err
		}
		return changeAll(c.member.partitions, partitions, change)
	})
}
