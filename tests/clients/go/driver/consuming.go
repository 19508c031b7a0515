package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"flotilla.internal/flotilla"
)

const (
	sessionTimeout = 5 * time.Second
	batchRecords   = 10
)

func retry() {
	errHandler := errors.New("the handler has failed")
	failed := false
	consumeAll := func() error {
		for record, err := range client.Consumer(topic, []string{topic}, nil).Records(ctx) {
			value := string(must(record, err).Value)
			fmt.Println(value)
			if value == arguments[0] && !failed {
				failed = true
				return errHandler
			}
			if value == arguments[1] {
				break
			}
		}
		return nil
	}
	for consumeAll() != nil {
	}
}

func serve() {
	closed := make(chan error)
	go func() {
		input.Scan()
		closed <- client.Close()
	}()
	check(client.Consume(ctx, topic, topic, func(ctx context.Context, record flotilla.Record) error {
		time.Sleep(200 * time.Millisecond)
		if err := client.Deliver(ctx, topic+".out", flotilla.Record{Value: record.Value}); err != nil {
			return err
		}
		fmt.Println(string(record.Value))
		return nil
	}))
	check(<-closed)
}

func batches() {
	options := &flotilla.ConsumerOptions{Session: sessionTimeout, MaxRecords: batchRecords, ManualCommit: true}
	consumer := client.Consumer(topic, []string{topic}, options)
	for batch, err := range consumer.Batches(ctx) {
		var values []string
		for _, record := range must(batch, err) {
			values = append(values, string(record.Value))
		}
		fmt.Println(strings.Join(values, " "))
		if slices.Contains(values, arguments[0]) {
			break
		}
		check(consumer.Commit(ctx))
	}
	check(consumer.Close())
}

func start(text string) flotilla.Start {
	switch kind, value, _ := strings.Cut(text, ":"); kind {
	case "latest":
		return flotilla.Latest()
	case "offset":
		return flotilla.AtOffset(integer(value))
	case "time":
		return flotilla.AtTime(time.UnixMilli(integer(value)))
	}
	return flotilla.Start{}
}

func printRecord(record flotilla.Record) {
	fmt.Println(record.Partition, record.Offset, string(record.Value))
}

func read() {
	options := &flotilla.ReaderOptions{Start: start(arguments[0]), UntilEnd: true}
	if len(arguments) > 1 {
		options.Partitions = []int32{int32(number(1))}
	}
	for record, err := range client.Reader(topic, options).Records(ctx) {
		printRecord(must(record, err))
	}
}

func printPartitions(event string) flotilla.RebalanceFunc {
	return func(_ context.Context, partitions []flotilla.TopicPartition) error {
		line := []any{event}
		for _, partition := range partitions {
			line = append(line, partition.Partition)
		}
		fmt.Println(line...)
		return nil
	}
}

func member() {
	options := &flotilla.ConsumerOptions{Session: sessionTimeout, MaxRecords: batchRecords}
	if arguments[0] == "manual" {
		options.ManualCommit = true
		options.OnAssigned, options.OnRevoked, options.OnLost = printPartitions("assigned"), printPartitions("revoked"), printPartitions("lost")
	}
	if len(arguments) > 1 {
		options.Instance = arguments[1]
	}
	consumer := client.Consumer(topic, []string{topic}, options)
	commands := pollingCommands(consumer)
	commands["commit"] = func([]string) error { return consumer.Commit(ctx) }
	obey(commands)
	check(consumer.Close())
}

func reader() {
	reader := client.Reader(topic, &flotilla.ReaderOptions{Start: start(arguments[0]), MaxRecords: batchRecords})
	obey(pollingCommands(reader))
	check(reader.Close())
}

// A Consumer or a Reader.
type polling interface {
	Poll(context.Context, time.Duration) ([]flotilla.Record, error)
	Seek(context.Context, flotilla.TopicPartition, int64) error
	Pause(context.Context, ...flotilla.TopicPartition) error
	Resume(context.Context, ...flotilla.TopicPartition) error
}

func pollingCommands(source polling) map[string]func([]string) error {
	partition := func(words []string) flotilla.TopicPartition {
		return flotilla.TopicPartition{Topic: topic, Partition: int32(integer(words[0]))}
	}
	return map[string]func([]string) error{
		"poll": func([]string) error {
			records, err := source.Poll(ctx, 500*time.Millisecond)
			for _, record := range records {
				printRecord(record)
			}
			return err
		},
		"seek":   func(words []string) error { return source.Seek(ctx, partition(words), integer(words[1])) },
		"pause":  func(words []string) error { return source.Pause(ctx, partition(words)) },
		"resume": func(words []string) error { return source.Resume(ctx, partition(words)) },
	}
}
