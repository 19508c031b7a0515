package flotilla

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"time"
	"unicode"

	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/keepalive"
	"google.golang.org/grpc/resolver"

	"flotilla.internal/flotilla/flotillav1"
)

const (
	defaultPort         = "9650"
	nodeName            = "flotilla.internal" // what certificates of `flotilla cert` carry
	defaultRetryTimeout = 2 * time.Minute
	firstRetryTimeout   = 15 * time.Second

	// A dead connection is closed after the sum of both. Brokers allow no more pings than this.
	pingAfter   = 10 * time.Second
	pingTimeout = 4 * time.Second

	// The largest possible record, and its framing.
	receiveBytesMax = 34 << 20
)

// Options for Connect. The zero value is right for a cluster without TLS.
type Options struct {
	// CA is the certificate of the authority that signed those of the nodes. With it connections are encrypted. Cert and
	// Key say who we are, for clusters that ask. Each is the name of a PEM file, or PEM text.
	CA, Cert, Key string
	// TLSName is the name that the nodes' certificates carry. Default: that of `flotilla cert`.
	TLSName string
	// APIKey is sent with every call. Set at most one of APIKey, TokenFile and TokenCallback. Each needs CA. The default is
	// the variable FLOTILLA_API_KEY, or else FLOTILLA_TOKEN_FILE.
	APIKey string
	// TokenFile is the name of a file with an identity provider's JWT. It is read for each login and renewal.
	TokenFile string
	// TokenCallback returns an identity provider's JWT. It is called for each login and renewal, by one goroutine. Its
	// context ends when the client is closed.
	TokenCallback func(context.Context) (string, error)
	// Patience is the retry timeout for a context without a deadline. Default: 2 minutes, and 15 seconds before any node
	// was reached. It is also the default of ProducerOptions.DeliveryTimeout.
	Patience time.Duration
	// DialOptions are handed to gRPC for the connection to each node, for tracing and metrics.
	DialOptions []grpc.DialOption
	// Rack is this client's rack, as in node.rack. Consumers and readers fetch from a node in it. Default: FLOTILLA_RACK.
	Rack string
}

// Client is connected to a cluster. Any number of goroutines may use it.
type Client struct {
	// The generated stubs. Calls are retried where the error catalogue says it is safe; errors are of type *Error.
	Admin        flotillav1.AdminServiceClient
	Cluster      flotillav1.ClusterServiceClient
	Groups       flotillav1.GroupServiceClient
	Coordination flotillav1.CoordinationServiceClient
	Transactions flotillav1.TransactionServiceClient
	Queues       flotillav1.QueueServiceClient

	produce flotillav1.ProduceServiceClient
	consume flotillav1.ConsumeServiceClient
	nodes   *nodePool
	timeout time.Duration

	closing    context.Context // ends when Close begins
	beginClose context.CancelFunc
	open       resources
	producers  sync.Map // the *Producer of Deliver, by topic

	transactionalIDs transactionalIDs // of Transact
}

// Connect takes one or more addresses, "a:9650,b:9650": one living node among them is enough. Commas, semicolons and
// spaces separate them, and the port may be left out. It does not wait for a connection. Options may be nil.
//
// The client discovers the other nodes of the cluster, and uses them while none of these bootstrap addresses works. Each
// address of a DNS name counts as a node of its own.
func Connect(addresses string, options *Options) (*Client, error) {
	if options == nil {
		options = &Options{}
	}
	bootstrap, err := parseAddresses(addresses)
	if err != nil {
		return nil, err
	}
	security, err := options.credentials()
	if err != nil {
		return nil, err
	}
	identity, err := options.identity()
	if err != nil {
		return nil, err
	}
	rack, err := options.rack()
	if err != nil {
		return nil, err
	}
	nodes, err := newNodePool(bootstrap, identity, rack, append([]grpc.DialOption{
		grpc.WithTransportCredentials(security),
		rack.dialOption(),
		grpc.WithNoProxy(),
		grpc.WithKeepaliveParams(keepalive.ClientParameters{Time: pingAfter, Timeout: pingTimeout, PermitWithoutStream: true}),
		grpc.WithConnectParams(grpc.ConnectParams{
			Backoff:           backoff.Config{BaseDelay: 100 * time.Millisecond, Multiplier: 1.6, Jitter: 0.2, MaxDelay: time.Second},
			MinConnectTimeout: 3 * time.Second,
		}),
		grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(receiveBytesMax)),
	}, options.DialOptions...))
	if err != nil {
		return nil, fmt.Errorf("flotilla: %w", err)
	}
	client := &Client{nodes: nodes, timeout: cmp.Or(options.Patience, defaultRetryTimeout)}
	client.closing, client.beginClose = context.WithCancel(context.Background())
	client.Admin = flotillav1.NewAdminServiceClient(client.Conn())
	client.Cluster = flotillav1.NewClusterServiceClient(client.Conn())
	client.Groups = flotillav1.NewGroupServiceClient(client.Conn())
	client.Coordination = flotillav1.NewCoordinationServiceClient(client.Conn())
	client.Transactions = flotillav1.NewTransactionServiceClient(client.Conn())
	client.Queues = flotillav1.NewQueueServiceClient(client.Conn())
	client.produce = flotillav1.NewProduceServiceClient(client.Conn())
	client.consume = flotillav1.NewConsumeServiceClient(client.Conn())
	return client, nil
}

