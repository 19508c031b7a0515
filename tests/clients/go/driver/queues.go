package main

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"
	"sync"
	"time"

	"flotilla.internal/flotilla"
)

var gates sync.Map

// It is closed by the input line `go NAME`.
func gate(name string) chan struct{} {
	found, _ := gates.LoadOrStore(name, make(chan struct{}))
	return found.(chan struct{})
}

func work() {
	running, stop := context.WithCancel(ctx)
	go func() {
		defer stop()
		for input.Scan() {
			if name, ok := strings.CutPrefix(input.Text(), "go "); ok {
				close(gate(name))
			} else if input.Text() == "close" {
				go client.Close()
			} else {
				stop()
			}
		}
	}()
	options := flotilla.WorkOptions{Queue: topic, Topics: []string{topic}, Parallel: number(0),
		Lease: time.Duration(number(1)) * time.Millisecond, OrderByKey: slices.Contains(arguments, "key"),
		DeliveriesMax: 3, RetryDelay: 50 * time.Millisecond}
	fmt.Println(outcome(client.Work(running, options, runSteps), "stopped"))
}

func runSteps(ctx context.Context, job flotilla.Job) error {
	fmt.Println(string(job.Value), job.Delivery)
	steps := strings.Split(string(job.Value), ":")
	for _, step := range steps[1:] {
		switch step {
		case "hold":
			<-gate(steps[0])
		case "send":
			check(job.Transaction.Send(ctx, topic+".out", flotilla.Record{Value: []byte(steps[0])}))
		case "misname":
			check(job.Transaction.Send(ctx, "a b", flotilla.Record{Value: []byte(steps[0])}))
		case "fail":
			return errors.New("out of paper")
		case "unprintable":
			return (*fs.PathError)(nil) // its methods Error and Unwrap panic
		case "reject":
			return flotilla.Reject(errors.New("no such address"))
		case "later":
			return flotilla.RetryAfter(time.Hour, nil)
		}
	}
	return nil
}

func delay() {
	header := flotilla.Delay(time.Duration(number(1)) * time.Millisecond)
	tell(must(client.Producer(ctx, topic, nil)).Deliver(ctx, flotilla.Record{Value: []byte(arguments[0]), Headers: []flotilla.Header{header}}))
}
