package flotilla

import (
	"cmp"
	"context"
	"errors"
	"io"
	"iter"
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"flotilla.internal/flotilla/flotillav1"
)

// Start is where to begin in a partition. The zero value is the earliest record.
type Start struct{ position *flotillav1.StartPosition }

// Latest begins with the first record that is written from now on.
func Latest() Start {
	return Start{&flotillav1.StartPosition{Position: &flotillav1.StartPosition_Point{Point: flotillav1.StartPoint_START_POINT_LATEST}}}
}

// AtOffset begins at this offset, in each partition that is read. It is not for consumer groups.
func AtOffset(offset int64) Start {
	return Start{&flotillav1.StartPosition{Position: &flotillav1.StartPosition_Offset{Offset: offset}}}
}

// AtTime begins with the first record whose timestamp is at or after this time.
func AtTime(at time.Time) Start {
	return Start{&flotillav1.StartPosition{Position: &flotillav1.StartPosition_TimestampMs{TimestampMs: max(0, at.UnixMilli())}}}
}

// ReaderOptions may be nil.
type ReaderOptions struct {
	// Start is looked up once, when the reader is first used. Default: the earliest record.
	Start Start
	// Partitions to read, at most 1,000. Default: all, including those that are added later.
	Partitions []int32
	// UntilEnd ends the loops once all records are read that were there when reading began.
	UntilEnd bool
	// MaxRecords is the most records in a batch. Default: 2,000.
	MaxRecords int
	// IsolationLevel READ_UNCOMMITTED also returns the records of open and aborted transactions. Default: READ_COMMITTED.
	IsolationLevel flotillav1.IsolationLevel
}

// Reader reads a topic without a consumer group, and commits nothing. One goroutine runs Records, Batches or Poll; any
// goroutine may call the other methods.
type Reader struct {
	poller       *poller
	subscription *subscription
}

// Reader makes no call until it is first used. Options may be nil.
func (c *Client) Reader(topic string, options *ReaderOptions) *Reader {
	s := &subscription{client: c, topic: &flotillav1.TopicRef{Name: topic}, options: *cmp.Or(options, &ReaderOptions{})}
	return &Reader{poller: newPoller(c, s, "topic", topic), subscription: s}
}

// Records waits for records and yields them, until ctx ends, the reader is stopped or at its end, or an error comes,
// which is the last thing that the loop gets. A loop that is left closes its stream, so it needs no Close. The next loop
// continues after the last record that was returned.
func (r *Reader) Records(ctx context.Context) iter.Seq2[Record, error] { return r.poller.records(ctx) }

// Batches is Records with up to MaxRecords records at a time, and never none.
func (r *Reader) Batches(ctx context.Context) iter.Seq2[[]Record, error] {
	return r.poller.batches(ctx)
}

// Poll returns up to MaxRecords records as soon as there are any, and none after the timeout or at the end.
func (r *Reader) Poll(ctx context.Context, timeout time.Duration) ([]Record, error) {
	return r.poller.poll(ctx, timeout)
}

// AtEnd reports whether a reader with UntilEnd has returned all records.
func (r *Reader) AtEnd() bool {
	r.poller.mu.Lock()
	defer r.poller.mu.Unlock()
	return r.subscription.atEnd()
}

// Seek makes the record at this offset the next one of the partition.
func (r *Reader) Seek(ctx context.Context, partition TopicPartition, offset int64) error {
	if err := checkSeekOffset(offset); err != nil {
		return err
	}
	return r.withCursors(ctx, []TopicPartition{partition}, func(name TopicPartition, c *cursor) {
		r.subscription.buffer.drop(name, offset)
		*c = cursor{position: offset, paused: c.paused}
	})
}

// Pause holds back the records of these partitions until Resume.
func (r *Reader) Pause(ctx context.Context, partitions ...TopicPartition) error {
	return r.withCursors(ctx, partitions, func(name TopicPartition, c *cursor) {
		position := r.subscription.buffer.drop(name, c.position)
		c.paused, c.ended, c.position = true, c.ended && position == c.position, position
	})
}

