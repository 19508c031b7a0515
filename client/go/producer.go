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

	batchBytes = 512 << 10
	// A partition recognises a producer's last five batches when they come again.
	unansweredMax = 5
	// What a record takes in memory beside its bytes.
	recordOverhead = 256
)

// ProducerOptions may be nil.
type ProducerOptions struct {
	// Linger is how long a record waits for others to go with it, while there are not enough for a batch. Default: 5 ms.
	// Negative: not at all.
	Linger time.Duration
	// BufferBytes is how much memory unanswered records take; Send waits when it is used up. Default: 32 MiB.
	BufferBytes int
	// Fence is a lock to write under. The records of earlier holders fail with LOCK_FENCED once the producer is made.
	Fence *Lock
}

// Producer writes records to one topic, each of them exactly once, whichever nodes fail meanwhile. Any number of
// goroutines may use it; the records of each stay in order.
type Producer struct {
	client *Client
	topic  *flotillav1.TopicRef
	fence  *flotillav1.Fence
	linger time.Duration
	buffer int
	ctx    context.Context // ends when all is answered after Close, or Close gave up
	stop   context.CancelFunc
	ended  chan struct{}

	mu      sync.Mutex
	limits  recordLimits
	waiting []entry // for a batch
	bytes   int     // of all that are unanswered
	taken   int64   // records ever
	settled int64   // of these, in their order
	hurry   int64   // so many of all records do not linger
	lost    int     // that were sent by Send and not stored, since anybody was told
	why     error   // of the first of them
	closed  bool
	changed chan struct{} // closed, and made anew, when records were settled
	wake    chan struct{}

	// The rest belongs to run.
	id         *flotillav1.InitProducerResponse
	partitions int32 // that the topic has by now; records go over to them when nothing is unanswered
	renew      bool  // a new id is needed, as soon as nothing is unanswered
	sequence   int64
	requests   int64
	unanswered []*batch // oldest first
	stream     *produceStream
	answers    chan streamAnswer
	pause      pauses
	resumeAt   time.Time
	trouble    *Error // the last one
}

type entry struct {
	record   *flotillav1.Record
	bytes    int
	at       time.Time
	delivery *delivery // nil: nobody waits for this one
}

type delivery struct {
	left int
	err  error
	done chan struct{}
}

type batch struct {
	request *flotillav1.ProduceStreamRequest
	entries []entry
	done    bool
	err     *Error // with done: for good
}

type produceStream struct {
	flotillav1.ProduceService_ProduceStreamClient
	ctx  context.Context
	stop context.CancelFunc
}

type streamAnswer struct {
	stream *produceStream
	answer *flotillav1.ProduceStreamResponse
	err    error
}

// Producer asks the cluster for a producer id, and fails when that fails: TOPIC_NOT_FOUND for example. Close it when
// the last record is sent. Options may be nil.
func (c *Client) Producer(ctx context.Context, topic string, options *ProducerOptions) (*Producer, error) {
	if options == nil {
		options = &ProducerOptions{}
	}
	p := &Producer{
		client:  c,
		topic:   &flotillav1.TopicRef{Name: topic},
		linger:  cmp.Or(options.Linger, defaultLinger),
		buffer:  cmp.Or(options.BufferBytes, defaultBufferBytes),
		ended:   make(chan struct{}),
		changed: make(chan struct{}),
		wake:    make(chan struct{}, 1),
		answers: make(chan streamAnswer),
	}
	var err error
	if p.limits, err = c.recordLimits(ctx, p.topic); err != nil {
		return nil, err
	}
	if err = p.begin(ctx); err != nil {
		return nil, err
	}
	if options.Fence != nil {
		p.fence = options.Fence.Fence()
		raising := &flotillav1.RaiseFenceRequest{Name: p.fence.Name, Token: p.fence.Token, Topic: p.topic}
		if _, err = c.Coordination.RaiseFence(ctx, raising); err != nil {
			return nil, err
		}
	}
	p.ctx, p.stop = context.WithCancel(context.Background())
	go p.run()
	return p, nil
}

