package flotilla

import (
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"flotilla.internal/flotilla/flotillav1"
)

const (
	retryDelayMax = 30 * 24 * time.Hour
	// A dead letter keeps no more of an error.
	errorBytesMax = 1024
)

// Job is a record that a work queue has leased to this worker.
type Job struct {
	Record
	// Delivery counts from 1. Attempt counts from 1 to the queue's DeliveriesMax.
	Delivery, Attempt int
	// Suspect means that an earlier lease expired, so this may be a poison record. No other job starts while it runs.
	Suspect bool
	// Redriven means that the job was a dead letter.
	Redriven bool
	// Transaction buffers records that are committed together with the job, when the handler returns nil.
	Transaction *Transaction
}

func fromLeased(leased *flotillav1.Job, transaction *Transaction) Job {
	stored := &flotillav1.Record{Key: leased.Key, Value: leased.Value, Headers: leased.Headers, TimestampMs: leased.TimestampMs}
	return Job{
		Record:      fromStored(stored, TopicPartition{leased.Topic, leased.Partition}, leased.Offset, leased.AppendTimestampMs),
		Delivery:    int(leased.Delivery),
		Attempt:     int(leased.Attempt),
		Suspect:     leased.Suspect,
		Redriven:    leased.Redriven,
		Transaction: transaction,
	}
}

func jobName(leased *flotillav1.Job) string {
	return fmt.Sprintf("%s/%d@%d", leased.Topic, leased.Partition, leased.Offset)
}

// NotBefore is the header with which queues deliver a record no earlier than this time.
func NotBefore(when time.Time) Header {
	roundedUp := when.Add(time.Millisecond - 1).UnixMilli()
	return Header{Key: "flotilla-not-before", Value: strconv.AppendInt(nil, max(0, roundedUp), 10)}
}

// Delay is NotBefore, counted from now.
func Delay(delay time.Duration) Header { return NotBefore(time.Now().Add(delay)) }

// Reject wraps a handler's error: the job can never succeed, and becomes a dead letter at once.
func Reject(err error) error {
	return &outcomeError{cause: err, kind: flotillav1.OutcomeKind_OUTCOME_KIND_REJECT}
}

// RetryAfter wraps a handler's error: the attempt has failed, and the next one is after this delay, at most 30 days.
func RetryAfter(delay time.Duration, err error) error {
	delayMs := min(max(delay, 0), retryDelayMax).Milliseconds()
	return &outcomeError{cause: err, kind: flotillav1.OutcomeKind_OUTCOME_KIND_RETRY, delayMs: &delayMs}
}

// An error with which a handler has chosen the outcome.
type outcomeError struct {
	cause   error // may be nil
	kind    flotillav1.OutcomeKind
	delayMs *int64
}

func (e *outcomeError) Error() string {
	if e.cause == nil {
		return "the handler gave no reason"
	}
	return textOf(e.cause)
}

func (e *outcomeError) Unwrap() error { return e.cause }

// The outcome of a failed attempt, without the receipt, and whether the handler has chosen it.
func outcomeOf(err error) (*flotillav1.Outcome, bool) {
	text := textOf(err)
	outcome := &flotillav1.Outcome{
		Kind:  flotillav1.OutcomeKind_OUTCOME_KIND_RETRY,
		Error: strings.ToValidUTF8(text[:min(len(text), errorBytesMax)], "?"),
	}
	chosen := outcomeErrorIn(err)
	if chosen != nil {
		outcome.Kind, outcome.DelayMs = chosen.kind, chosen.delayMs
	}
	return outcome, chosen != nil
}

// The methods of a handler's error can panic, typically on a nil pointer. That must not end the program.
func outcomeErrorIn(err error) (chosen *outcomeError) {
	defer func() { _ = recover() }()
	errors.As(err, &chosen)
	return chosen
}

// Of a handler's error, or of the value of its panic.
func textOf(failure any) (text string) {
	defer func() {
		if recover() != nil {
			text = fmt.Sprintf("%T (its message is unprintable)", failure)
		}
	}()
	if err, ok := failure.(error); ok {
		return err.Error()
	}
	return fmt.Sprint(failure)
}
