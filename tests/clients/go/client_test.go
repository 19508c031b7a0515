// Package tests tries the Go package as its users do: from another module, against real nodes.
package tests

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"flotilla.internal/flotilla"
	"flotilla.internal/flotilla/flotillav1"
)

func TestEachRecordIsThereOnceThoughANodeIsKilledMeanwhile(t *testing.T) {
	const senders, each = 100, 100
	client := connect(t)
	topic := createTopic(t, client, nil)
	producer, err := client.Producer(t.Context(), topic, nil)
	if err != nil {
		t.Fatal(err)
	}
	var sending sync.WaitGroup
	for sender := range senders {
		sending.Go(func() {
			for i := range each {
				record := flotilla.Record{Key: fmt.Append(nil, sender), Value: fmt.Append(nil, i)}
				if err := producer.Deliver(t.Context(), record); err != nil {
					t.Error(err)
				}
				time.Sleep(20 * time.Millisecond)
			}
		})
	}
	time.Sleep(500 * time.Millisecond)
	nodes[0].kill()
	time.Sleep(500 * time.Millisecond)
	nodes[0].start()
	sending.Wait()
	if err := producer.Close(); err != nil {
		t.Error(err)
	}
	if records := size(t, client, topic); records != senders*each {
		t.Errorf("%d records were sent, and %d are there", senders*each, records)
	}
	consumer := client.Consumer(topic, []string{topic}, nil)
	defer consumer.Close()
	next, seen := map[string]int{}, 0
	for record, err := range consumer.Records(t.Context()) {
		if err != nil {
			t.Fatal(err)
		}
		if string(record.Value) != fmt.Sprint(next[string(record.Key)]) {
			t.Fatalf("sender %s: %s where %d comes next", record.Key, record.Value, next[string(record.Key)])
		}
		next[string(record.Key)]++
		if seen++; seen == senders*each {
			break
		}
	}
}

// In parallel with tests that have no need of these nodes.
func TestFrozenNodeIsNoticedIn15Seconds(t *testing.T) {
	t.Parallel()
	client := connect(t)
	topic := createTopic(t, client, nil)
	producer, err := client.Producer(t.Context(), topic, nil)
	if err != nil {
		t.Fatal(err)
	}
	defer producer.Close()
	frozen := nodes[1]
	frozen.signal(syscall.SIGSTOP)
	defer frozen.signal(syscall.SIGCONT)
	for i := range 6 { // each node has a turn
		began := time.Now()
		if err := producer.Deliver(t.Context(), flotilla.Record{Value: []byte("v")}); err != nil {
			t.Error(err)
		}
		if _, err := client.Cluster.GetServerInfo(t.Context(), &flotillav1.GetServerInfoRequest{}); err != nil {
			t.Error(err)
		}
		if took := time.Since(began); took > 17*time.Second {
			t.Errorf("attempt %d took %v", i, took)
		}
	}
}

func TestRecordAtWhichALoopFailsComesAgain(t *testing.T) {
	client := connect(t)
	topic := createTopic(t, client, nil)
	produce(t, client, topic, numbered(10)...)

	// Reads until a record is `last`, which is not handled.
	readUpTo := func(consumer *flotilla.Consumer, last string) (values string) {
		for record, err := range consumer.Records(t.Context()) {
			if err != nil {
				t.Fatal(err)
			}
			values += string(record.Value)
			if string(record.Value) == last {
				return values
			}
		}
		return values
	}
	first := client.Consumer(topic, []string{topic}, nil)
	if values := readUpTo(first, "5"); values != "012345" {
		t.Errorf("the first loop got %s", values)
	}
	if values := readUpTo(first, "7"); values != "567" {
		t.Errorf("the next loop got %s", values)
	}
	if err := first.Close(); err != nil {
		t.Error(err)
	}
	second := client.Consumer(topic, []string{topic}, nil)
	defer second.Close()
	if values := readUpTo(second, "9"); values != "789" {
		t.Errorf("after Close another worker got %s", values)
	}
	for _, err := range first.Records(t.Context()) {
		if !errors.Is(err, flotilla.ErrClosed) {
			t.Errorf("a closed consumer says %v", err)
		}
	}
}

// A worker in a process of its own: writes down what it handled.
func work(addresses string) {
	client, err := flotilla.Connect(addresses, nil)
	must(err)
	topic := os.Getenv("FLOTILLA_TEST_TOPIC")
	consumer := client.Consumer(topic, []string{topic}, &flotilla.ConsumerOptions{Session: 5 * time.Second, MaxRecords: 20})
	for record, err := range consumer.Records(context.Background()) {
		must(err)
		time.Sleep(time.Millisecond)
		fmt.Println(string(record.Value))
	}
}

