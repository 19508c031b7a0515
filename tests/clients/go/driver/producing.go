package main

import (
	"fmt"
	"strconv"
	"strings"
	"time"

	"flotilla.internal/flotilla"
)

func write() {
	options := &flotilla.ProducerOptions{}
	if arguments[0] == "any" {
		options.Compression = flotilla.LZ4
	}
	producer := must(client.Producer(ctx, topic, options))
	var deliveries []*flotilla.Delivery
	var refusals []error
	for input.Scan() {
		words := strings.Fields(input.Text())
		record := flotilla.NewRecord(words[0], words[1])
		if words[0] == "-" {
			record.Key = nil
		}
		if len(words) > 2 {
			partition := int32(integer(words[2]))
			record.ToPartition = &partition
		}
		delivery, err := producer.ProduceAsync(ctx, record)
		deliveries, refusals = append(deliveries, delivery), append(refusals, err)
	}
	for i, delivery := range deliveries {
		if refusals[i] != nil {
			tell(refusals[i])
		} else if stored, err := delivery.Wait(ctx); err != nil {
			tell(err)
		} else {
			fmt.Println(stored[0].Partition, stored[0].Offset)
		}
	}
	check(producer.Close())
}

func flood() {
	producer := must(client.Producer(ctx, topic, &flotilla.ProducerOptions{DeliveryTimeout: time.Duration(number(1)) * time.Millisecond}))
	check(producer.Deliver(ctx, flotilla.Record{Value: []byte("first")}))
	fmt.Println("ready")
	input.Scan()
	for range number(0) {
		check(producer.Send(ctx, flotilla.Record{Value: make([]byte, 100)}))
	}
	tell(producer.Close())
}

func keys() {
	if must(client.CreateTopic(ctx, topic, &flotilla.TopicOptions{Partitions: 3, Compacted: true})) {
		fmt.Println("created")
	} else {
		fmt.Println("exists")
	}
	table := client.Compacted(topic)
	printOffset := func(stored flotilla.RecordMetadata, err error) error {
		if err == nil {
			fmt.Println(stored.Offset)
		}
		return err
	}
	obey(map[string]func([]string) error{
		"get": func(words []string) error {
			record, found, err := table.Get(ctx, []byte(words[0]))
			if found {
				fmt.Println(record.Offset, string(record.Value))
			}
			return err
		},
		"put": func(words []string) error {
			return printOffset(table.Put(ctx, []byte(words[0]), []byte(words[1]), conditions(words[2:])...))
		},
		"delete": func(words []string) error {
			return printOffset(table.Delete(ctx, []byte(words[0]), conditions(words[1:])...))
		},
		"scan": func(words []string) error {
			for record, err := range table.Scan(ctx, []byte(strings.Join(words, ""))) {
				if err != nil {
					return err
				}
				fmt.Println(string(record.Key), string(record.Value))
			}
			return nil
		},
	})
}

func conditions(words []string) []flotilla.Condition {
	switch {
	case len(words) == 0:
		return nil
	case words[0] == "absent":
		return []flotilla.Condition{flotilla.IfAbsent()}
	}
	return []flotilla.Condition{flotilla.IfOffset(integer(words[0]))}
}

func integer(word string) int64 { return must(strconv.ParseInt(word, 10, 64)) }

// Runs each line of the input as a command with arguments.
func obey(commands map[string]func([]string) error) {
	for input.Scan() {
		words := strings.Fields(input.Text())
		fmt.Println(outcome(commands[words[0]](words[1:]), "ok"))
	}
}
