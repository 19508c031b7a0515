package tests

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"sync"
	"syscall"
	"testing"
	"time"

	"golang.org/x/net/dns/dnsmessage"
	"google.golang.org/grpc"

	"flotilla.internal/flotilla"
	"flotilla.internal/flotilla/flotillav1"
)

// No test asks a real DNS server. This one knows a single name, with two addresses.
func init() {
	net.DefaultResolver = &net.Resolver{PreferGo: true, Dial: func(context.Context, string, string) (net.Conn, error) {
		client, server := net.Pipe()
		go answerDNSQuery(server)
		return client, nil
	}}
}

func answerDNSQuery(conn net.Conn) {
	defer conn.Close()
	var size uint16
	if binary.Read(conn, binary.BigEndian, &size) != nil {
		return
	}
	query := make([]byte, size)
	var message dnsmessage.Message
	if _, err := io.ReadFull(conn, query); err != nil || message.Unpack(query) != nil {
		return
	}
	message.Response, message.Authoritative, message.Additionals = true, true, nil
	if question := message.Questions[0]; question.Name.String() != "cluster.test." {
		message.RCode = dnsmessage.RCodeNameError
	} else if question.Type == dnsmessage.TypeA {
		header := dnsmessage.ResourceHeader{Name: question.Name, Class: question.Class}
		message.Answers = []dnsmessage.Resource{
			{Header: header, Body: &dnsmessage.AResource{A: [4]byte{127, 0, 0, 2}}},
			{Header: header, Body: &dnsmessage.AResource{A: [4]byte{127, 0, 0, 3}}},
		}
	}
	response, err := message.Pack()
	must(err)
	conn.Write(append(binary.BigEndian.AppendUint16(nil, uint16(len(response))), response...))
}

// A network in which a client reaches only the addresses that have a route.
type network struct {
	mu     sync.Mutex
	routes map[string]string
	conns  map[string][]net.Conn
	dialed map[string]int
}

func newNetwork(routes map[string]string) *network {
	return &network{routes: routes, conns: map[string][]net.Conn{}, dialed: map[string]int{}}
}

func (n *network) connect(t *testing.T, addresses string) *flotilla.Client {
	client, err := flotilla.Connect(addresses, &flotilla.Options{DialOptions: []grpc.DialOption{grpc.WithContextDialer(n.dial)}})
	must(err)
	t.Cleanup(func() { client.Close() })
	return client
}

func (n *network) dial(ctx context.Context, address string) (net.Conn, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.dialed[address]++
	if n.routes[address] == "" {
		return nil, fmt.Errorf("no route to %s", address)
	}
	conn, err := (&net.Dialer{}).DialContext(ctx, "tcp", n.routes[address])
	if err == nil {
		n.conns[address] = append(n.conns[address], conn)
	}
	return conn, err
}

// Breaks the connections to an address. An empty target leaves it without a route.
func (n *network) reroute(address, target string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.routes[address] = target
	for _, conn := range n.conns[address] {
		conn.Close()
	}
}

func (n *network) dials(address string) int {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.dialed[address]
}

func TestEachAddressOfANameIsANode(t *testing.T) {
	frozen, err := net.Listen("tcp", "127.0.0.1:0") // accepts, and never answers
	must(err)
	defer frozen.Close()
	client := newNetwork(map[string]string{
		"cluster.test:9650": frozen.Addr().String(), "127.0.0.2:9650": frozen.Addr().String(), "127.0.0.3:9650": nodes[0].address,
	}).connect(t, "cluster.test")
	produce(t, client, createTopic(t, client, nil), numbered(1)...)
}

func TestDialerThatKnowsOnlyTheNameStillConnects(t *testing.T) {
	routes := newNetwork(map[string]string{"cluster.test:9650": nodes[0].address})
	client := routes.connect(t, "cluster.test")
	topic := createTopic(t, client, nil)
	waitUntil(t, "the name is resolved", func() bool { return routes.dials("127.0.0.3:9650") > 0 })
	routes.reroute("cluster.test:9650", nodes[1].address)
	produce(t, client, topic, numbered(1)...)
}

