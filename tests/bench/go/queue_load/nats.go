package main

import (
	"context"
	"fmt"
	"log"
	"sync/atomic"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
)

// natsSystem has a stream on files for each topic, and a durable pull consumer for each queue.
type natsSystem struct {
	addresses []string
	streams   []jetstream.JetStream
	turn      atomic.Uint64
}

func newNats(addresses []string) system {
	n := &natsSystem{addresses: addresses}
	for _, address := range addresses {
		options := []jetstream.JetStreamOpt{jetstream.WithDefaultTimeout(timeout), jetstream.WithPublishAsyncTimeout(timeout)}
		n.streams = append(n.streams, must(jetstream.New(must(nats.Connect(address)), options...)))
	}
	return n
}

func (n *natsSystem) next() jetstream.JetStream {
	return n.streams[n.turn.Add(1)%uint64(len(n.streams))]
}

func (n *natsSystem) createTopic(topic string) {
	must(n.next().CreateStream(context.Background(), jetstream.StreamConfig{Name: topic, Replicas: replicas}))
}

func (n *natsSystem) produce(topic string, values [][]byte) {
	stream := n.next()
	var futures []jetstream.PubAckFuture
	for _, value := range values {
		futures = append(futures, must(stream.PublishAsync(topic, value)))
	}
	for _, future := range futures {
		select {
		case <-future.Ok():
		case err := <-future.Err():
			log.Fatal(err)
		}
	}
}

func (n *natsSystem) createQueue(q queue) {
	config := jetstream.ConsumerConfig{Durable: q.name, AckPolicy: jetstream.AckExplicitPolicy, MaxAckPending: -1, Replicas: replicas}
	must(n.next().CreateConsumer(context.Background(), q.topic, config))
}

func (n *natsSystem) deleteQueue(q queue) {
	check(n.next().DeleteConsumer(context.Background(), q.topic, q.name))
}

// natsWorker sends pull requests itself. Consumer.Fetch would subscribe to a new inbox for each of them, which is slower.
type natsWorker struct {
	connection  *nats.Conn
	inbox       *nats.Subscription
	batch       int
	pullSubject string
	pull        []byte
	ackSubjects []string
}

func (n *natsSystem) newWorker(q queue, number int) worker {
	connection := must(nats.Connect(n.addresses[number%len(n.addresses)]))
	return &natsWorker{
		connection:  connection,
		inbox:       must(connection.SubscribeSync(nats.NewInbox())),
		batch:       q.batch,
		pullSubject: fmt.Sprintf("$JS.API.CONSUMER.MSG.NEXT.%s.%s", q.topic, q.name),
		pull:        fmt.Appendf(nil, `{"batch":%d,"expires":%d}`, q.batch, takeWait.Nanoseconds()),
	}
}

// take asks for a confirmation of the last acknowledgement only, because the server applies them in order. The pull request
// does not wait for that confirmation, so a call is one round trip.
func (w *natsWorker) take() (values [][]byte, confirmed int) {
	confirmed = len(w.ackSubjects)
	for i, subject := range w.ackSubjects {
		if i < confirmed-1 {
			check(w.connection.Publish(subject, nil))
		} else {
			check(w.connection.PublishRequest(subject, w.inbox.Subject, nil))
		}
	}
	check(w.connection.PublishRequest(w.pullSubject, w.inbox.Subject, w.pull))
	w.ackSubjects = w.ackSubjects[:0]
	for pulling, confirming := true, confirmed > 0; pulling || confirming; {
		message := must(w.inbox.NextMsg(timeout))
		switch status := message.Header.Get("Status"); {
		case message.Reply != "":
			values, w.ackSubjects = append(values, message.Data), append(w.ackSubjects, message.Reply)
			pulling = len(values) < w.batch
		case status == "":
			confirming = false
		case status == "408": // the pull request has expired
			pulling = false
		default:
			log.Fatalf("the pull request failed: %v", message.Header)
		}
	}
	return values, confirmed
}

func (w *natsWorker) close() {
	w.connection.Close()
}
