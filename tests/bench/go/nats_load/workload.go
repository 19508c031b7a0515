package main

import (
	"bytes"
	"context"
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"runtime"
	"slices"
	"sync"
	"syscall"
	"time"

	"github.com/nats-io/nats.go/jetstream"
	"github.com/synadia-io/orbit.go/jetstreamext"
)

const (
	// Of one stream, unless the workload has a lower limit.
	inFlightMax = 4096
	// Fast ingest acknowledges ranges of so many records.
	fastIngestFlow = 512
	// A shorter sleep would overshoot. `flotilla perf` has the same threshold.
	sleepMin = 60 * time.Microsecond
)

// workload ends after `records` if that is not 0, and otherwise after `duration`. A rate or inFlight of 0 is unlimited.
type workload struct {
	duration                             time.Duration
	records, recordBytes, rate, inFlight int
	batched, endToEnd                    bool
}

// publisher writes one partition's share of a workload.
type publisher struct {
	workload
	js        jetstream.JetStream
	subject   string
	value     []byte
	start     time.Time
	sent      int
	latencies []time.Duration
}

var epoch = time.Now()

func newPublisher(t topic, partition int, w workload) *publisher {
	if w.inFlight == 0 {
		w.inFlight = inFlightMax * t.partitions
	}
	w.records, w.rate, w.inFlight = w.records/t.partitions, w.rate/t.partitions, w.inFlight/t.partitions
	p := &publisher{workload: w, js: t.connectToPartition(partition), subject: t.stream(partition), value: make([]byte, w.recordBytes)}
	must(rand.Read(p.value))
	return p
}

// sleepUntil does not use time.Sleep, which is up to a millisecond late in an idle process. That would count as NATS's latency.
func sleepUntil(due time.Time) {
	if time.Until(due) > sleepMin {
		runtime.Gosched() // the client's goroutine flushes the connection
	}
	for time.Until(due) > sleepMin {
		wait := syscall.NsecToTimespec(time.Until(due).Nanoseconds())
		_ = syscall.Nanosleep(&wait, nil) // the loop repeats an interrupted sleep
	}
}

// next waits until the next record is due, and returns that time. A late record keeps its due time.
func (p *publisher) next() (due time.Time, more bool) {
	due = time.Now()
	if p.rate > 0 {
		due = p.start.Add(time.Duration(p.sent) * time.Second / time.Duration(p.rate))
	}
	if (p.records > 0 && p.sent == p.records) || (p.records == 0 && due.Sub(p.start) >= p.duration) {
		return due, false
	}
	if p.rate > 0 {
		sleepUntil(due)
	}
	p.sent++
	return due, true
}

func (p *publisher) publish(start time.Time) {
	p.start = start
	switch {
	case p.batched:
		p.publishFastIngest()
	case p.inFlight == 1:
		p.publishSynchronously()
	default:
		p.publishAsynchronously()
	}
}

func (p *publisher) publishFastIngest() {
	flow := jetstreamext.FastPublishFlowControl{Flow: fastIngestFlow, MaxOutstandingAcks: inFlightMax / fastIngestFlow, AckTimeout: timeout}
	batch := must(jetstreamext.NewFastPublisher(p.js, flow, jetstreamext.WithFastPublisherErrorHandler(check)))
	for _, more := p.next(); more; _, more = p.next() {
		must(batch.Add(p.subject, p.value))
	}
	if stored := must(batch.Close(context.Background())).BatchSize; int(stored) != p.sent {
		check(fmt.Errorf("stream %s stored %d of %d records", p.subject, stored, p.sent))
	}
}

func (p *publisher) publishSynchronously() {
	for due, more := p.next(); more; due, more = p.next() {
		must(p.js.Publish(context.Background(), p.subject, p.value))
		p.latencies = append(p.latencies, time.Since(due))
	}
}

func (p *publisher) publishAsynchronously() {
	type record struct {
		ack jetstream.PubAckFuture
		due time.Time
	}
	inFlight, slots := make(chan record, p.inFlight), make(chan struct{}, p.inFlight)
	var collector sync.WaitGroup
	collector.Go(func() {
		for r := range inFlight {
			select {
			case <-r.ack.Ok():
			case err := <-r.ack.Err():
				check(err)
			}
			p.latencies = append(p.latencies, time.Since(r.due))
			<-slots
		}
	})
	for {
		slots <- struct{}{}
		due, more := p.next()
		if !more {
			break
		}
		value := p.value
		if p.endToEnd {
			value = bytes.Clone(value)
			binary.BigEndian.PutUint64(value, uint64(due.Sub(epoch)))
		}
		inFlight <- record{must(p.js.PublishAsync(p.subject, value)), due}
	}
	close(inFlight)
	collector.Wait()
}

// startConsumer returns when the consumer has received a probe. `finish` waits for the publisher's records, and returns their latencies.
func startConsumer(t topic, p *publisher) (finish func() []time.Duration) {
	received := make(chan time.Duration, p.rate*int(p.duration/time.Second+1))
	stop := t.consume(func(value []byte) { received <- time.Since(epoch) - time.Duration(binary.BigEndian.Uint64(value)) })
	receive := func(count int) (latencies []time.Duration) {
		for deadline := time.After(timeout); len(latencies) < count; {
			select {
			case latency := <-received:
				latencies = append(latencies, latency)
			case <-deadline:
				check(errors.New("the consumer did not receive all acknowledged records"))
			}
		}
		return latencies
	}
	must(p.js.Publish(context.Background(), p.subject, p.value))
	receive(1)
	return func() []time.Duration {
		defer stop()
		return receive(p.sent)
	}
}

func run(t topic, w workload) string {
	var publishers []*publisher
	for partition := range t.partitions {
		publishers = append(publishers, newPublisher(t, partition, w))
	}
	var finishConsumer func() []time.Duration
	if w.endToEnd {
		finishConsumer = startConsumer(t, publishers[0])
	}
	start := time.Now()
	var running sync.WaitGroup
	for _, p := range publishers {
		running.Go(func() { p.publish(start) })
	}
	running.Wait()
	seconds := time.Since(start).Seconds()

	records, latencies := 0, []time.Duration{}
	for _, p := range publishers {
		records, latencies = records+p.sent, append(latencies, p.latencies...)
		p.js.Conn().Close()
	}
	if w.endToEnd {
		latencies = finishConsumer()
	}
	if len(latencies) == 0 {
		return fmt.Sprint(records, seconds)
	}
	slices.Sort(latencies)
	return fmt.Sprint(records, seconds, latencies[len(latencies)/2].Seconds()*1000, latencies[len(latencies)*99/100].Seconds()*1000)
}
