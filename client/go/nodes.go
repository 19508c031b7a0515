package flotilla

import (
	"context"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/connectivity"

	"flotilla.internal/flotilla/flotillav1"
)

// After a failed call a node is picked last for this long.
const failurePenalty = 5 * time.Second

// Where an address comes from, which decides when it is used.
type origin int

const (
	// Given to Connect, or one of the addresses of a name given to Connect. Always connected, and preferred.
	originBootstrap origin = iota
	// A name whose addresses are nodes of their own. The name remains a fallback, because a dialer in
	// Options.DialOptions may reach nothing else.
	originName
	// Advertised by the cluster. Connected when no bootstrap node is healthy, and used once it has answered with our
	// cluster id.
	originDiscovered
	// No longer known. Its calls in flight may finish.
	originRetired
)

// One address and the connection to it.
type node struct {
	conn  *grpc.ClientConn
	spare *grpc.ClientConn // for a probe that must not queue behind records; idle until then

	// Guarded by nodePool.mu.
	origin     origin
	failedAt   time.Time
	check      *clusterCheck // of the current connection; nil: not asked yet
	servedAt   time.Time     // the last response to a call
	heardAt    time.Time     // the last response to a call or a probe
	avoidUntil time.Time
	isolated   bool
}

// nodePool picks a node for each attempt of a call. discovery.go keeps its addresses up to date.
type nodePool struct {
	bootstrap   []string
	identity    *identity
	rack        rack
	rackFirst   int // random, so that clients spread over the nodes of a rack
	dialOptions []grpc.DialOption
	ctx         context.Context // ends with close
	stop        context.CancelFunc
	start       sync.Once   // nothing is resolved or dialed before the first call
	reached     atomic.Bool // a node has accepted a connection
	calls       sync.Map    // in flight; the keys are of type *call
	// An isolated node is not left then: it may have the only replica.
	readsUnreplicated atomic.Bool

	mu         sync.Mutex
	nodes      map[string]*node    // by address
	order      []*node             // for round robin
	resolved   map[string][]string // the addresses of each bootstrap name
	discovered []string
	clusterID  string
	turn       int
	changed    signal // the state of a node
	failed     signal // a call or a connection
	responded  signal // a node, while none is discovered and so the client cannot fail over

	inRack        []string // the discovered addresses in the client's rack
	rackUnknown   bool     // the metadata has had no such address, at least once
	rackWaitUntil time.Time
}

func newNodePool(bootstrap []string, identity *identity, rack rack, dialOptions []grpc.DialOption) (*nodePool, error) {
	p := &nodePool{bootstrap: bootstrap, identity: identity, rack: rack, rackFirst: rand.IntN(1 << 30), dialOptions: dialOptions,
		nodes: map[string]*node{}, resolved: map[string][]string{}}
	p.ctx, p.stop = context.WithCancel(context.Background())
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, address := range bootstrap {
		if err := p.add(address, originBootstrap); err != nil {
			p.stop()
			return nil, err
		}
	}
	if identity.readJWT != nil {
		go p.keepLoggedIn()
	}
	return p, nil
}

func (p *nodePool) close() {
	p.stop()
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, n := range p.order {
		_ = n.conn.Close() // fails only the second time
	}
}

// Waits while connections are being made. When all have failed it returns a bootstrap node, whose call reports why.
func (p *nodePool) pick(ctx context.Context) (*node, *Error) {
	p.start.Do(p.startDiscovery)
	p.mu.Lock()
	defer p.mu.Unlock()
	p.turn++
	for p.ctx.Err() == nil {
		if n := p.healthy(originBootstrap); n != nil {
			return n, nil
		}
		connecting := p.connectAll()
		if n := p.fallback(); n != nil {
			return n, nil
		}
		if !connecting {
			return p.nodes[p.bootstrap[p.turn%len(p.bootstrap)]], nil
		}
		// watch misses a state that changes and changes back, so the states are also checked now and then.
		recheck, cancel := context.WithTimeout(ctx, time.Second)
		p.changed.wait(recheck, &p.mu)
		cancel()
		if ctx.Err() != nil {
			return nil, &Error{Retry: flotillav1.Retry_RETRY_SAFE, Code: codes.Unavailable, Message: "no node has accepted a connection"}
		}
	}
	return nil, errClientClosed()
}