// Send hands records over and returns. It waits only while the buffer is full. What becomes of them Flush and Close
// tell. An error means that none of these records was taken.
func (p *Producer) Send(ctx context.Context, records ...Record) error {
	return p.take(ctx, nil, records)
}

// Deliver sends records and waits until they are stored. When ctx ends before that, they may be stored nevertheless.
func (p *Producer) Deliver(ctx context.Context, records ...Record) error {
	if len(records) == 0 {
		return nil
	}
	mine := &delivery{left: len(records), done: make(chan struct{})}
	if err := p.take(ctx, mine, records); err != nil {
		return err
	}
	select {
	case <-mine.done:
		return mine.err
	case <-ctx.Done():
		return gaveUp(ctx, nil)
	}
}

// Flush waits until all records that were sent before are stored. The error says how many of Send's are not, since
// anybody was told.
func (p *Producer) Flush(ctx context.Context) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	until := p.taken
	p.hurry = max(p.hurry, until)
	p.wakeUp()
	for p.settled < until {
		if err := p.await(ctx); err != nil {
			return fmt.Errorf("%d records are unanswered: %w", until-p.settled, err)
		}
	}
	lost, why := p.lost, p.why
	p.lost, p.why = 0, nil
	if lost > 0 {
		return fmt.Errorf("%d records may not be stored; the first because of %w", lost, why)
	}
	return nil
}

// Close is Flush, and the end. It takes as long as Options.Patience at the most. Only the first call does anything.
func (p *Producer) Close() error {
	p.mu.Lock()
	closed := p.closed
	p.closed = true
	p.mu.Unlock()
	if closed {
		return nil
	}
	err := p.Flush(context.Background())
	p.stop()
	<-p.ended
	return err
}

// --- Called by anybody

// All records or none.
func (p *Producer) take(ctx context.Context, delivery *delivery, records []Record) error {
	entries := make([]entry, len(records))
	trace := traceHeaders(ctx)
	bytes := 0
	for i := range records {
		record := records[i].toProto()
		stamp(record, trace)
		entries[i] = entry{record: record, bytes: proto.Size(record), delivery: delivery}
		if err := p.check(ctx, &entries[i]); err != nil {
			return err
		}
		bytes += entries[i].bytes + recordOverhead
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	for !p.closed && p.bytes > 0 && p.bytes+bytes > p.buffer {
		if err := p.await(ctx); err != nil {
			return fmt.Errorf("the buffer of %d bytes is full: %w", p.buffer, err)
		}
	}
	if p.closed {
		return ErrClosed
	}
	now := time.Now()
	for i := range entries {
		entries[i].at = now
	}
	p.waiting = append(p.waiting, entries...)
	p.bytes += bytes
	p.taken += int64(len(entries))
	p.wakeUp()
	return nil
}

// Waits for a change, without the lock.
func (p *Producer) await(ctx context.Context) error {
	changed := p.changed
	p.mu.Unlock()
	defer p.mu.Lock()
	select {
	case <-changed:
		return nil
	case <-ctx.Done():
		return gaveUp(ctx, nil)
	}
}

func (p *Producer) wakeUp() {
	select {
	case p.wake <- struct{}{}:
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
	limits, err := p.client.recordLimits(ctx, p.topic) // they may be others by now
	if err != nil {
		return err
	}
	p.mu.Lock()
	p.limits = limits
	p.mu.Unlock()
	return limits.check(e.record, e.bytes)
}

// --- The loop that talks to the broker

func (p *Producer) run() {
	defer close(p.ended)
	defer p.closeStream()
	timer := time.NewTimer(0)
	for {
		timer.Reset(p.advance())
		select {
		case <-p.ctx.Done():
			return
		case <-p.wake:
		case <-timer.C:
		case told := <-p.answers:
			if told.stream == p.stream {
				p.hear(told)
			}
		}
	}
}

// Does what can be done now. Returns when to look again, if nothing happens before.
func (p *Producer) advance() time.Duration {
	p.giveUpOld()
	if pause := time.Until(p.resumeAt); pause > 0 {
		return pause
	}
	if len(p.unanswered) == 0 {
		if p.renew && p.hasWaiting() {
			if err := p.begin(p.ctx); err != nil {
				p.tryAgain(errorFrom(err, nil))
				p.dropWaiting(p.trouble.Retry == flotillav1.Retry_RETRY_NEVER)
				return time.Until(p.resumeAt)
			}
		}
		p.id.PartitionCount = p.partitions
	}
	next := time.Hour
	for len(p.unanswered) < unansweredMax && !p.renew && p.id.PartitionCount == p.partitions {
		entries, wait := p.nextEntries()
		if len(entries) == 0 {
			next = wait
			break
		}
		p.unanswered = append(p.unanswered, p.batchOf(entries))
		if p.stream != nil {
			p.send(p.unanswered[len(p.unanswered)-1])
		}
	}
	if p.stream == nil && len(p.unanswered) > 0 {
		p.openStream()
		return max(0, min(next, time.Until(p.resumeAt)))
	}
	return next
}

// Gets an id, and counts from 0.
func (p *Producer) begin(ctx context.Context) error {
	id, err := p.client.produce.InitProducer(ctx, &flotillav1.InitProducerRequest{Topic: p.topic})
	if err != nil {
		return err
	}
	p.id, p.partitions, p.sequence, p.renew = id, id.PartitionCount, 0, false
	return nil
}

func (p *Producer) hasWaiting() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return len(p.waiting) > 0
}

// Records for a batch; none, and when to look again, if they may wait for others.
func (p *Producer) nextEntries() ([]entry, time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.waiting) == 0 {
		return nil, time.Hour
	}
	count, bytes := 0, 0
	for count < len(p.waiting) && (count == 0 || bytes+p.waiting[count].bytes <= batchBytes) {
		bytes += p.waiting[count].bytes
		count++
	}
	hurries := p.taken-int64(len(p.waiting)) < p.hurry
	if lingers := p.linger - time.Since(p.waiting[0].at); lingers > 0 && count == len(p.waiting) && bytes < batchBytes && !hurries {
		return nil, lingers
	}
	entries := slices.Clone(p.waiting[:count])
	clear(p.waiting[:count])
	p.waiting = p.waiting[count:]
	return entries, 0
}

