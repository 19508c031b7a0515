package main

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
)

const replicas = 3

// topic has a stream on files for each partition. A stream's subject is its name.
type topic struct {
	addresses  []string
	name       string
	partitions int
}

func (t topic) stream(partition int) string {
	return fmt.Sprintf("%s-%d", t.name, partition)
}

func connect(address string) jetstream.JetStream {
	return must(jetstream.New(must(nats.Connect(address)), jetstream.WithDefaultTimeout(timeout),
		jetstream.WithPublishAsyncTimeout(timeout), jetstream.WithPublishAsyncMaxPending(2*inFlightMax)))
}

// connectToLeader saves a hop between servers, as the clients of Kafka and Flotilla do. peers.py names the servers node0, node1, ...
func (t topic) connectToLeader(cluster *jetstream.ClusterInfo) jetstream.JetStream {
	return connect(t.addresses[must(strconv.Atoi(strings.TrimPrefix(cluster.Leader, "node")))])
}

func (t topic) create() {
	js := connect(t.addresses[0])
	defer js.Conn().Close()
	for partition := range t.partitions {
		config := jetstream.StreamConfig{Name: t.stream(partition), Replicas: replicas, AllowBatchPublish: true}
		must(js.CreateStream(context.Background(), config))
	}
}

func (t topic) delete() {
	js := connect(t.addresses[0])
	defer js.Conn().Close()
	for partition := range t.partitions {
		check(js.DeleteStream(context.Background(), t.stream(partition)))
	}
}

// connectToPartition waits until the partition has a leader and its followers have caught up.
func (t topic) connectToPartition(partition int) jetstream.JetStream {
	js := connect(t.addresses[0])
	defer js.Conn().Close()
	lags := func(follower *jetstream.PeerInfo) bool { return !follower.Current }
	for deadline := time.Now().Add(timeout); ; time.Sleep(5 * time.Millisecond) {
		cluster := must(js.Stream(context.Background(), t.stream(partition))).CachedInfo().Cluster
		if cluster != nil && cluster.Leader != "" && !slices.ContainsFunc(cluster.Replicas, lags) {
			return t.connectToLeader(cluster)
		}
		if time.Now().After(deadline) {
			check(fmt.Errorf("stream %s has no leader, or a follower lags", t.stream(partition)))
		}
	}
}

// consume delivers the new records of partition 0. The consumer is of the cheapest kind: in memory, and without acknowledgements.
func (t topic) consume(handle func(value []byte)) (stop func()) {
	admin := connect(t.addresses[0])
	defer admin.Conn().Close()
	config := jetstream.ConsumerConfig{DeliverPolicy: jetstream.DeliverNewPolicy, AckPolicy: jetstream.AckNonePolicy,
		Replicas: 1, MemoryStorage: true}
	info := must(admin.CreateConsumer(context.Background(), t.stream(0), config)).CachedInfo()
	js := t.connectToLeader(info.Cluster)
	consumer := must(js.Consumer(context.Background(), t.stream(0), info.Name))
	consuming := must(consumer.Consume(func(message jetstream.Msg) { handle(message.Data()) }, jetstream.PullMaxMessages(inFlightMax)))
	return func() {
		consuming.Stop()
		js.Conn().Close()
	}
}
