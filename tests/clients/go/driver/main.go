// The driver for Go. ../../README.md has its commands.
package main

import (
	"bufio"
	"context"
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"
	"log"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"

	"flotilla.internal/flotilla"
	"flotilla.internal/flotilla/flotillav1"
)

var (
	ctx       = context.Background()
	input     = bufio.NewScanner(os.Stdin)
	client    *flotilla.Client
	topic     string
	arguments []string
)

func main() {
	options := &flotilla.Options{CA: os.Getenv("FLOTILLA_CA"), Cert: os.Getenv("FLOTILLA_CERT"), Key: os.Getenv("FLOTILLA_KEY"),
		APIKey: os.Getenv("DRIVER_API_KEY"), TokenFile: os.Getenv("DRIVER_TOKEN_FILE"), Rack: os.Getenv("DRIVER_RACK")}
	if path := os.Getenv("DRIVER_TOKEN_CALLBACK"); path != "" {
		options.TokenCallback = func(context.Context) (string, error) {
			text, err := os.ReadFile(path)
			return string(text), err
		}
	}
	client = must(flotilla.Connect(os.Args[2], options))
	defer client.Close()
	topic, arguments = os.Args[3], os.Args[4:]
	map[string]func(){"produce": produce, "consume": consume, "send": send, "create": create, "pour": pour,
		"relay": relay, "lock": lock, "elect": elect, "bench": bench, "write": write, "flood": flood, "retry": retry,
		"serve": serve, "batches": batches, "read": read, "member": member, "reader": reader, "keys": keys,
		"process": process, "transact": transact, "uncommitted": uncommitted, "stale": stale,
		"work": work, "delay": delay, "call": call}[os.Args[1]]()
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func must[T any](value T, err error) T {
	check(err)
	return value
}

func number(at int) int { return must(strconv.Atoi(arguments[at])) }

func tell(err error) { fmt.Println(outcome(err, "written")) }

func outcome(err error, success string) string {
	if err == nil {
		return success
	}
	return strings.TrimPrefix(flotilla.ReasonOf(err).String(), "ERROR_REASON_")
}

func together(count int, work func(task int)) {
	var all sync.WaitGroup
	for task := range count {
		all.Go(func() { work(task) })
	}
	all.Wait()
}

func produce() {
	producer := must(client.Producer(ctx, topic, &flotilla.ProducerOptions{Linger: -1}))
	half := func(name string, task, first int) {
		for i := first; i < first+10; i++ {
			record := flotilla.Record{Key: fmt.Append(nil, task), Value: fmt.Appendf(nil, "%s/%d/%d", name, task, i)}
			if i%5 == 4 {
				check(producer.Deliver(ctx, record))
			} else {
				check(producer.Send(ctx, record))
			}
		}
	}
	for input.Scan() {
		name := input.Text()
		together(100, func(task int) { half(name, task, 0) })
		fmt.Println("half")
		input.Scan()
		together(100, func(task int) { half(name, task, 10) })
		fmt.Println("done")
	}
	check(producer.Close())
}

func consume() {
	consumer := client.Consumer(topic, []string{topic}, &flotilla.ConsumerOptions{Session: 5 * time.Second})
	for record, err := range consumer.Records(ctx) {
		value := string(must(record, err).Value)
		fmt.Println(value)
		if slices.Contains(arguments, value) {
			break
		}
		if value == "slow" {
			time.Sleep(8 * time.Second)
		}
	}
	check(consumer.Close())
}

func send() {
	producer := must(client.Producer(ctx, topic, nil))
	for at := range arguments {
		tell(producer.Send(ctx, flotilla.Record{Value: make([]byte, number(at))}))
	}
	check(producer.Close())
}

func create() {
	one := int32(1)
	_, err := client.Admin.CreateTopic(ctx, &flotillav1.CreateTopicRequest{Topic: &flotillav1.TopicRef{Name: topic}, ReplicationFactor: &one})
	tell(err)
}

func call() {
	newMessage := func(descriptor protoreflect.MessageDescriptor) proto.Message {
		return must(protoregistry.GlobalTypes.FindMessageByName(descriptor.FullName())).New().Interface()
	}
	for input.Scan() {
		words := strings.Split(input.Text(), " ")
		name := protoreflect.FullName(strings.ReplaceAll(words[0][1:], "/", "."))
		method := must(protoregistry.GlobalFiles.FindDescriptorByName(name)).(protoreflect.MethodDescriptor)
		request := newMessage(method.Input())
		check(proto.Unmarshal(must(hex.DecodeString(words[1])), request))
		tell(client.Conn().Invoke(ctx, words[0], request, newMessage(method.Output())))
	}
}

func pour() {
	producer := must(client.Producer(ctx, topic, nil))
	check(producer.Deliver(ctx, flotilla.Record{Value: []byte("first")}))
	fmt.Println("ready")
	input.Scan()
	for range number(0) {
		check(producer.Send(ctx, flotilla.Record{Value: make([]byte, number(1))}))
		fmt.Println("taken")
	}
	check(producer.Close())
}

func relay() {
	producer := must(client.Producer(ctx, topic+".out", nil))
	consumer := client.Consumer(topic, []string{topic}, nil)
	for record, err := range consumer.Records(ctx) {
		if string(must(record, err).Value) == "last" {
			break
		}
		check(producer.Send(record.Context(ctx), flotilla.Record{Value: record.Value}))
	}
	check(errors.Join(producer.Close(), consumer.Close()))
}

func writeUnder(held *flotilla.Lock) {
	context.AfterFunc(held.Context(), func() {
		if errors.Is(context.Cause(held.Context()), flotilla.ErrLockLost) {
			fmt.Println("lost")
		}
	})
	producer := must(client.Producer(ctx, topic, &flotilla.ProducerOptions{Fence: held}))
	fmt.Println(held.Token())
	for input.Scan() {
		tell(producer.Deliver(ctx, flotilla.Record{Value: input.Bytes()}))
	}
	check(errors.Join(producer.Close(), held.Close()))
}

func lock() {
	options := &flotilla.LockOptions{TTL: 5 * time.Second, TryOnce: slices.Contains(arguments, "0")}
	wait := time.Hour
	if len(arguments) > 0 && !options.TryOnce {
		wait = time.Duration(number(0)) * time.Millisecond
	}
	waiting, cancel := context.WithTimeout(ctx, wait)
	held := must(client.Lock(waiting, topic+"/lock", options))
	cancel()
	writeUnder(held)
}

func elect() {
	options := &flotilla.LockOptions{TTL: 5 * time.Second, Owner: "driver"}
	writeUnder(must(client.Elect(ctx, "/"+topic+"/lock", []byte("here"), options)))
}

func bench() {
	producer := must(client.Producer(ctx, topic, &flotilla.ProducerOptions{Linger: 2 * time.Millisecond}))
	value := make([]byte, 1024)
	must(rand.Read(value))
	records := slices.Repeat([]flotilla.Record{{Value: value}}, 100)
	end := time.Now().Add(time.Duration(number(0)) * time.Second)
	together(number(1), func(int) {
		for begin := time.Now(); begin.Before(end); begin = time.Now() {
			check(producer.Deliver(ctx, records...))
			fmt.Println(time.Since(begin).Microseconds())
		}
	})
	check(producer.Close())
}
