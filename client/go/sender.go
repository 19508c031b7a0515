package flotilla

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"time"

	"flotilla.internal/flotilla/flotillav1"
)

const (
	batchBytes = 512 << 10
	// A partition deduplicates a producer's last five batches.
	inFlightMax = 5
	// The most items, partitions or offsets that a broker takes in one request.
	requestItemsMax = 1000
	// How long the sender sleeps when only a new record or a response can give it work.
	idle = time.Hour
)

// sender is the goroutine of a Producer that talks to the brokers. It never blocks beyond the delivery timeout of the
// oldest record.
//
// By default the broker partitions, and one sequence counts the whole topic. Compression and explicit partitions need a
// sequence for each partition, which a producer id cannot mix with the other kind.
type sender struct {
	*Producer
	ctx        context.Context
	fence      *flotillav1.Fence
	compressor compressor

	id          *flotillav1.InitProducerResponse // with the partition count that the batches in flight use
	partitioned bool                             // new batches are partitioned here
	sequences   map[int32]int64                  // by partition, or under noPartition
	needsNewID  bool                             // as soon as no item is pending
	abandoned   bool                             // a batch timed out under this id, and may still be appended

	inFlight  []*batch // oldest first
	batches   int64    // ever made
	stream    *produceStream
	backoff   pauses
	resumeAt  time.Time
	lastError *Error // transient, since the last success
}

func (s *sender) run() {
	defer close(s.ended)
	defer s.closeStream()
	timer := time.NewTimer(0)
	for {
		s.settleRecords()
		wait := s.advance()
		if deadline, ok := s.nextDeadline(); ok {
			wait = min(wait, time.Until(deadline))
		}
		timer.Reset(wait)
		var responses chan streamResponse
		if s.stream != nil {
			responses = s.stream.responses
		}
		select {
		case <-s.ctx.Done():
			return
		case <-s.wake:
		case <-timer.C:
		case received := <-responses:
			s.handle(received)
		}
	}
}

// --- Sending

// Sends what can be sent. Returns how long to wait if nothing happens before.
func (s *sender) advance() time.Duration {
	if pause := time.Until(s.resumeAt); pause > 0 {
		return pause
	}
	if s.needsNewID && !anyPending(s.inFlight) {
		return s.renewID()
	}
	if s.stream == nil && anyPending(s.inFlight) {
		s.openStream()
	}
	for len(s.inFlight) < inFlightMax && !s.needsNewID {
		// Keys move to other partitions only when nothing is in flight.
		if count := s.growPartitionCount(0); count != s.id.PartitionCount {
			if len(s.inFlight) > 0 {
				break
			}
			s.id.PartitionCount = count
		}
		entries, wait := s.nextEntries()
		if len(entries) == 0 {
			return wait
		}
		s.sendNew(entries)
	}
	return idle
}

func anyPending(batches []*batch) bool {
	return slices.ContainsFunc(batches, func(b *batch) bool { return b.has(itemPending) })
}

func (s *sender) initProducer(ctx context.Context) error {
	id, err := s.client.produce.InitProducer(ctx, &flotillav1.InitProducerRequest{Topic: s.topic})
	if err != nil {
		return err
	}
	s.id, s.sequences, s.needsNewID, s.abandoned = id, map[int32]int64{}, false, false
	s.mu.Lock()
	defer s.mu.Unlock()
	s.partitionCount = id.PartitionCount // smaller, if the topic was recreated
	return nil
}

// Takes a new producer id, and renumbers the items that were out of sequence. Returns how long to wait.
func (s *sender) renewID() time.Duration {
	deadline, hasRecords := s.nextDeadline()
	if !hasRecords {
		return idle
	}
	ctx, cancel := context.WithDeadline(s.ctx, deadline)
	defer cancel()
	if err := s.initProducer(ctx); err != nil {
		if failure := errorFrom(err, nil); ctx.Err() == nil && !failure.transient() {
			s.failAll(failure)
		} else {
			s.retryLater(failure)
		}
		return 0
	}
	s.closeStream()
	for _, b := range s.inFlight {
		b.inDoubt = false
		for _, it := range b.items {
			if it.state == itemOutOfSequence {
				s.assignSequence(it)
			}
		}
	}
	return 0
}

func (s *sender) assignSequence(it *item) {
	it.state, it.baseSequence = itemPending, s.sequences[it.partition]
	s.sequences[it.partition] += int64(len(it.records))
}

// The records of the next batch; or none, and how long to wait.
func (s *sender) nextEntries() ([]entry, time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.waiting) == 0 {
		return nil, idle
	}
	if !s.partitioned && s.waiting[0].partition != noPartition {
		s.partitioned, s.needsNewID = true, true
		return nil, 0
	}
	countMax := len(s.waiting)
	if s.partitioned && s.partitionCount > requestItemsMax {
		countMax = min(countMax, requestItemsMax)
	}
	count, bytes := 1, s.waiting[0].bytes
	for count < countMax && bytes+s.waiting[count].bytes <= batchBytes && (s.partitioned || s.waiting[count].partition == noPartition) {
		bytes += s.waiting[count].bytes
		count++
	}
	flushing := s.taken-int64(len(s.waiting)) < s.hurry
	if lingers := s.linger - time.Since(s.waiting[0].at); lingers > 0 && count == len(s.waiting) && bytes < batchBytes && !flushing {
		return nil, lingers
	}
	entries := slices.Clone(s.waiting[:count])
	s.dropWaiting(count)
	return entries, 0
}

