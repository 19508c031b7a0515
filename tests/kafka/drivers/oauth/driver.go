// Command oauth TOPIC BOOTSTRAP TOKEN_ENDPOINT SECRET runs the commands of ../../oauth_test.py with franz-go. SSL_CERT_FILE has the CA.
package main

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"log"
	"net"
	"net/http"
	"net/url"
	"os"
	"strings"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/oauth"
)

const saslAuthenticateKey = 36

// reauthentications counts the SaslAuthenticate responses beyond one for each connection.
type reauthentications struct{ atomic.Int64 }

func (count *reauthentications) OnBrokerConnect(kgo.BrokerMetadata, time.Duration, net.Conn, error) {
	count.Add(-1)
}

func (count *reauthentications) OnBrokerRead(_ kgo.BrokerMetadata, key int16, _ int, _, _ time.Duration, err error) {
	if key == saslAuthenticateKey && err == nil {
		count.Add(1)
	}
}

func fetchToken(context.Context) (oauth.Auth, error) {
	form := url.Values{"grant_type": {"client_credentials"}, "client_id": {"franz-go"}, "client_secret": {os.Args[4]}}
	response, err := http.PostForm(os.Args[3], form)
	check(err)
	defer response.Body.Close()
	var tokens struct {
		AccessToken string `json:"access_token"`
	}
	check(json.NewDecoder(response.Body).Decode(&tokens))
	return oauth.Auth{Token: tokens.AccessToken}, nil
}

func connect(options ...kgo.Opt) (*kgo.Client, *reauthentications) {
	count := &reauthentications{}
	client, err := kgo.NewClient(append(options, kgo.SeedBrokers(os.Args[2]), kgo.DialTLS(), kgo.SASL(oauth.Oauth(fetchToken)),
		kgo.WithHooks(count), kgo.WithLogger(kgo.BasicLogger(os.Stderr, kgo.LogLevelWarn, nil)))...)
	check(err)
	return client, count
}

func main() {
	ctx, topic := context.Background(), os.Args[1]
	producer, ofProducer := connect(kgo.DefaultProduceTopic(topic))
	consumer, ofConsumer := connect(kgo.ConsumeTopics(topic), kgo.ConsumerGroup(topic), kgo.DisableAutoCommit())
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		switch words := strings.Fields(lines.Text()); words[0] {
		case "produce":
			var records []*kgo.Record
			for _, value := range words[1:] {
				records = append(records, kgo.StringRecord(value))
			}
			check(producer.ProduceSync(ctx, records...).FirstErr())
			fmt.Println("acknowledged")
		case "consume":
			fetches := consumer.PollRecords(ctx, 1)
			check(fetches.Err())
			check(consumer.CommitRecords(ctx, fetches.Records()...))
			fmt.Println(fetches.Records()[0].Offset)
		default:
			fmt.Println(ofProducer.Load(), ofConsumer.Load())
		}
	}
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
