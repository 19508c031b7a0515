// Command driver BOOTSTRAP TOPIC runs the commands of ../client_matrix_test.py with segmentio/kafka-go.
package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"log"
	"os"
	"strings"
	"time"

	"github.com/segmentio/kafka-go"
)

func main() {
	brokers, topic := strings.Split(os.Args[1], ","), os.Args[2]
	writer := &kafka.Writer{Addr: kafka.TCP(brokers...), Topic: topic, RequiredAcks: kafka.RequireAll, BatchSize: 1, MaxAttempts: 30}
	reader := kafka.NewReader(kafka.ReaderConfig{Brokers: brokers, Topic: topic, MaxWait: time.Second, MaxAttempts: 30})
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		if value, produces := strings.CutPrefix(lines.Text(), "produce "); produces {
			check(produce(writer, value))
			fmt.Println("acknowledged")
			continue
		}
		message, err := reader.FetchMessage(context.Background())
		check(err)
		fmt.Println(message.Offset)
	}
}

// produce retries on an unknown topic, which the writer reports at once from its cached metadata until the next refresh.
func produce(writer *kafka.Writer, value string) (err error) {
	for range writer.MaxAttempts {
		err = writer.WriteMessages(context.Background(), kafka.Message{Value: []byte(value)})
		if !errors.Is(err, kafka.UnknownTopicOrPartition) {
			break
		}
		time.Sleep(500 * time.Millisecond)
	}
	return err
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
