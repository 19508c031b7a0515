package tests

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"flotilla.internal/flotilla"
	"flotilla.internal/flotilla/flotillav1"
)

// A topic with the records "0", "1", ... in each partition. The group has the same name.
func filledTopic(t *testing.T, client *flotilla.Client, partitions int32, records int) string {
	t.Helper()
	topic := strings.ReplaceAll(t.Name(), "/", ".")
	waitUntil(t, "all nodes are alive", func() bool {
		created, _ := client.CreateTopic(t.Context(), topic, &flotilla.TopicOptions{Partitions: partitions})
		return created
	})
	for partition := range partitions {
		batch := numbered(records)
		for i := range batch {
			batch[i].ToPartition = &partition
		}
		must(client.Deliver(t.Context(), topic, batch...))
	}
	return topic
}

func describeGroup(t *testing.T, group string) *flotillav1.GetGroupResponse {
	t.Helper()
	described, err := connect(t).Groups.GetGroup(t.Context(), &flotillav1.GetGroupRequest{Group: group})
	must(err)
	return described
}

func checkGroup(t *testing.T, group string, members int, committed ...int64) {
	t.Helper()
	described := describeGroup(t, group)
	var offsets []int64
	for _, partition := range described.Partitions {
		offsets = append(offsets, partition.GetOffset())
	}
	if len(described.Members) != members || !slices.Equal(offsets, committed) {
		t.Errorf("%d members with the committed offsets %v; want %d with %v", len(described.Members), offsets, members, committed)
	}
}

func TestLoopThatIsLeftCommitsAndLeavesTheGroup(t *testing.T) {
	client := connect(t)
	for name, leave := range map[string]func(context.CancelFunc) bool{
		"break":  func(context.CancelFunc) bool { return true },
		"panic":  func(context.CancelFunc) bool { panic("the handler has failed") },
		"cancel": func(cancel context.CancelFunc) bool { cancel(); return false },
	} {
		t.Run(name, func(t *testing.T) {
			topic := filledTopic(t, client, 1, 10)
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			func() {
				defer func() { recover() }()
				for record, err := range client.Consumer(topic, []string{topic}, nil).Records(ctx) {
					if err != nil || (record.Offset == 4 && leave(cancel)) {
						break
					}
				}
			}()
			checkGroup(t, topic, 0, map[string]int64{"break": 4, "panic": 4, "cancel": 5}[name])
		})
	}
}

func TestMemberThatLeavesDuringARebalanceCommitsThePartitionsThatItLoses(t *testing.T) {
	client := connect(t)
	topic := filledTopic(t, client, 2, 5)
	seen := 0
	var last flotilla.Record
	for record, err := range client.Consumer(topic, []string{topic}, nil).Records(t.Context()) {
		must(err)
		if last, seen = record, seen+1; seen == 10 {
			_, err := client.Consumer(topic, []string{topic}, nil).Poll(t.Context(), 0)
			must(err)
			break
		}
	}
	committed := []int64{5, 5}
	committed[last.Partition] = 4
	checkGroup(t, topic, 1, committed...)
}

func TestRecordsThatNoHandlerSawAreNoLostDelivery(t *testing.T) {
	client := connect(t)
	topic := filledTopic(t, client, 1, 3)
	var consumer *flotilla.Consumer
	// The notice about the missing topic comes with the records.
	consumer = client.Consumer(topic, []string{topic, "missing"}, &flotilla.ConsumerOptions{
		OnNotice: func(*flotillav1.PollNotice) { consumer.Stop() }})
	for record := range consumer.Records(t.Context()) {
		t.Errorf("a stopped consumer returned %v", record)
	}
	must(consumer.Close())
	if lost := describeGroup(t, topic).Partitions[0].LostDeliveries; lost != 0 {
		t.Errorf("%d lost deliveries", lost)
	}
}

func TestOnlyTheRecordAtWhichALoopIsLeftIsALostDelivery(t *testing.T) {
	client := connect(t)
	topic := filledTopic(t, client, 2, 3)
	var failed flotilla.Record
	for record, err := range client.Consumer(topic, []string{topic}, nil).Records(t.Context()) {
		must(err)
		failed = record
		break
	}
	for _, partition := range describeGroup(t, topic).Partitions {
		if (partition.LostDeliveries == 1) != (partition.Partition == failed.Partition) {
			t.Errorf("the loop was left in partition %d: %v", failed.Partition, partition)
		}
	}
}

func TestRunReturnsTheHandlersErrorAndItsRecordComesAgain(t *testing.T) {
	client := connect(t)
	topic := filledTopic(t, client, 1, 10)
	errHandler := errors.New("the handler has failed")
	err := client.Consume(t.Context(), topic, topic, func(_ context.Context, record flotilla.Record) error {
		if record.Offset == 3 {
			return errHandler
		}
		return nil
	})
	if err != errHandler {
		t.Error(err)
	}
	checkGroup(t, topic, 0, 3)
}

func TestHandlerMayCloseTheClient(t *testing.T) {
	client := connect(t)
	topic := filledTopic(t, client, 1, 10)
	must(client.Consume(t.Context(), topic, topic, func(_ context.Context, record flotilla.Record) error {
		if record.Offset < 2 {
			return nil
		}
		began := time.Now()
		defer func() {
			if time.Since(began) >= 30*time.Second {
				t.Error("Close has waited for its own caller")
			}
		}()
		return client.Close()
	}))
	checkGroup(t, topic, 0, 2)
	if err := client.Deliver(t.Context(), topic, numbered(1)...); !errors.Is(err, flotilla.ErrClosed) {
		t.Errorf("a closed client says %v", err)
	}
}