// Makes the next attempts prefer other nodes, unless any node would have given this error.
func (p *nodePool) report(n *node, failure *Error) {
	if failure.Retry == flotillav1.Retry_RETRY_NEVER {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	n.failedAt = time.Now()
	p.failed.broadcast()
	if p.healthy(originBootstrap) == nil {
		p.connectAll()
	}
}

// --- With the lock held

func (p *nodePool) add(address string, origin origin) error {
	if n, known := p.nodes[address]; known {
		n.origin = origin
		return nil
	}
	options := append([]grpc.DialOption{grpc.WithResolvers(fixedAddress(address))}, p.dialOptions...)
	conn, err := grpc.NewClient("flotilla:///"+nodeName, options...)
	if err != nil {
		return err
	}
	n := &node{conn: conn, origin: origin}
	n.spare, _ = grpc.NewClient(conn.Target(), options...) // the same arguments have just been accepted
	p.nodes[address] = n
	p.order = append(p.order, n)
	go p.watch(n)
	go p.detectFailures(n)
	return nil
}

func (p *nodePool) usable(n *node) bool {
	return n.origin != originRetired && (n.origin != originDiscovered || p.verified(n)) && !n.avoided() &&
		n.conn.GetState() == connectivity.Ready
}

// Round robin among the usable nodes of this origin that have not failed recently.
func (p *nodePool) healthy(origin origin) *node {
	candidates := make([]*node, 0, 8)
	for _, n := range p.order {
		if n.origin == origin && time.Since(n.failedAt) > failurePenalty && p.usable(n) {
			candidates = append(candidates, n)
		}
	}
	if len(candidates) == 0 {
		return nil
	}
	return candidates[p.turn%len(candidates)]
}

// A healthy node that is not a bootstrap node, or else the usable node whose last failure is the oldest.
func (p *nodePool) fallback() (best *node) {
	if n := p.healthy(originDiscovered); n != nil {
		return n
	}
	for _, n := range p.order {
		if p.usable(n) && (best == nil || n.failedAt.Before(best.failedAt)) {
			best = n
		}
	}
	return best
}

// Reports whether a node may become usable soon.
func (p *nodePool) connectAll() (connecting bool) {
	for _, n := range p.order {
		if n.origin == originRetired {
			continue
		}
		switch n.conn.GetState() {
		case connectivity.Idle:
			n.conn.Connect()
			connecting = true
		case connectivity.Connecting:
			connecting = true
		case connectivity.Ready:
			connecting = p.verifying(n) || p.usable(n) || connecting
		}
	}
	return connecting
}

// --- One goroutine for each node

// Wakes pick when the connection changes, and reconnects a bootstrap node.
func (p *nodePool) watch(n *node) {
	for state := connectivity.Idle; state != connectivity.Shutdown; {
		n.conn.WaitForStateChange(context.Background(), state)
		state = n.conn.GetState()
		p.mu.Lock()
		n.check = nil // another cluster may have taken over the address
		switch state {
		case connectivity.Ready:
			p.reached.Store(true)
			p.verifying(n)
		case connectivity.Idle:
			p.failed.broadcast()
			if n.origin == originBootstrap {
				n.conn.Connect()
			}
		}
		p.changed.broadcast()
		p.mu.Unlock()
	}
}

// A signal wakes all goroutines that wait for it. The mutex that guards the state in question guards the signal too.
type signal struct{ channel chan struct{} }

func (s *signal) broadcast() {
	if s.channel != nil {
		close(s.channel)
		s.channel = nil
	}
}

// Closed by the next broadcast.
func (s *signal) next() <-chan struct{} {
	if s.channel == nil {
		s.channel = make(chan struct{})
	}
	return s.channel
}

// Releases the mutex while it waits. False: ctx ended first.
func (s *signal) wait(ctx context.Context, held *sync.Mutex) bool {
	next := s.next()
	held.Unlock()
	defer held.Lock()
	return waitFor(ctx, next)
}
