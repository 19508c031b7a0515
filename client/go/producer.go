package flotilla

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"google.golang.org/protobuf/proto"

	"flotilla.internal/flotilla/flotillav1"
)

const (
	defaultLinger      = 5 * time.Millisecond
	defaultBufferBytes = 32 << 20

	// The memory overhead of a buffered record.
	recordOverhead = 256
	noPartition    = -1
)

// ProducerOptions may be nil.
type ProducerOptions struct {
	// Linger is how long a record waits for others to go with it, while there are not enough for a batch. Default: 5 ms.
	// Negative: not at all. At most half of the delivery timeout is used.
	Linger time.Duration
	// BufferBytes is how much memory unanswered records take; Send waits when it is used up. Default: 32 MiB.
	BufferBytes int
	// Fence is a lock to write under. The records of earlier holders fail with LOCK_FENCED once the producer is made.
	Fence *Lock
	// DeliveryTimeout is how long after the call that sent it a record fails, so it also bounds Flush and Close. A record
	// that timed out may be stored nevertheless. Default: Options.Patience, 2 minutes.
	DeliveryTimeout time.Duration
	// Compression is the codec of batches. Default: none. A batch that would not get smaller is sent uncompressed.
	Compression Compression
	// ZstdEncoder does the work for Compression Zstd: pass zstd.NewWriter(nil) of github.com/klauspost/compress/zstd.
	ZstdEncoder Encoder
}

// Producer writes records to one topic, each of them exactly once, whichever nodes fail meanwhile. Any number of
// goroutines may use it; the records of each stay in order.
type Producer struct {
	client      *Client
	topic       *flotillav1.TopicRef
	linger      time.Duration
	timeout     time.Duration
	bufferBytes int
	stop        context.CancelFunc // ends the sender
	ended       chan struct{}
	wake        chan struct{}
	closeOnce   sync.Once

	mu             sync.Mutex
	limits         recordLimits
	partitionCount int32   // the newest that is known
	waiting        []entry // for a batch
	bytes          int     // of all that are unanswered
	taken          int64   // records ever
	settled        int64   // of these, in their order
	hurry          int64   // so many of all records do not linger
	lost           int     // that were sent by Send and not stored, since anybody was told
	why            error   // of the first of them
	unreported     map[*Delivery]struct{}
	closed         bool
	closeErr       error  // until Close has returned it
	changed        signal // records were settled
}

type entry struct {
	record    *flotillav1.Record
	bytes     int
	at        time.Time
	delivery  *Delivery // nil: nobody waits for this one
	index     int32     // in the delivery
	partition int32     // explicit, or noPartition
}

// Delivery is the result of ProduceAsync.
type Delivery struct {
	producer *Producer
	metadata []RecordMetadata // nil: not asked for
	done     chan struct{}

	// Guarded by Producer.mu.
	awaited bool // its error is not for Flush to report
	left    int
	failed  int
	err     error
}

// Producer asks the cluster for a producer id, and fails when that fails: TOPIC_NOT_FOUND for example. Close it, or the
// client, when the last record is sent. Options may be nil.
func (c *Client) Producer(ctx context.Context, topic string, options *ProducerOptions) (*Producer, error) {
	options = cmp.Or(options, &ProducerOptions{})
	compressor, err := options.compressor()
	if err != nil {
		return nil, err
	}
	if options.DeliveryTimeout < 0 {
		return nil, fmt.Errorf("flotilla: ProducerOptions.DeliveryTimeout is %v; it must not be negative", options.DeliveryTimeout)
	}
	timeout := cmp.Or(options.DeliveryTimeout, c.timeout)
	p := &Producer{
		client:      c,
		topic:       &flotillav1.TopicRef{Name: topic},
		linger:      min(cmp.Or(options.Linger, defaultLinger), timeout/2),
		timeout:     timeout,
		bufferBytes: cmp.Or(options.BufferBytes, defaultBufferBytes),
		ended:       make(chan struct{}),
		wake:        make(chan struct{}, 1),
		unreported:  map[*Delivery]struct{}{},
	}
	if p.limits, err = c.recordLimits(ctx, p.topic); err != nil {
		return nil, err
	}
	s := &sender{Producer: p, compressor: compressor, partitioned: compressor.encoder != nil}
	if err = s.initProducer(ctx); err != nil {
		return nil, err
	}
	if options.Fence != nil {
		s.fence = options.Fence.Fence()
		raising := &flotillav1.RaiseFenceRequest{Name: s.fence.Name, Token: s.fence.Token, Topic: p.topic}
		if _, err = c.Coordination.RaiseFence(ctx, raising); err != nil {
			return nil, err
		}
	}
	s.ctx, p.stop = context.WithCancel(context.Background())
	c.open.add(p)
	go s.run()
	return p, nil
}