// With the lock held.
func (s *sender) dropWaiting(count int) {
	clear(s.waiting[:count])
	s.waiting = s.waiting[count:]
}

func (s *sender) sendNew(entries []entry) {
	s.batches++
	var b *batch
	if s.partitioned {
		count := max(s.id.PartitionCount, 1)
		b = newPartitionedBatch(entries, count, partitionOfKeyless(s.id.ProducerId, s.batches, count))
	} else {
		b = newBatch(entries)
	}
	b.correlationID = s.batches
	for _, it := range b.items {
		s.assignSequence(it)
		if s.compressor.encoder != nil {
			it.compress(s.compressor.encoder)
		}
	}
	s.inFlight = append(s.inFlight, b)
	if s.stream == nil {
		s.openStream()
	} else {
		s.send(b)
	}
}

// Sends the pending items of a batch.
func (s *sender) send(b *batch) {
	request := &flotillav1.ProduceRequest{Topic: s.topic, Fence: s.fence}
	if b.itemOf == nil {
		request.PartitionCount = s.id.PartitionCount
	}
	for _, it := range b.items {
		if it.state == itemPending {
			b.sent = append(b.sent, it)
			request.Items = append(request.Items, it.toProto(s.id, s.compressor.codec))
		}
	}
	if len(b.sent) > 0 {
		s.stream.requests <- &flotillav1.ProduceStreamRequest{CorrelationId: b.correlationID, Request: request}
	}
}

// --- Responses

func (s *sender) handle(received streamResponse) {
	if errors.Is(received.err, ErrClosed) { // the producer was made while the client was closing
		s.closeStream()
		s.failAll(errClientClosed())
		return
	}
	if received.err != nil {
		// Only a failed login is permanent before the stream has a node.
		if failure := errorFrom(received.err, nil); !failure.transient() && s.stream.node.Load() == nil {
			s.failWithoutToken(failure)
		} else {
			s.retryLater(failure)
		}
		return
	}
	at := slices.IndexFunc(s.inFlight, func(b *batch) bool { return b.correlationID == received.response.CorrelationId })
	if at < 0 {
		return // a heartbeat
	}
	b, response := s.inFlight[at], received.response.GetResponse()
	s.growPartitionCount(response.GetPartitionCount())
	var placements []*flotillav1.Placement
	var retry *Error
	for i, it := range b.sent {
		failure := errorOf(received.response.GetError())
		if results := response.GetResults(); i < len(results) {
			failure = errorOf(results[i].Error)
			if failure == nil {
				placements = append(placements, results[i].Placements...)
			}
		} else if failure == nil {
			failure = newError(flotillav1.ErrorReason_ERROR_REASON_OUTCOME_UNKNOWN, "a response has no result for a batch")
		}
		// A gap behind a pending batch closes when both are sent again.
		if failure != nil && (failure.transient() || (isSequenceGap(failure) && anyPending(s.inFlight[:at]))) {
			b.inDoubt = b.inDoubt || (failure.transient() && failure.Retry != flotillav1.Retry_RETRY_SAFE)
			retry = failure
		} else {
			s.complete(b, it, failure)
		}
	}
	b.sent = nil
	b.setMetadata(placements, s.id)
	switch {
	case retry != nil:
		s.reportNode(retry)
		s.retryLater(retry)
	case b.itemOf == nil && b.items[0].err != nil:
		s.closeStream() // on this stream the broker refuses what follows the failed batch
	}
}

func isSequenceGap(failure *Error) bool {
	return failure.Reason == flotillav1.ErrorReason_ERROR_REASON_OUT_OF_ORDER ||
		failure.Reason == flotillav1.ErrorReason_ERROR_REASON_UNKNOWN_PRODUCER
}

// Takes a result that sending the same item again would not change.
func (s *sender) complete(b *batch, it *item, failure *Error) {
	it.state, it.err = itemDone, failure
	if failure == nil {
		s.backoff, s.lastError = 0, nil
		return
	}
	s.needsNewID = true
	if it.partition == noPartition || !isSequenceGap(failure) {
		return
	}
	if s.abandoned && b.inDoubt {
		// Delayed requests may still append the abandoned batch and then this one. A new id could duplicate it.
		it.err = newError(flotillav1.ErrorReason_ERROR_REASON_OUTCOME_UNKNOWN,
			"an earlier batch for partition %d timed out while this one was in flight", it.partition)
		return
	}
	it.state, it.err = itemOutOfSequence, nil
}

func (s *sender) retryLater(failure *Error) {
	s.closeStream()
	s.lastError = failure
	s.resumeAt = time.Now().Add(s.backoff.next(failure.RetryAfter))
}

