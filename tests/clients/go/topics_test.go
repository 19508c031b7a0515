package tests

import (
	"sync"
	"testing"
	"time"

	"flotilla.internal/flotilla"
	"flotilla.internal/flotilla/flotillav1"
)

func TestProducerFollowsWhatBecomesOfItsTopic(t *testing.T) {
	client := connect(t)
	topic := &flotillav1.TopicRef{Name: t.Name()}
	create := func() {
		one := int32(1)
		if _, err := client.Admin.CreateTopic(t.Context(), &flotillav1.CreateTopicRequest{Topic: topic, PartitionCount: &one}); err != nil {
			t.Fatal(err)
		}
	}
	create()
	producer, err := client.Producer(t.Context(), topic.Name, nil)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := client.Admin.AddPartitions(t.Context(), &flotillav1.AddPartitionsRequest{Topic: topic, PartitionCount: 8}); err != nil {
		t.Fatal(err)
	}
	// An answer tells of the new partitions; what is sent after it is spread over them.
	for _, record := range numbered(40) {
		record.Key = record.Value
		if err := producer.Deliver(t.Context(), record); err != nil {
			t.Fatal(err)
		}
	}
	used := map[int32]bool{}
	consumer := client.Consumer(topic.Name, []string{topic.Name}, nil)
	defer consumer.Close()
	seen := 0
	for record, err := range consumer.Records(t.Context()) {
		if err != nil {
			t.Fatal(err)
		}
		used[record.Partition] = true
		if seen++; seen == 40 {
			break
		}
	}
	if len(used) < 5 {
		t.Errorf("only partitions %v are used", used)
	}

	if _, err := client.Admin.DeleteTopic(t.Context(), &flotillav1.DeleteTopicRequest{Topic: topic}); err != nil {
		t.Fatal(err)
	}
	for began := time.Now(); ; time.Sleep(10 * time.Millisecond) { // until all nodes have heard of it
		err := producer.Deliver(t.Context(), numbered(1)...)
		if flotilla.ReasonOf(err) == flotillav1.ErrorReason_ERROR_REASON_TOPIC_NOT_FOUND {
			break
		}
		if time.Since(began) > 5*time.Second {
			t.Fatalf("a deleted topic says %v", err)
		}
	}
	create()
	for began := time.Now(); ; time.Sleep(10 * time.Millisecond) {
		err := producer.Deliver(t.Context(), numbered(1)...)
		if err == nil {
			break
		}
		if time.Since(began) > 5*time.Second {
			t.Fatalf("a topic of the same name says %v", err)
		}
	}
	if err := producer.Close(); err != nil {
		t.Error(err)
	}
}

func TestClosingTheClientFlushesItsProducers(t *testing.T) {
	client := connect(t)
	topic := createTopic(t, client, nil)
	producer, err := client.Producer(t.Context(), topic, &flotilla.ProducerOptions{Linger: time.Minute})
	must(err)
	must(producer.Send(t.Context(), numbered(3)...))
	must(client.Close())
	must(producer.Close())
	if records := size(t, connect(t), topic); records != 3 {
		t.Errorf("%d records are stored", records)
	}
}

func TestConcurrentCompareAndSetLosesNoIncrement(t *testing.T) {
	const workers, each = 4, 10
	client := connect(t)
	table, key := client.Compacted(createTopic(t, client, map[string]string{"cleanup": "compact"})), []byte("counter")
	increment := func() error {
		record, found, err := table.Get(t.Context(), key)
		must(err)
		condition := flotilla.IfAbsent()
		if found {
			condition = flotilla.IfOffset(record.Offset)
		}
		_, err = table.Put(t.Context(), key, append(record.Value, '+'), condition)
		return err
	}
	var working sync.WaitGroup
	for range workers {
		working.Go(func() {
			for done := 0; done < each; {
				if err := increment(); flotilla.ReasonOf(err) != flotillav1.ErrorReason_ERROR_REASON_KEY_CHANGED {
					must(err)
					done++
				}
			}
		})
	}
	working.Wait()
	if record, _, err := table.Get(t.Context(), key); err != nil || len(record.Value) != workers*each {
		t.Errorf("the counter is %d: %v", len(record.Value), err)
	}
}