func TestGroup(t *testing.T) {
	t.Run("loses nothing when a worker is killed", killedWorker)
	t.Run("leaves a slow handler its records", slowHandler)
	t.Run("takes its records from a handler that hangs", hangingHandler)
}

func killedWorker(t *testing.T) {
	t.Parallel()
	const count = 1000
	client := connect(t)
	topic := createTopic(t, client, nil)
	records := numbered(count)
	for i := range records {
		records[i].Key = records[i].Value
	}
	produce(t, client, topic, records...)

	handled := make(chan string)
	var workers [2]*exec.Cmd
	for i := range workers {
		workers[i] = exec.Command(os.Args[0])
		workers[i].Env = append(os.Environ(), "FLOTILLA_TEST_WORKER="+nodes[0].address+","+nodes[2].address, "FLOTILLA_TEST_TOPIC="+topic)
		workers[i].SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
		output, err := workers[i].StdoutPipe()
		must(err)
		must(workers[i].Start())
		defer workers[i].Wait()
		defer workers[i].Process.Kill()
		go func() {
			for lines := bufio.NewScanner(output); lines.Scan(); {
				select {
				case handled <- fmt.Sprint(i, " ", lines.Text()):
				case <-t.Context().Done():
					return
				}
			}
		}()
	}
	seen, from := map[string]bool{}, [2]int{}
	late := time.After(30 * time.Second)
	for len(seen) < count {
		select {
		case line := <-handled:
			worker, value, _ := strings.Cut(line, " ")
			seen[value] = true
			which := int(worker[0] - '0')
			if from[which]++; which == 0 && from[0] == 50 {
				workers[0].Process.Kill()
			}
		case <-late:
			t.Fatalf("%d of %d records were handled, by each worker: %v", len(seen), count, from)
		}
	}
	if from[0] < 50 || from[1] == 0 {
		t.Errorf("the workers did not share: %v", from)
	}
}

func slowHandler(t *testing.T) {
	t.Parallel()
	client := connect(t)
	topic := createTopic(t, client, nil)
	produce(t, client, topic, numbered(2)...)
	ctx, cancel := context.WithTimeout(t.Context(), 7*time.Second)
	defer cancel()
	options := &flotilla.ConsumerOptions{Session: 5 * time.Second}
	var handled [2]string
	var working sync.WaitGroup
	for i := range handled {
		working.Go(func() {
			consumer := client.Consumer(topic, []string{topic}, options)
			defer consumer.Close()
			for record, err := range consumer.Records(ctx) {
				if err != nil {
					t.Error(err)
				}
				handled[i] += string(record.Value)
				time.Sleep(3 * time.Second) // both take longer than a session
			}
		})
	}
	working.Wait()
	if handled[0]+handled[1] != "01" {
		t.Errorf("the workers handled %q", handled)
	}
}

func hangingHandler(t *testing.T) {
	t.Parallel()
	client := connect(t)
	topic := createTopic(t, client, nil)
	produce(t, client, topic, numbered(2)...)
	options := &flotilla.ConsumerOptions{Session: 5 * time.Second, HandlingMax: time.Second}
	hanging := client.Consumer(topic, []string{topic}, options)
	defer hanging.Close()
	for _, err := range hanging.Records(t.Context()) {
		if err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithTimeout(t.Context(), 15*time.Second)
		defer cancel()
		other := client.Consumer(topic, []string{topic}, nil)
		defer other.Close()
		for record, err := range other.Records(ctx) {
			if err != nil || string(record.Value) != "0" {
				t.Errorf("%s %v", record.Value, err)
			}
			return
		}
		t.Error("nothing came")
		return
	}
}

func TestANullHeaderValueDiffersFromAnEmptyOne(t *testing.T) {
	client := connect(t)
	topic := createTopic(t, client, map[string]string{"cleanup": "compact"})
	producer, err := client.Producer(t.Context(), topic, nil)
	if err != nil {
		t.Fatal(err)
	}
	headers := []flotilla.Header{{Key: "null", ValueIsNull: true}, {Key: "empty"}}
	record := flotilla.Record{Key: []byte("k"), Value: []byte("v"), Headers: headers}
	if err := errors.Join(producer.Deliver(t.Context(), record), producer.Close()); err != nil {
		t.Fatal(err)
	}
	read, _, err := client.Compacted(topic).Get(t.Context(), record.Key)
	if err != nil || len(read.Headers) != 2 || !read.Headers[0].ValueIsNull || read.Headers[1].ValueIsNull {
		t.Errorf("the headers are %v, the error is %v", read.Headers, err)
	}
}