func (s *sender) failWithoutToken(failure *Error) {
	s.closeStream()
	if slices.ContainsFunc(s.inFlight, func(b *batch) bool { return b.inDoubt }) {
		failure = failure.withRetry(flotillav1.Retry_RETRY_IF_IDEMPOTENT) // an earlier attempt may have been stored
	}
	s.failAll(failure)
	s.needsNewID = true
}

// --- Settling

// When the oldest unsettled record times out.
func (s *sender) nextDeadline() (time.Time, bool) {
	if len(s.inFlight) > 0 {
		oldest := s.inFlight[0]
		return oldest.entries[oldest.settled].at.Add(s.timeout), true
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.waiting) == 0 {
		return time.Time{}, false
	}
	return s.waiting[0].at.Add(s.timeout), true
}

// Settles the oldest records, as far as they are done or have timed out. Each record times out by its own age; a batch
// is retried until all its records have.
func (s *sender) settleRecords() {
	sentBefore := time.Now().Add(-s.timeout)
	var expired *Error
	timeOut := func(e *entry) bool {
		if e.at.After(sentBefore) {
			return false
		}
		if expired == nil {
			expired = timedOut(s.timeout, s.lastError)
			expired.Retry = flotillav1.Retry_RETRY_IF_IDEMPOTENT // an earlier attempt may have been stored
		}
		s.settle(e, expired)
		return true
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	before := s.settled
	for len(s.inFlight) > 0 && s.settleBatch(s.inFlight[0], timeOut) {
		if s.inFlight[0].has(itemPending) {
			s.abandon()
		}
		s.inFlight = slices.Delete(s.inFlight, 0, 1)
	}
	for len(s.inFlight) == 0 && len(s.waiting) > 0 && timeOut(&s.waiting[0]) {
		s.dropWaiting(1)
	}
	if s.settled != before {
		s.changed.broadcast()
	}
}

// Reports whether the whole batch is settled.
func (s *sender) settleBatch(b *batch, timeOut func(*entry) bool) bool {
	for ; b.settled < len(b.entries); b.settled++ {
		e := &b.entries[b.settled]
		if it := b.itemAt(b.settled); it.state == itemDone {
			s.settle(e, it.err)
		} else if !timeOut(e) {
			return false
		}
	}
	return true
}

// The oldest batch has timed out. Its node may be frozen, so the batches behind it go to another one.
func (s *sender) abandon() {
	s.reportNode(timedOut(s.timeout, nil))
	s.closeStream()
	if s.inFlight[0].itemOf != nil {
		s.needsNewID, s.abandoned = true, true
	}
}

// Fails all records that are not done, when there is no way to send them.
func (s *sender) failAll(failure *Error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	fail := func(e *entry) bool {
		s.settle(e, failure)
		return true
	}
	for _, b := range s.inFlight {
		s.settleBatch(b, fail)
	}
	for i := range s.waiting {
		fail(&s.waiting[i])
	}
	s.inFlight, s.waiting = nil, nil
	s.changed.broadcast()
}

// --- The stream

// Its goroutines do what can block: connecting, flow control and receiving.
type produceStream struct {
	stop      context.CancelFunc
	requests  chan *flotillav1.ProduceStreamRequest // has space for all batches in flight
	responses chan streamResponse
	node      atomic.Pointer[node]
	opened    atomic.Bool
}

type streamResponse = streamEvent[flotillav1.ProduceStreamResponse]

// Opens a stream on the next node, and sends all pending items on it: unchanged, the oldest first.
func (s *sender) openStream() {
	ctx, stop := context.WithCancel(s.ctx)
	s.stream = &produceStream{
		stop: stop, requests: make(chan *flotillav1.ProduceStreamRequest, inFlightMax), responses: make(chan streamResponse)}
	go s.stream.receive(ctx, s.client.produce)
	for _, b := range s.inFlight {
		s.send(b)
	}
}

func (s *sender) closeStream() {
	if s.stream == nil {
		return
	}
	s.stream.stop()
	for _, b := range s.inFlight {
		b.inDoubt = b.inDoubt || (b.sent != nil && s.stream.opened.Load())
		b.sent = nil
	}
	s.stream = nil
}

func (s *sender) reportNode(failure *Error) {
	if s.stream != nil && s.stream.node.Load() != nil {
		s.client.nodes.report(s.stream.node.Load(), failure)
	}
}

func (p *produceStream) receive(ctx context.Context, stub flotillav1.ProduceServiceClient) {
	stream, err := stub.ProduceStream(ctx, callPolicy{picked: p.node.Store})
	if err == nil {
		p.opened.Store(true)
		go p.write(ctx, stream)
	}
	forward(ctx, stream, err, p.responses)
}

func (p *produceStream) write(ctx context.Context, stream flotillav1.ProduceService_ProduceStreamClient) {
	for ctx.Err() == nil {
		select {
		case request := <-p.requests:
			_ = stream.Send(request) // Recv returns why it failed
		case <-ctx.Done():
		}
	}
}
