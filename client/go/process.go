package flotilla

import (
	"context"
	"log/slog"
	"time"

	"flotilla.internal/flotilla/flotillav1"
)

// ProcessOptions for Client.Process. Group and Topics are required; the other fields are those of ConsumerOptions.
type ProcessOptions struct {
	Group string
	// Topics are names, or prefixes followed by "*".
	Topics      []string
	Start       Start
	MaxRecords  int
	Session     time.Duration
	HandlingMax time.Duration
	Instance    string
	OnNotice    func(*flotillav1.PollNotice)
}

// Process is exactly-once processing as a member of a group. It calls body for each batch. When body returns nil, the
// records that it has sent and the batch's offsets are committed in one transaction. A batch that was not committed is
// redelivered, so body may run more than once for a record.
//
// It returns nil when ctx ends or the client is closed. It returns the first error of body, or a permanent error of a
// commit; nothing of that batch is committed. The context of body is not cancelled with ctx, so that a shutdown lets the
// current batch finish.
func (c *Client) Process(ctx context.Context, options ProcessOptions, body func(context.Context, []Record, *Transaction) error) error {
	consumer := c.Consumer(options.Group, options.Topics, &ConsumerOptions{Start: options.Start, MaxRecords: options.MaxRecords,
		Session: options.Session, HandlingMax: options.HandlingMax, Instance: options.Instance, OnNotice: options.OnNotice})
	consumer.member.transactional, consumer.member.selfFetching = true, false // a transaction commits the token of a Poll
	uncancelled := context.WithoutCancel(ctx)
	return handleAndClose(consumer, consumer.Batches(ctx), func(batch []Record) error {
		return consumer.transact(uncancelled, func(t *Transaction) error { return body(uncancelled, batch, t) })
	})
}

// Commits the last Poll response together with what body sends. Whatever the outcome, the next Poll starts at the
// committed offsets, so a rejected commit or a transient error is only logged.
func (c *Consumer) transact(ctx context.Context, body func(*Transaction) error) (err error) {
	request := c.commitRequest()
	if request == nil {
		return nil
	}
	if request.Writes, err = collectWrites(body); err != nil {
		return err
	}
	if c.commitRequest() == nil { // Close did not wait for body
		return nil
	}
	response, err := c.member.client.Transactions.Commit(ctx, request)
	if err == nil && !response.Committed {
		slog.Warn("flotilla: a batch was not committed", "group", request.Group, "reason", response.Message)
	}
	if transientError(err) != nil {
		slog.Warn("flotilla: a commit failed; its batch is redelivered unless it was committed", "group", request.Group, "error", err)
		return nil
	}
	return err
}

// Nil: the consumer was closed meanwhile.
func (c *Consumer) commitRequest() *flotillav1.CommitRequest {
	c.poller.mu.Lock()
	defer c.poller.mu.Unlock()
	m := c.member
	if m.session == nil {
		return nil
	}
	return &flotillav1.CommitRequest{Group: m.group, Member: m.id, Done: m.token}
}