func (p *Producer) batchOf(entries []entry) *batch {
	records := make([]*flotillav1.Record, len(entries))
	for i := range entries {
		records[i] = entries[i].record
	}
	p.requests++
	request := &flotillav1.ProduceStreamRequest{CorrelationId: p.requests, Request: &flotillav1.ProduceRequest{
		Topic:          p.topic,
		Fence:          p.fence,
		PartitionCount: p.id.PartitionCount,
		Items: []*flotillav1.ProduceItem{{Batch: &flotillav1.RecordBatch{
			ProducerId:    p.id.ProducerId,
			ProducerEpoch: p.id.ProducerEpoch,
			BaseSequence:  p.sequence,
			Content:       &flotillav1.RecordBatch_Records{Records: &flotillav1.RecordSet{Records: records}},
		}}},
	}}
	p.sequence += int64(len(entries))
	return &batch{request: request, entries: entries}
}

// A new stream, at another node, and on it all that is unanswered: unchanged, the oldest first.
func (p *Producer) openStream() {
	ctx, stop := context.WithCancel(p.ctx)
	opened, err := p.client.produce.ProduceStream(ctx)
	if err != nil {
		stop()
		p.tryAgain(errorFrom(err, nil))
		return
	}
	p.stream = &produceStream{opened, ctx, stop}
	go p.stream.receive(p.answers)
	for _, batch := range p.unanswered {
		if !batch.done {
			p.send(batch)
		}
	}
}

func (p *Producer) send(batch *batch) {
	_ = p.stream.Send(batch.request) // why it failed is what the stream brings next
}

func (s *produceStream) receive(answers chan<- streamAnswer) {
	for {
		answer, err := s.Recv()
		select {
		case answers <- streamAnswer{s, answer, err}:
		case <-s.ctx.Done():
			return
		}
		if err != nil {
			return
		}
	}
}

func (p *Producer) closeStream() {
	if p.stream != nil {
		p.stream.stop()
		p.stream = nil
	}
}

