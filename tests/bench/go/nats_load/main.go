// The load generator of compare.py for NATS JetStream. A topic of N partitions is N streams.
//
// Each line of input is a command with KEY=VALUE arguments, and gets one line of output. An error or a failed record ends the program.
//
//	create addresses= topic= partitions=
//	delete addresses= topic= partitions=
//	run addresses= topic= seconds= records= ...    with the fields of Workload in comparison/plan.py
//
// `run` prints the acknowledged records and the seconds. Except for fast ingest, it adds the p50 and p99 latency in milliseconds.
package main

import (
	"bufio"
	"fmt"
	"log"
	"os"
	"strconv"
	"strings"
	"time"
)

const timeout = 30 * time.Second

func check(err error) {
	if err != nil {
		fmt.Println("error", err)
		os.Exit(1)
	}
}

func must[T any](value T, err error) T {
	check(err)
	return value
}

type arguments map[string]string

func (a arguments) number(key string) int {
	return must(strconv.Atoi(a[key]))
}

func (a arguments) workload() workload {
	return workload{
		duration:    must(time.ParseDuration(a["seconds"] + "s")),
		records:     a.number("records"),
		recordBytes: a.number("record_bytes"),
		rate:        a.number("rate"),
		inFlight:    a.number("in_flight"),
		batched:     a.number("linger_ms") > 0,
		endToEnd:    a.number("end_to_end") == 1,
	}
}

func execute(command string, a arguments) string {
	t := topic{addresses: strings.Split(a["addresses"], ","), name: a["topic"], partitions: a.number("partitions")}
	switch command {
	case "create":
		t.create()
	case "delete":
		t.delete()
	case "run":
		return run(t, a.workload())
	default:
		log.Fatalf("unknown command %q", command)
	}
	return ""
}

func main() {
	for input := bufio.NewScanner(os.Stdin); input.Scan(); {
		command, rest, _ := strings.Cut(input.Text(), " ")
		a := arguments{}
		for word := range strings.FieldsSeq(rest) {
			key, value, _ := strings.Cut(word, "=")
			a[key] = value
		}
		fmt.Println(execute(command, a))
	}
}