// Conn is for stubs that Client has no field for.
func (c *Client) Conn() grpc.ClientConnInterface { return channel{c} }

func (c *Client) retryTimeout() time.Duration {
	if !c.nodes.reached.Load() {
		return min(c.timeout, firstRetryTimeout)
	}
	return c.timeout
}

// --- TLS

func (o *Options) credentials() (credentials.TransportCredentials, error) {
	if o.CA == "" {
		if o.Cert != "" || o.Key != "" {
			return nil, errors.New("flotilla: Options has a certificate or a key, and no CA, without which there is no TLS; set it, too")
		}
		return insecure.NewCredentials(), nil
	}
	authority, err := readPEM("CA", o.CA)
	if err != nil {
		return nil, err
	}
	config := &tls.Config{RootCAs: x509.NewCertPool(), ServerName: cmp.Or(o.TLSName, nodeName), MinVersion: tls.VersionTLS12}
	if !config.RootCAs.AppendCertsFromPEM(authority) {
		return nil, errors.New("flotilla: Options.CA has no certificate in PEM")
	}
	if o.Cert == "" && o.Key == "" {
		return credentials.NewTLS(config), nil
	}
	first, err := o.keyPair()
	if err != nil {
		return nil, err
	}
	// Files are read again for each connection: certificates are renewed while programs run.
	config.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
		if renewed, err := o.keyPair(); err == nil {
			return renewed, nil
		}
		return first, nil
	}
	return credentials.NewTLS(config), nil
}

func (o *Options) keyPair() (*tls.Certificate, error) {
	certificate, err := readPEM("Cert", o.Cert)
	if err != nil {
		return nil, err
	}
	key, err := readPEM("Key", o.Key)
	if err != nil {
		return nil, err
	}
	pair, err := tls.X509KeyPair(certificate, key)
	if err != nil {
		return nil, fmt.Errorf("flotilla: Options.Cert and Options.Key: %w", err)
	}
	return &pair, nil
}

func readPEM(option, value string) ([]byte, error) {
	if value == "" {
		return nil, fmt.Errorf("flotilla: Options.%s is missing; Cert and Key belong together", option)
	}
	if strings.Contains(value, "-----BEGIN ") {
		return []byte(value), nil
	}
	text, err := os.ReadFile(value)
	if err != nil {
		return nil, fmt.Errorf("flotilla: Options.%s is neither PEM text nor a file that can be read: %w", option, err)
	}
	return text, nil
}

// --- Addresses

// The resolver of one node's connection. A name is looked up for each new connection, so that the node can move.
type fixedAddress string

func (a fixedAddress) Scheme() string { return "flotilla" }

func (a fixedAddress) Build(_ resolver.Target, conn resolver.ClientConn, _ resolver.BuildOptions) (resolver.Resolver, error) {
	return a, conn.UpdateState(resolver.State{Addresses: []resolver.Address{{Addr: string(a)}}})
}

func (a fixedAddress) ResolveNow(resolver.ResolveNowOptions) {}
func (a fixedAddress) Close()                                {}

func parseAddresses(list string) ([]string, error) {
	var addresses []string
	for _, text := range strings.FieldsFunc(list, func(r rune) bool { return r == ',' || r == ';' || unicode.IsSpace(r) }) {
		address, err := parseAddress(text)
		if err != nil {
			return nil, fmt.Errorf("flotilla: %q is not a valid broker address: %w", text, err)
		}
		addresses = append(addresses, address)
	}
	if len(addresses) == 0 {
		return nil, errors.New("flotilla: no address; write HOST:PORT[,HOST:PORT...]")
	}
	return addresses, nil
}

var portAlone = regexp.MustCompile(`^[1-9]\d{0,4}$`)

func parseAddress(text string) (string, error) {
	if _, rest, isURL := strings.Cut(text, "://"); isURL {
		host, _, _ := strings.Cut(rest, "/")
		return "", fmt.Errorf("it is a URL; write %s", cmp.Or(host, "HOST:PORT"))
	}
	if bare, err := netip.ParseAddr(strings.Trim(text, "[]")); err == nil {
		return net.JoinHostPort(bare.String(), defaultPort), nil
	}
	if portAlone.MatchString(text) {
		return "", fmt.Errorf("the host is missing; write HOST:%s", text)
	}
	if !strings.Contains(text, ":") {
		text += ":" + defaultPort
	}
	host, port, err := net.SplitHostPort(text)
	if number, wrong := strconv.Atoi(port); err != nil || host == "" || strings.Contains(host, "/") || wrong != nil || number < 1 || number > 65535 {
		return "", errors.New("write HOST:PORT, with a port from 1 to 65535")
	}
	return net.JoinHostPort(host, port), nil
}
