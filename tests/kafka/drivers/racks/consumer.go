// Command consumer CLIENT BOOTSTRAP TOPIC GROUP RACK COUNT reads so many records as a member of the group. See ../../racks_test.py.
package main

import (
	"context"
	"log"
	"os"
	"strconv"
	"sync/atomic"

	"github.com/IBM/sarama"
	"github.com/twmb/franz-go/pkg/kgo"
)

func main() {
	count, err := strconv.Atoi(os.Args[6])
	check(err)
	read := map[string]func(string, string, string, string, int){"franz-go": withFranzGo, "sarama": withSarama}[os.Args[1]]
	read(os.Args[2], os.Args[3], os.Args[4], os.Args[5], count)
}

func withFranzGo(bootstrap, topic, group, rack string, count int) {
	client, err := kgo.NewClient(kgo.SeedBrokers(bootstrap), kgo.ConsumeTopics(topic), kgo.ConsumerGroup(group), kgo.Rack(rack))
	check(err)
	defer client.Close()
	for count > 0 {
		fetches := client.PollFetches(context.Background())
		check(fetches.Err())
		count -= fetches.NumRecords()
	}
	check(client.CommitUncommittedOffsets(context.Background()))
}

type countdown struct {
	left atomic.Int64
	done context.CancelFunc
}

func (*countdown) Setup(sarama.ConsumerGroupSession) error   { return nil }
func (*countdown) Cleanup(sarama.ConsumerGroupSession) error { return nil }

func (c *countdown) ConsumeClaim(session sarama.ConsumerGroupSession, claim sarama.ConsumerGroupClaim) error {
	for message := range claim.Messages() {
		session.MarkMessage(message, "")
		if c.left.Add(-1) == 0 {
			c.done()
		}
	}
	return nil
}

func withSarama(bootstrap, topic, group, rack string, count int) {
	config := sarama.NewConfig()
	config.Version, config.RackID, config.Consumer.Offsets.Initial = sarama.V3_6_0_0, rack, sarama.OffsetOldest
	member, err := sarama.NewConsumerGroup([]string{bootstrap}, group, config)
	check(err)
	ctx, done := context.WithCancel(context.Background())
	handler := &countdown{done: done}
	handler.left.Store(int64(count))
	for ctx.Err() == nil {
		check(member.Consume(ctx, []string{topic}, handler))
	}
	check(member.Close())
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
