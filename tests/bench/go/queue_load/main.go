// The load generator of queue_bench.py for Flotilla and NATS.
//
//	queue_load flotilla|nats ADDRESS,...
//
// Each line of input is a command, and gets one line of numbers. Any error ends the program.
//
//	fill TOPIC JOBS                                       creates the topic and writes a backlog
//	drain TOPIC QUEUE WORKERS BATCH ORDER JOBS SECONDS    prints the confirmed jobs per second
//	latency TOPIC WORKERS RATE SECONDS                    prints each job's milliseconds from produce to take
package main

import (
	"bufio"
	"encoding/binary"
	"fmt"
	"log"
	"math/rand/v2"
	"os"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

const (
	valueBytes  = 100
	keys        = 10_000
	fillBatch   = 100
	fillWriters = 16
	replicas    = 3
	takeWait    = 200 * time.Millisecond
	warmUp      = 500 * time.Millisecond
	timeout     = 2 * time.Minute
)

type queue struct {
	topic, name string
	batch       int
	byKey       bool
}

type system interface {
	createTopic(topic string)
	// produce returns when the values are stored. Successive calls use the nodes in turn.
	produce(topic string, values [][]byte)
	createQueue(q queue)
	deleteQueue(q queue)
	// newWorker connects to the node of this number, modulo the nodes.
	newWorker(q queue, number int) worker
}

type worker interface {
	// take acknowledges the previous jobs, and returns the next ones and the number of confirmed acknowledgements.
	take() (values [][]byte, confirmed int)
	close()
}

var epoch = time.Now()

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func must[T any](value T, err error) T {
	check(err)
	return value
}

func await(what string, holds func() bool) {
	for deadline := time.Now().Add(timeout); !holds(); time.Sleep(5 * time.Millisecond) {
		if time.Now().After(deadline) {
			log.Fatalf("timed out waiting until %s", what)
		}
	}
}

// newValue begins with the current time.
func newValue() []byte {
	value := make([]byte, valueBytes)
	binary.BigEndian.PutUint64(value, uint64(time.Since(epoch)))
	return value
}

func randomKey() []byte {
	return strconv.AppendInt(nil, keys+rand.Int64N(keys), 10)
}

func fill(s system, topic string, jobs int) {
	s.createTopic(topic)
	var claimed atomic.Int64
	var writers sync.WaitGroup
	for range fillWriters {
		writers.Go(func() {
			for claimed.Add(fillBatch) < int64(jobs+fillBatch) {
				values := make([][]byte, fillBatch)
				for i := range values {
					values[i] = newValue()
				}
				s.produce(topic, values)
			}
		})
	}
	writers.Wait()
}

// startWorkers creates the queue, and calls `step` in a loop for each worker. `stop` deletes the queue.
func startWorkers(s system, q queue, workers int, step func(number int, w worker)) (stop func()) {
	s.createQueue(q)
	var stopping atomic.Bool
	var running sync.WaitGroup
	for number := range workers {
		running.Go(func() {
			w := s.newWorker(q, number)
			defer w.close()
			for !stopping.Load() {
				step(number, w)
			}
		})
	}
	return func() {
		stopping.Store(true)
		running.Wait()
		s.deleteQueue(q)
	}
}

// drain measures from the moment when every worker has its first jobs, and at most until 90% of the backlog are done.
func drain(s system, q queue, workers, jobs int, duration time.Duration) float64 {
	var confirmed, ready atomic.Int64
	started := make([]bool, workers)
	begin := make(chan struct{})
	stop := startWorkers(s, q, workers, func(number int, w worker) {
		values, count := w.take()
		confirmed.Add(int64(count))
		if !started[number] && len(values) > 0 {
			started[number] = true
			ready.Add(1)
			<-begin
		}
	})
	defer stop()
	await("every worker has jobs; is the backlog too small?", func() bool { return ready.Load() == int64(workers) })
	began := time.Now()
	close(begin)
	for time.Since(began) < duration && confirmed.Load() < int64(jobs)*9/10 {
		time.Sleep(10 * time.Millisecond)
	}
	return float64(confirmed.Load()) / time.Since(began).Seconds()
}

// latency produces at a steady rate, whether or not earlier jobs have arrived. It measures after the first job and a warm-up.
func latency(s system, topic string, workers, rate int, duration time.Duration) []float64 {
	s.createTopic(topic)
	var mu sync.Mutex
	var sent, taken []time.Duration
	count := func() int {
		mu.Lock()
		defer mu.Unlock()
		return len(taken)
	}
	stop := startWorkers(s, queue{topic: topic, name: topic, batch: 1}, workers, func(_ int, w worker) {
		values, _ := w.take()
		now := time.Since(epoch)
		mu.Lock()
		defer mu.Unlock()
		for _, value := range values {
			sent, taken = append(sent, time.Duration(binary.BigEndian.Uint64(value))), append(taken, now)
		}
	})
	s.produce(topic, [][]byte{newValue()})
	await("the first job is taken", func() bool { return count() > 0 })

	produced, began := 1, time.Since(epoch)+warmUp
	var producers sync.WaitGroup
	ticker := time.NewTicker(time.Second / time.Duration(rate))
	defer ticker.Stop()
	for ; time.Since(epoch) < began+duration; produced++ {
		<-ticker.C
		producers.Go(func() { s.produce(topic, [][]byte{newValue()}) })
	}
	producers.Wait()
	await("all jobs are taken", func() bool { return count() >= produced })
	stop()

	var milliseconds []float64
	for i := range sent {
		if sent[i] >= began {
			milliseconds = append(milliseconds, (taken[i]-sent[i]).Seconds()*1000)
		}
	}
	return milliseconds
}

func run(s system, words []string) []float64 {
	number := func(i int) int { return must(strconv.Atoi(words[i])) }
	seconds := func(i int) time.Duration { return time.Duration(number(i)) * time.Second }
	switch {
	case len(words) == 3 && words[0] == "fill":
		fill(s, words[1], number(2))
	case len(words) == 8 && words[0] == "drain":
		q := queue{topic: words[1], name: words[2], batch: number(4), byKey: words[5] == "key"}
		return []float64{drain(s, q, number(3), number(6), seconds(7))}
	case len(words) == 5 && words[0] == "latency":
		return latency(s, words[1], number(2), number(3), seconds(4))
	default:
		log.Fatalf("unknown command %q", words)
	}
	return nil
}

func main() {
	systems := map[string]func(addresses []string) system{"flotilla": newFlotilla, "nats": newNats}
	if len(os.Args) != 3 || systems[os.Args[1]] == nil {
		log.Fatal("usage: queue_load flotilla|nats ADDRESS,...")
	}
	s := systems[os.Args[1]](strings.Split(os.Args[2], ","))
	for input := bufio.NewScanner(os.Stdin); input.Scan(); {
		fmt.Println(strings.Trim(fmt.Sprint(run(s, strings.Fields(input.Text()))), "[]"))
	}
}
