package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"flotilla.internal/flotilla"
	"flotilla.internal/flotilla/flotillav1"
)

var errBody = errors.New("the body has failed")

func tellOfBody(err error) {
	if errors.Is(err, errBody) {
		fmt.Println("failed")
	} else {
		tell(err)
	}
}

func process() {
	options := flotilla.ProcessOptions{Group: topic, Topics: []string{topic}, Session: sessionTimeout, MaxRecords: batchRecords}
	tellOfBody(client.Process(ctx, options, func(ctx context.Context, batch []flotilla.Record, transaction *flotilla.Transaction) error {
		for _, record := range batch {
			value := string(record.Value)
			check(transaction.Send(ctx, topic+".out", flotilla.Record{Value: record.Value}))
			fmt.Println(value)
			if value == "wait" {
				input.Scan()
			}
			if slices.Contains(arguments, value) {
				return errBody
			}
		}
		return nil
	}))
}

func transact() {
	partition := int32(1)
	for input.Scan() {
		words := strings.Fields(input.Text())
		tellOfBody(client.TransactAs(ctx, strings.TrimPrefix(words[0], "-"), func(transaction *flotilla.Transaction) error {
			for _, size := range words[1:] {
				if size == "fail" {
					return errBody
				}
				value := make([]byte, must(strconv.Atoi(size)))
				// An error of Send has to fail the commit even if the body ignores it.
				_ = transaction.Send(ctx, topic, flotilla.NewRecord("key", value))
				_ = transaction.Send(ctx, topic+".out", flotilla.Record{Value: value, ToPartition: &partition})
			}
			return nil
		}))
	}
}

func uncommitted() {
	options := &flotilla.ReaderOptions{UntilEnd: true, IsolationLevel: flotillav1.IsolationLevel_ISOLATION_LEVEL_READ_UNCOMMITTED}
	for record, err := range client.Reader(topic, options).Records(ctx) {
		printRecord(must(record, err))
	}
}

func stale() {
	table, key := client.Compacted(topic).StaleOK(), []byte(arguments[0])
	record, _, err := table.Get(ctx, key)
	printRecord(must(record, err))
	for record, err := range table.Scan(ctx, key) {
		printRecord(must(record, err))
	}
}