func TestCommitWorksAfterStopAndFailsAfterALoopWasLeft(t *testing.T) {
	client := connect(t)
	topic := filledTopic(t, client, 1, 10)
	consumer := client.Consumer(topic, []string{topic}, &flotilla.ConsumerOptions{ManualCommit: true, MaxRecords: 4})
	for range consumer.Batches(t.Context()) {
		break
	}
	if err := consumer.Commit(t.Context()); flotilla.ReasonOf(err) != flotillav1.ErrorReason_ERROR_REASON_FENCED {
		t.Error(err)
	}
	checkGroup(t, topic, 0, 0)
	for range consumer.Batches(t.Context()) {
		consumer.Stop()
	}
	must(consumer.Commit(t.Context()))
	checkGroup(t, topic, 1, 4)
}

func TestCallbacksMaySeekAndCommit(t *testing.T) {
	client := connect(t)
	topic := filledTopic(t, client, 1, 10)
	var consumer *flotilla.Consumer
	consumer = client.Consumer(topic, []string{topic}, &flotilla.ConsumerOptions{
		ManualCommit: true,
		OnAssigned: func(ctx context.Context, partitions []flotilla.TopicPartition) error {
			return consumer.Seek(ctx, partitions[0], 6)
		},
		OnRevoked: func(ctx context.Context, _ []flotilla.TopicPartition) error { return consumer.Commit(ctx) },
	})
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	for record, err := range consumer.Records(ctx) {
		if err != nil || record.Offset != 6 {
			t.Error(record, err)
		}
		cancel()
	}
	must(consumer.Close())
	checkGroup(t, topic, 0, 7)
}

func TestRecordThatASeekReturnsToIsNotCommitted(t *testing.T) {
	client := connect(t)
	topic := filledTopic(t, client, 1, 10)
	consumer := client.Consumer(topic, []string{topic}, nil)
	var offsets []int64
	for record, err := range consumer.Records(t.Context()) {
		must(err)
		if offsets = append(offsets, record.Offset); len(offsets) == 4 {
			break
		}
		if record.Offset == 2 {
			must(consumer.Seek(t.Context(), record.TopicPartition(), 2))
		}
	}
	if !slices.Equal(offsets, []int64{0, 1, 2, 2}) {
		t.Error(offsets)
	}
	checkGroup(t, topic, 0, 2)
}

func TestAnotherGoroutineMayResumeWhileTheLoopWaits(t *testing.T) {
	client := connect(t)
	topic := filledTopic(t, client, 1, 3)
	consumer := client.Consumer(topic, []string{topic}, nil)
	var records []flotilla.Record
	resumed := make(chan error, 1)
	for record, err := range consumer.Records(t.Context()) {
		must(err)
		if records = append(records, record); record.Offset == 2 {
			break
		}
		if record.Offset == 0 {
			must(consumer.Pause(t.Context(), record.TopicPartition()))
			time.AfterFunc(100*time.Millisecond, func() { resumed <- consumer.Resume(t.Context(), record.TopicPartition()) })
		}
	}
	must(<-resumed)
	if valuesOf(records) != "0 1 2" {
		t.Error(valuesOf(records))
	}
}

func TestCommitAfterAResetIsFencedAndThePartitionIsLost(t *testing.T) {
	client := connect(t)
	topic := filledTopic(t, client, 1, 10)
	var events []string
	note := func(event string) flotilla.RebalanceFunc {
		return func(context.Context, []flotilla.TopicPartition) error {
			events = append(events, event)
			return nil
		}
	}
	consumer := client.Consumer(topic, []string{topic}, &flotilla.ConsumerOptions{
		ManualCommit: true, OnAssigned: note("assigned"), OnRevoked: note("revoked"), OnLost: note("lost")})
	for batch, err := range consumer.Batches(t.Context()) {
		must(err)
		if events = append(events, fmt.Sprint(batch[0].Offset)); batch[0].Offset != 0 {
			break
		}
		_, err := client.Groups.ResetOffsets(t.Context(), &flotillav1.ResetOffsetsRequest{Group: topic, Force: true,
			Position: &flotillav1.StartPosition{Position: &flotillav1.StartPosition_LastRecords{LastRecords: 3}}})
		must(err)
		if err := consumer.Commit(t.Context()); flotilla.ReasonOf(err) != flotillav1.ErrorReason_ERROR_REASON_FENCED {
			t.Error(err)
		}
	}
	if got := strings.Join(events, " "); got != "assigned 0 lost assigned 7 revoked" {
		t.Error(got)
	}
}

func TestReaderContinuesAfterTheLastRecordThatItReturned(t *testing.T) {
	client := connect(t)
	topic := filledTopic(t, client, 1, 5)
	reader := client.Reader(topic, &flotilla.ReaderOptions{Start: flotilla.AtOffset(1), UntilEnd: true})
	var records []flotilla.Record
	for range 2 {
		for record, err := range reader.Records(t.Context()) {
			must(err)
			if records = append(records, record); record.Offset == 2 {
				break
			}
		}
	}
	if valuesOf(records) != "1 2 3 4" || !reader.AtEnd() {
		t.Error(valuesOf(records), reader.AtEnd())
	}
}

func TestReaderFindsPartitionsThatAreAddedLater(t *testing.T) {
	client := connect(t)
	topic := filledTopic(t, client, 1, 1)
	one := int32(1)
	for record, err := range client.Reader(topic, nil).Records(t.Context()) {
		if must(err); record.Partition == 1 {
			break
		}
		_, err := client.Admin.AddPartitions(t.Context(), &flotillav1.AddPartitionsRequest{Topic: &flotillav1.TopicRef{Name: topic}, PartitionCount: 2})
		must(err)
		waitUntil(t, "each node knows the partition", func() bool { return client.Deliver(t.Context(), topic, flotilla.Record{ToPartition: &one}) == nil })
	}
}