// Resume continues with the first record that Pause held back.
func (r *Reader) Resume(ctx context.Context, partitions ...TopicPartition) error {
	return r.withCursors(ctx, partitions, func(_ TopicPartition, c *cursor) { c.paused = false })
}

// Assignment returns the partitions that are read, in order.
func (r *Reader) Assignment(ctx context.Context) (partitions []TopicPartition, err error) {
	r.poller.mu.Lock()
	defer r.poller.mu.Unlock()
	err = r.subscription.resolveStart(ctx, callPolicy{})
	return slices.SortedFunc(maps.Keys(r.subscription.cursors), comparePartitions), err
}

// Stop ends the loop after its current record or batch, for good; Poll returns ErrClosed.
func (r *Reader) Stop() { r.poller.stop() }

// Close stops the reader and closes its stream.
func (r *Reader) Close() error { return r.poller.close() }

// The next fetch opens a new stream.
func (r *Reader) withCursors(ctx context.Context, partitions []TopicPartition, change func(TopicPartition, *cursor)) error {
	r.poller.mu.Lock()
	defer r.poller.mu.Unlock()
	s := r.subscription
	if err := s.resolveStart(ctx, callPolicy{}); err != nil {
		return err
	}
	if err := changeAll(s.cursors, partitions, change); err != nil {
		return err
	}
	return s.release()
}

// subscription is the source of a Reader.
type subscription struct {
	client  *Client
	topic   *flotillav1.TopicRef // with its id, once the start is resolved
	options ReaderOptions
	cursors map[TopicPartition]*cursor // nil: the start is not resolved yet
	buffer  recordBuffer

	events      chan subscribeEvent // nil: no stream is open
	closeStream context.CancelFunc
	started     bool                  // the stream has had an event
	node        *atomic.Pointer[node] // of the stream
}

type cursor struct {
	position    int64 // the next offset to fetch
	readSinceMs int64
	paused      bool
	ended       bool
}

type subscribeEvent = streamEvent[flotillav1.SubscribeResponse]

func (s *subscription) take(ctx context.Context, limit int, deadline time.Time) ([]Record, error) {
	if err := s.resolveStart(ctx, callPolicy{once: true}); err != nil {
		return nil, err
	}
	if len(s.buffer) == 0 {
		if err := s.receive(ctx, waitBefore(deadline, fetchWaitMax)); err != nil {
			return nil, err
		}
	}
	return s.buffer.take(cmp.Or(limit, max(0, s.options.MaxRecords), defaultMaxRecords)), nil
}

func (s *subscription) markProcessed() {}

func (s *subscription) release() error {
	if s.events != nil {
		s.closeStream()
		s.events = nil
	}
	return nil
}

func (s *subscription) atEnd() bool {
	for _, c := range s.cursors {
		if !c.ended {
			return false
		}
	}
	return s.cursors != nil && len(s.buffer) == 0
}

// Turns the start into offsets once, so that a reopened stream does not skip ahead to a newer end.
func (s *subscription) resolveStart(ctx context.Context, policy callPolicy) error {
	if s.cursors != nil {
		return nil
	}
	topic, err := s.client.describeTopic(ctx, s.topic.Name, policy)
	if err != nil {
		return err
	}
	if topic.ReplicationFactor == 1 {
		s.client.nodes.readsUnreplicated.Store(true)
	}
	partitions := s.options.Partitions
	if len(partitions) == 0 {
		partitions = nil
		for partition := range topic.PartitionCount {
			partitions = append(partitions, partition)
		}
	}
	request := &flotillav1.ListOffsetsRequest{IsolationLevel: s.options.IsolationLevel}
	for _, partition := range partitions {
		request.Items = append(request.Items,
			&flotillav1.ListOffsetsItem{Topic: topic.Topic, Partition: partition, Position: s.options.Start.position})
	}
	policy.resultError = firstError[*flotillav1.ListOffsetsResult]
	response, err := s.client.consume.ListOffsets(ctx, request, policy)
	if err != nil {
		return err
	}
	s.topic, s.cursors = topic.Topic, map[TopicPartition]*cursor{}
	for _, result := range response.Results {
		s.cursorOf(result.Offsets.GetPartition()).position = result.Offsets.GetOffset()
	}
	return nil
}