// Deliver writes records to a topic and waits until they are stored. It uses one producer with default options for each
// topic, which Close closes.
func (c *Client) Deliver(ctx context.Context, topic string, records ...Record) error {
	producer, err := c.sharedProducer(ctx, topic)
	if err != nil {
		return err
	}
	return producer.Deliver(ctx, records...)
}

// The first calls for a topic may each make a producer, because the lock is not held over I/O. One of them is kept.
func (c *Client) sharedProducer(ctx context.Context, topic string) (*Producer, error) {
	if shared, ok := c.producers.Load(topic); ok {
		return shared.(*Producer), nil
	}
	producer, err := c.Producer(ctx, topic, nil)
	if err != nil {
		return nil, err
	}
	shared, lostRace := c.producers.LoadOrStore(topic, producer)
	if lostRace {
		_ = producer.Close() // it has no records
	}
	return shared.(*Producer), nil
}

// Send buffers records and returns. It blocks only while the buffer is full. Flush and Close report the outcome. An
// error means that none of these records was accepted.
func (p *Producer) Send(ctx context.Context, records ...Record) error {
	return p.take(ctx, nil, records)
}

// Deliver sends records and waits until they are stored. When ctx ends before that, they may be stored nevertheless.
func (p *Producer) Deliver(ctx context.Context, records ...Record) error {
	delivery := p.newDelivery(len(records))
	delivery.awaited = true
	if err := p.take(ctx, delivery, records); err != nil {
		return err
	}
	_, err := delivery.Wait(ctx)
	return err
}

// Produce is Deliver, and also returns the partition and offset of each record.
func (p *Producer) Produce(ctx context.Context, records ...Record) ([]RecordMetadata, error) {
	delivery, err := p.ProduceAsync(ctx, records...)
	if err != nil {
		return nil, err
	}
	return delivery.Wait(ctx)
}

// ProduceAsync is Send with a result to wait for. Flush and Close report a failure unless Wait was called before.
func (p *Producer) ProduceAsync(ctx context.Context, records ...Record) (*Delivery, error) {
	delivery := p.newDelivery(len(records))
	delivery.metadata = slices.Repeat([]RecordMetadata{{Topic: p.topic.Name, Partition: -1, Offset: -1}}, len(records))
	if err := p.take(ctx, delivery, records); err != nil {
		return nil, err
	}
	return delivery, nil
}

// Wait returns when each record is stored or has failed. The metadata is in the order of the records, and comes with the
// error too if only some have failed. When ctx ends first, the records may be stored nevertheless.
func (d *Delivery) Wait(ctx context.Context) ([]RecordMetadata, error) {
	if d.metadata != nil {
		d.producer.mu.Lock()
		d.awaited = true
		delete(d.producer.unreported, d)
		d.producer.mu.Unlock()
	}
	select {
	case <-d.done:
		return d.metadata, d.err
	case <-ctx.Done():
		return nil, gaveUp(ctx, nil)
	}
}

// Flush waits until all records that were sent before are stored or have failed. The error says how many have failed
// that no call has reported yet.
func (p *Producer) Flush(ctx context.Context) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	until := p.taken
	p.hurry = max(p.hurry, until)
	wakeUp(p.wake)
	for p.settled < until {
		if !p.changed.wait(ctx, &p.mu) {
			return fmt.Errorf("%d records are unanswered: %w", until-p.settled, gaveUp(ctx, nil))
		}
	}
	lost, why := p.lost, p.why
	for delivery := range p.unreported {
		lost, why = lost+delivery.failed, cmp.Or(why, delivery.err)
	}
	p.lost, p.why = 0, nil
	clear(p.unreported)
	if lost > 0 {
		return fmt.Errorf("%d records may not be stored; the first because of %w", lost, why)
	}
	return nil
}

// Close flushes and closes the producer. It takes at most the delivery timeout. Only the first call returns an error.
func (p *Producer) Close() error {
	_ = p.shutDown() // kept in closeErr, also if Client.Close came first
	p.mu.Lock()
	defer p.mu.Unlock()
	err := p.closeErr
	p.closeErr = nil
	return err
}