func TestDiscoveredNodeIsUsedOnlyIfItIsOfTheSameCluster(t *testing.T) {
	foreign, _ := startAlone(t)
	routes := newNetwork(map[string]string{"proxy.test:9650": nodes[0].address, nodes[1].address: foreign.address})
	client := routes.connect(t, "proxy.test")
	topic := createTopic(t, client, nil)
	produce(t, client, topic, numbered(1)...)

	routes.reroute("proxy.test:9650", "")
	waitUntil(t, "the advertised address is tried", func() bool {
		ctx, cancel := context.WithTimeout(t.Context(), 500*time.Millisecond)
		defer cancel()
		if info, err := client.Cluster.GetServerInfo(ctx, &flotillav1.GetServerInfoRequest{}); err == nil {
			t.Fatalf("cluster %s has answered", info.ClusterId)
		}
		return routes.dials(nodes[1].address) > 0
	})
	routes.reroute(nodes[1].address, nodes[1].address)
	produce(t, client, topic, numbered(1)...)
}

func TestDeliveryTimeoutBoundsCloseWhileANodeIsFrozen(t *testing.T) {
	t.Parallel()
	alone, client := startAlone(t)
	producer, err := client.Producer(t.Context(), createTopic(t, client, nil), &flotilla.ProducerOptions{DeliveryTimeout: time.Second})
	must(err)
	alone.freeze(t)
	for range 200 { // more than flow control lets through
		must(producer.Send(t.Context(), flotilla.Record{Value: make([]byte, 100_000)}))
	}
	began := time.Now()
	err = producer.Close()
	if !errors.Is(err, context.DeadlineExceeded) || time.Since(began) > 8*time.Second { // keepalive takes 14
		t.Errorf("after %v: %v", time.Since(began), err)
	}
}

// The record that timed out leaves a gap in the sequence of its partition.
func TestPartitionedProducerContinuesAfterATimeout(t *testing.T) {
	t.Parallel()
	routes := newNetwork(map[string]string{"proxy.test:9650": nodes[0].address})
	client := routes.connect(t, "proxy.test")
	topic := createTopic(t, client, nil)
	producer, err := client.Producer(t.Context(), topic, &flotilla.ProducerOptions{Compression: flotilla.LZ4, DeliveryTimeout: 8 * time.Second})
	must(err)
	must(producer.Deliver(t.Context(), flotilla.NewRecord("k", "before")))
	routes.reroute("proxy.test:9650", "")
	expiring, err := producer.ProduceAsync(t.Context(), flotilla.NewRecord("k", "expires"))
	must(err)
	time.Sleep(6 * time.Second) // so that the next record is younger
	must(producer.Send(t.Context(), flotilla.NewRecord("k", "after")))
	if _, err := expiring.Wait(t.Context()); !errors.Is(err, context.DeadlineExceeded) {
		t.Fatal(err)
	}
	routes.reroute("proxy.test:9650", nodes[0].address)
	must(producer.Close())
	if values := valuesOf(readAll(t, client, topic)); values != "before after" {
		t.Error(values)
	}
}

// A cluster of one node, for this test only.
func startAlone(t *testing.T) (*node, *flotilla.Client) {
	alone := prepare(t.TempDir(), 1, "")[0]
	alone.start()
	t.Cleanup(alone.kill)
	initCluster(alone.address, nil)
	client, err := flotilla.Connect(alone.address, nil)
	must(err)
	t.Cleanup(func() { client.Close() })
	return alone, client
}

// Returns when the process has stopped.
func (n *node) freeze(t *testing.T) {
	n.signal(syscall.SIGSTOP)
	t.Cleanup(func() { n.signal(syscall.SIGCONT) })
	var status syscall.WaitStatus
	_, err := syscall.Wait4(n.process.Process.Pid, &status, syscall.WUNTRACED, nil)
	must(err)
}

func waitUntil(t *testing.T, what string, condition func() bool) {
	t.Helper()
	for began := time.Now(); !condition(); time.Sleep(20 * time.Millisecond) {
		if time.Since(began) > time.Minute {
			t.Fatalf("timed out waiting until %s", what)
		}
	}
}