// A partition that was added to the topic gets a cursor with its first records.
func (s *subscription) cursorOf(partition int32) *cursor {
	name := TopicPartition{s.topic.Name, partition}
	if s.cursors[name] == nil {
		s.cursors[name] = &cursor{}
	}
	return s.cursors[name]
}

// Handles events until there are records, or the wait is over.
func (s *subscription) receive(ctx context.Context, wait time.Duration) error {
	timeout := time.After(wait)
	for len(s.buffer) == 0 {
		if s.options.UntilEnd && s.atEnd() {
			return errAtEnd
		}
		if s.events != nil && s.started {
			if n := s.client.nodes.pickInRack(ctx); n != nil && n != s.node.Load() {
				_ = s.release() // never fails; the next stream goes to that node
			}
		}
		if s.events == nil {
			s.openStream(ctx)
		}
		var event subscribeEvent
		select {
		case event = <-s.events:
		default: // an event that is ready goes before a wait of zero
			select {
			case event = <-s.events:
			case <-timeout:
				if s.events != nil && !s.started { // silence is a success only on a stream that has started
					return errConnecting
				}
				return nil
			case <-ctx.Done():
				return nil
			}
		}
		s.started = true
		if err := s.apply(event); err != nil {
			_ = s.release() // never fails
			return err
		}
	}
	return nil
}

func (s *subscription) apply(event subscribeEvent) error {
	if errors.Is(event.err, io.EOF) && s.options.UntilEnd && len(s.entries()) == 0 {
		return s.release() // only paused partitions are left
	}
	if event.err != nil {
		return errorFrom(event.err, nil)
	}
	switch event := event.response.Event.(type) {
	case *flotillav1.SubscribeResponse_Batches:
		fetched := event.Batches
		c := s.cursorOf(fetched.Partition)
		c.position, c.readSinceMs = fetched.NextOffset, fetched.ReadSinceMs
		s.buffer = appendFetched(nil, TopicPartition{s.topic.Name, fetched.Partition}, fetched)
	case *flotillav1.SubscribeResponse_Ended:
		s.cursorOf(event.Ended.Partition).ended = true
	case *flotillav1.SubscribeResponse_PartitionError:
		if failure := errorOf(event.PartitionError.Error); failure != nil {
			return failure
		}
	}
	return nil
}

// One for each partition to read. An entry without partitions stands for all that no other entry names: the new ones.
func (s *subscription) entries() (entries []*flotillav1.SubscribeTopic) {
	for name, c := range s.cursors {
		if !c.paused && !c.ended {
			entries = append(entries, &flotillav1.SubscribeTopic{
				Topic: s.topic, Partitions: []int32{name.Partition}, Start: AtOffset(c.position).position, ReadSinceMs: c.readSinceMs})
		}
	}
	if len(s.options.Partitions) == 0 && !s.options.UntilEnd && len(entries) == len(s.cursors) && len(entries) < requestItemsMax {
		entries = append(entries, &flotillav1.SubscribeTopic{Topic: s.topic})
	}
	return entries
}

// Opens none while there is no partition to read. The stream outlives the Poll that opens it.
func (s *subscription) openStream(ctx context.Context) {
	request := &flotillav1.SubscribeRequest{
		Topics: s.entries(), UntilEnd: s.options.UntilEnd, ReceiveBytesMax: receiveBytesMax, CheckReadTime: true,
		IsolationLevel: s.options.IsolationLevel}
	if len(request.Topics) == 0 {
		return
	}
	ctx, s.closeStream = context.WithCancel(context.WithoutCancel(ctx))
	s.events, s.started, s.node = make(chan subscribeEvent), false, new(atomic.Pointer[node])
	policy := callPolicy{picked: s.node.Store}
	go func(events chan<- subscribeEvent) {
		stream, err := s.client.consume.Subscribe(ctx, request, policy)
		forward(ctx, stream, err, events)
	}(s.events)
}