func (p *Producer) shutDown() (err error) {
	p.closeOnce.Do(func() {
		p.mu.Lock()
		p.closed = true
		p.changed.broadcast()
		p.mu.Unlock()
		err = p.Flush(context.Background())
		p.closeErr = err
		p.stop()
		<-p.ended
		p.client.open.remove(p)
	})
	return err
}

// --- Called by anybody

func (p *Producer) newDelivery(records int) *Delivery {
	delivery := &Delivery{producer: p, left: records, done: make(chan struct{})}
	if records == 0 {
		close(delivery.done)
	}
	return delivery
}

// All records or none.
func (p *Producer) take(ctx context.Context, delivery *Delivery, records []Record) error {
	if len(records) == 0 && delivery != nil {
		return nil
	}
	now := time.Now()
	entries := make([]entry, len(records))
	trace := traceHeaders(ctx)
	bytes := 0
	for i := range records {
		record := records[i].toProto()
		stamp(record, trace)
		entries[i] = entry{record: record, bytes: proto.Size(record), at: now, delivery: delivery, index: int32(i), partition: noPartition}
		if err := p.check(ctx, &entries[i]); err != nil {
			return err
		}
		if partition := records[i].ToPartition; partition != nil {
			if err := p.checkPartition(ctx, *partition); err != nil {
				return err
			}
			entries[i].partition = *partition
		}
		bytes += entries[i].bytes + recordOverhead
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if err := p.awaitBufferSpace(ctx, bytes, now); err != nil {
		return err
	}
	p.waiting = append(p.waiting, entries...)
	p.bytes += bytes
	p.taken += int64(len(entries))
	wakeUp(p.wake)
	return nil
}

// The buffer changes at least once per delivery timeout, so that needs no timer here.
func (p *Producer) awaitBufferSpace(ctx context.Context, bytes int, sentAt time.Time) error {
	for waited := false; !p.closed; waited = true {
		if p.bytes == 0 || p.bytes+bytes <= p.bufferBytes {
			return nil
		}
		if waited && time.Since(sentAt) >= p.timeout {
			return fmt.Errorf("the buffer of %d bytes is full: %w", p.bufferBytes, timedOut(p.timeout, nil))
		}
		if !p.changed.wait(ctx, &p.mu) {
			return fmt.Errorf("the buffer of %d bytes is full: %w", p.bufferBytes, gaveUp(ctx, nil))
		}
	}
	return ErrClosed
}

// The channel holds one wake-up.
func wakeUp(wake chan<- struct{}) {
	select {
	case wake <- struct{}{}:
	default:
	}
}

func (p *Producer) check(ctx context.Context, e *entry) error {
	p.mu.Lock()
	limits := p.limits
	p.mu.Unlock()
	if limits.check(e.record, e.bytes) == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, p.timeout)
	defer cancel()
	limits, err := p.client.recordLimits(ctx, p.topic) // they may be others by now
	if err != nil {
		return err
	}
	p.mu.Lock()
	p.limits = limits
	p.mu.Unlock()
	return limits.check(e.record, e.bytes)
}

func (p *Producer) checkPartition(ctx context.Context, partition int32) error {
	count := p.growPartitionCount(0)
	if partition >= count {
		ctx, cancel := context.WithTimeout(ctx, p.timeout)
		defer cancel()
		// The topic may have grown. Every writer is allowed this call.
		id, err := p.client.produce.InitProducer(ctx, &flotillav1.InitProducerRequest{Topic: p.topic})
		if err != nil {
			return err
		}
		count = p.growPartitionCount(id.PartitionCount)
	}
	if partition < 0 || partition >= count {
		return newError(flotillav1.ErrorReason_ERROR_REASON_PARTITION_NOT_FOUND,
			"topic %q has no partition %d; it has 0 to %d", p.topic.Name, partition, count-1)
	}
	return nil
}

// Returns the largest count that is known.
func (p *Producer) growPartitionCount(count int32) int32 {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.partitionCount = max(p.partitionCount, count)
	return p.partitionCount
}

// With the lock held, and in the order in which the records were sent.
func (p *Producer) settle(e *entry, failure *Error) {
	p.settled++
	p.bytes -= e.bytes + recordOverhead
	delivery := e.delivery
	if delivery == nil {
		if failure != nil {
			p.lost++
			p.why = cmp.Or(p.why, error(failure))
		}
		return
	}
	if failure != nil {
		delivery.failed++
		delivery.err = cmp.Or(delivery.err, error(failure))
	}
	if delivery.left--; delivery.left == 0 {
		if delivery.failed > 0 && !delivery.awaited {
			p.unreported[delivery] = struct{}{}
		}
		close(delivery.done)
	}
}
