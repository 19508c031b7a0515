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
	"strconv"
	"strings"
	"sync/atomic"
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
	defaultPort     = "9650"
	nodeName        = "flotilla.internal" // what certificates of `flotilla cert` carry
	defaultPatience = 2 * time.Minute
	firstPatience   = 15 * time.Second

	// A frozen node is noticed after both together. Brokers allow no more pings than this.
	pingAfter    = 10 * time.Second
	pingPatience = 4 * time.Second

	// The largest record there is, and what stands beside it.
	receiveBytesMax = 34 << 20
)

// Options for Connect. The zero value is right for a cluster without TLS.
type Options struct {
	// CA is the certificate of the authority that signed those of the nodes. With it connections are encrypted. Cert and
	// Key say who we are, for clusters that ask. Each is the name of a PEM file, or PEM text.
	CA, Cert, Key string
	// TLSName is the name that the nodes' certificates carry. Default: that of `flotilla cert`.
	TLSName string
	// APIKey is sent with every call, and needs CA. Default: the variable FLOTILLA_API_KEY.
	APIKey string
	// Patience is how long something is tried without success when its context has no deadline. Default: 2 minutes,
	// and 15 seconds before any node was reached.
	Patience time.Duration
	// DialOptions are handed to gRPC, for tracing and metrics.
	DialOptions []grpc.DialOption
}

// Client is connected to a cluster. Any number of goroutines may use it.
type Client struct {
	// The generated stubs. Calls that may be repeated are, as the catalogue of errors allows; errors are of type *Error.
	Admin        flotillav1.AdminServiceClient
	Cluster      flotillav1.ClusterServiceClient
	Groups       flotillav1.GroupServiceClient
	Coordination flotillav1.CoordinationServiceClient

	produce  flotillav1.ProduceServiceClient
	conn     *grpc.ClientConn
	patience time.Duration
	reached  atomic.Bool
	closed   atomic.Bool
}

// Connect takes one or more addresses, "a:9650,b:9650": one living node among them is enough. Commas, semicolons and
// spaces separate them, and the port may be left out. It does not wait for a connection. Options may be nil.
func Connect(addresses string, options *Options) (*Client, error) {
	if options == nil {
		options = &Options{}
	}
	nodes, err := parseAddresses(addresses)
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
	client := &Client{patience: options.Patience}
	client.conn, err = grpc.NewClient("flotilla:///"+nodeName, append([]grpc.DialOption{
		grpc.WithResolvers(nodes),
		// Each attempt goes to another node.
		grpc.WithDefaultServiceConfig(`{"loadBalancingConfig": [{"round_robin": {}}]}`),
		grpc.WithTransportCredentials(security),
		identity,
		grpc.WithNoProxy(),
		grpc.WithKeepaliveParams(keepalive.ClientParameters{Time: pingAfter, Timeout: pingPatience, PermitWithoutStream: true}),
		grpc.WithConnectParams(grpc.ConnectParams{
			Backoff:           backoff.Config{BaseDelay: 100 * time.Millisecond, Multiplier: 1.6, Jitter: 0.2, MaxDelay: time.Second},
			MinConnectTimeout: 3 * time.Second,
		}),
		grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(receiveBytesMax)),
		grpc.WithChainUnaryInterceptor(client.call),
		grpc.WithChainStreamInterceptor(openStream),
	}, options.DialOptions...)...)
	if err != nil {
		return nil, fmt.Errorf("flotilla: %w", err)
	}
	client.Admin = flotillav1.NewAdminServiceClient(client.conn)
	client.Cluster = flotillav1.NewClusterServiceClient(client.conn)
	client.Groups = flotillav1.NewGroupServiceClient(client.conn)
	client.Coordination = flotillav1.NewCoordinationServiceClient(client.conn)
	client.produce = flotillav1.NewProduceServiceClient(client.conn)
	return client, nil
}

// Conn is for stubs that Client has no field for.
func (c *Client) Conn() grpc.ClientConnInterface { return c.conn }

// Close ends the connections. Close producers, consumers and locks before.
func (c *Client) Close() error {
	c.closed.Store(true)
	return c.conn.Close()
}

func (c *Client) patienceNow() time.Duration {
	if c.closed.Load() {
		return 0
	}
	patience := cmp.Or(c.patience, defaultPatience)
	if !c.reached.Load() {
		patience = min(patience, firstPatience)
	}
	return patience
}

// --- API keys

type apiKey string

func (k apiKey) GetRequestMetadata(context.Context, ...string) (map[string]string, error) {
	return map[string]string{"authorization": "Bearer " + string(k)}, nil
}

func (apiKey) RequireTransportSecurity() bool { return true }

func (o *Options) identity() (grpc.DialOption, error) {
	key := strings.TrimSpace(cmp.Or(o.APIKey, os.Getenv("FLOTILLA_API_KEY")))
	switch {
	case key == "":
		return grpc.EmptyDialOption{}, nil
	case o.CA == "":
		return nil, errors.New("flotilla: an API key (Options.APIKey or FLOTILLA_API_KEY) is not sent without TLS; set Options.CA")
	case strings.ContainsFunc(key, func(r rune) bool { return r < '!' || r > '~' }):
		return nil, errors.New("flotilla: the API key has a space or a character that is not ASCII; copy it again")
	}
	return grpc.WithPerRPCCredentials(apiKey(key)), nil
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

// Addresses as they were given. Names in them are looked up for each new connection, so that nodes can move.
type addressList []string

func (a addressList) Scheme() string { return "flotilla" }

func (a addressList) Build(_ resolver.Target, conn resolver.ClientConn, _ resolver.BuildOptions) (resolver.Resolver, error) {
	state := resolver.State{}
	for _, address := range a {
		state.Endpoints = append(state.Endpoints, resolver.Endpoint{Addresses: []resolver.Address{{Addr: address}}})
	}
	return a, conn.UpdateState(state)
}

func (a addressList) ResolveNow(resolver.ResolveNowOptions) {}
func (a addressList) Close()                                {}

func parseAddresses(list string) (addressList, error) {
	var addresses addressList
	for _, text := range strings.FieldsFunc(list, func(r rune) bool { return r == ',' || r == ';' || unicode.IsSpace(r) }) {
		address, err := parseAddress(text)
		if err != nil {
			return nil, fmt.Errorf("flotilla: %q is no address of a node: %w", text, err)
		}
		addresses = append(addresses, address)
	}
	if len(addresses) == 0 {
		return nil, errors.New("flotilla: no address; write HOST:PORT[,HOST:PORT...]")
	}
	return addresses, nil
}

func parseAddress(text string) (string, error) {
	if _, rest, isURL := strings.Cut(text, "://"); isURL {
		host, _, _ := strings.Cut(rest, "/")
		return "", fmt.Errorf("it is a URL; write %s", cmp.Or(host, "HOST:PORT"))
	}
	if bare, err := netip.ParseAddr(strings.Trim(text, "[]")); err == nil {
		return net.JoinHostPort(bare.String(), defaultPort), nil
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