// All that is unanswered is sent again, after a pause.
func (p *Producer) tryAgain(failure *Error) {
	p.closeStream()
	p.trouble = failure
	p.resumeAt = time.Now().Add(p.pause.next(failure.RetryAfter))
}

func (p *Producer) hear(told streamAnswer) {
	if told.err != nil {
		p.tryAgain(errorFrom(told.err, nil))
		return
	}
	at := slices.IndexFunc(p.unanswered, func(b *batch) bool { return b.request.CorrelationId == told.answer.CorrelationId })
	if at < 0 {
		return // a heartbeat, or too late
	}
	failure := errorOf(told.answer.GetError())
	if response := told.answer.GetResponse(); response != nil {
		p.partitions = max(p.partitions, response.PartitionCount)
		for _, result := range response.Results { // one
			failure = errorOf(result.Error)
		}
	}
	first := !slices.ContainsFunc(p.unanswered[:at], func(b *batch) bool { return !b.done })
	switch {
	case failure == nil:
		p.pause, p.trouble = 0, nil
		p.unanswered[at].done = true
	case failure.Retry != flotillav1.Retry_RETRY_NEVER || (!first && isTooEarly(failure)):
		p.tryAgain(failure)
	default:
		p.giveUp(p.unanswered[at], failure)
		p.renew = true // whatever is wrong with this one
	}
	p.settle()
}

// One before it is missing, and comes again together with it.
func isTooEarly(failure *Error) bool {
	return failure.Reason == flotillav1.ErrorReason_ERROR_REASON_OUT_OF_ORDER ||
		failure.Reason == flotillav1.ErrorReason_ERROR_REASON_UNKNOWN_PRODUCER
}

// Those behind this batch on the same stream are refused because it is missing, so they go on another one.
func (p *Producer) giveUp(batch *batch, failure *Error) {
	batch.done, batch.err = true, failure
	p.closeStream()
}

// While nothing works, records fail when their time is over.
func (p *Producer) giveUpOld() {
	if p.trouble == nil {
		return
	}
	for _, batch := range p.unanswered {
		if !batch.done && p.isOld(batch.entries[0]) {
			p.giveUp(batch, p.tooLate())
		}
	}
	p.settle()
	if len(p.unanswered) == 0 {
		p.dropWaiting(false)
	}
}

func (p *Producer) isOld(e entry) bool { return time.Since(e.at) >= p.client.patienceNow() }

func (p *Producer) tooLate() *Error {
	failure := *p.trouble
	failure.Retry = flotillav1.Retry_RETRY_IF_IDEMPOTENT // an earlier attempt may have been stored
	failure.Message = fmt.Sprintf("gave up after %v; the last answer was: %s", p.client.patienceNow(), failure.Message)
	return &failure
}

// Tells whoever waits for the oldest batches, as far as they are done.
func (p *Producer) settle() {
	done := 0
	for done < len(p.unanswered) && p.unanswered[done].done {
		done++
	}
	if done == 0 {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, batch := range p.unanswered[:done] {
		for _, entry := range batch.entries {
			p.settleOne(entry, batch.err)
		}
	}
	p.unanswered = slices.Delete(p.unanswered, 0, done)
	p.tellOfChange()
}

// Of the records that were never sent: all, or those whose time is over.
func (p *Producer) dropWaiting(all bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	dropped := 0
	for ; dropped < len(p.waiting) && (all || p.isOld(p.waiting[dropped])); dropped++ {
		failure := p.trouble
		if !all {
			failure = p.tooLate()
		}
		p.settleOne(p.waiting[dropped], failure)
	}
	if dropped > 0 {
		p.waiting = slices.Delete(p.waiting, 0, dropped)
		p.tellOfChange()
	}
}

func (p *Producer) settleOne(e entry, failure *Error) {
	p.settled++
	p.bytes -= e.bytes + recordOverhead
	if e.delivery == nil {
		if failure != nil {
			p.lost++
			p.why = cmp.Or(p.why, error(failure))
		}
		return
	}
	if failure != nil {
		e.delivery.err = failure
	}
	if e.delivery.left--; e.delivery.left == 0 {
		close(e.delivery.done)
	}
}

func (p *Producer) tellOfChange() {
	close(p.changed)
	p.changed = make(chan struct{})
}
