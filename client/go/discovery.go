package flotilla

import (
	"context"
	"errors"
	"log/slog"
	"maps"
	"net"
	"net/netip"
	"slices"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/connectivity"
	"google.golang.org/grpc/metadata"

	"flotilla.internal/flotilla/flotillav1"
)

const (
	// Metadata and DNS names are refreshed at this interval, and after a failure, but at most once per refreshIntervalMin.
	refreshInterval    = 30 * time.Second
	refreshIntervalMin = time.Second
	refreshTimeout     = 3 * time.Second
	// A client with a rack refreshes more often: the node in its rack may come back at another address.
	refreshIntervalWithRack = 10 * time.Second
	// A discovered node that did not answer with our cluster id is asked again after this long.
	recheckInterval = 5 * time.Second
)

// A slow DNS server must not delay the metadata, so each has a goroutine.
func (p *nodePool) startDiscovery() {
	p.mu.Lock()
	p.connectAll()
	p.mu.Unlock()
	go p.keepRefreshing(p.refreshMetadata)
	for _, address := range p.bootstrap {
		if _, err := netip.ParseAddrPort(address); err != nil {
			go p.keepRefreshing(func(ctx context.Context) bool { return p.resolve(ctx, address) })
		}
	}
}

// refresh returns false to be retried soon: while no node is discovered, as soon as a call has a response.
func (p *nodePool) keepRefreshing(refresh func(context.Context) bool) {
	interval := refreshInterval
	if p.rack != "" {
		interval = refreshIntervalWithRack
	}
	for {
		p.mu.Lock()
		failed, responded := p.failed.next(), p.responded.next()
		p.mu.Unlock()
		ctx, cancel := context.WithTimeout(p.ctx, refreshTimeout)
		done := refresh(ctx)
		cancel()
		if done {
			responded = nil
		}
		select {
		case <-responded:
		case <-time.After(refreshIntervalMin):
		case <-p.ctx.Done():
			return
		}
		if done {
			select {
			case <-failed:
			case <-time.After(interval):
			case <-p.ctx.Done():
				return
			}
		}
	}
}

func (p *nodePool) refreshMetadata(ctx context.Context) bool {
	token, n, failure := p.prepare(ctx, "")
	if failure != nil {
		return !failure.transient()
	}
	cluster, failure := n.getMetadata(ctx, token)
	if failure != nil {
		p.report(n, failure)
		return !failure.transient()
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.clusterID, p.discovered, p.inRack = cluster.ClusterId, nil, nil
	for _, advertised := range cluster.Nodes {
		if address, err := parseAddress(advertised.ClientAddress); err == nil {
			p.discovered = append(p.discovered, address)
			if p.rack != "" && advertised.Rack == string(p.rack) {
				p.inRack = append(p.inRack, address)
			}
		}
	}
	if p.rack != "" && len(p.discovered) > 0 && len(p.inRack) == 0 && !p.rackUnknown {
		p.rackUnknown = true
		slog.Warn("flotilla: no node is in rack " + string(p.rack) + ", so reads go to any node; compare it with node.rack, also its case")
	}
	p.reconcile()
	return true
}

func (n *node) getMetadata(ctx context.Context, token bearer) (*flotillav1.GetMetadataResponse, *Error) {
	var trailer metadata.MD
	request := &flotillav1.GetMetadataRequest{NodesOnly: true}
	response, err := flotillav1.NewClusterServiceClient(n.conn).GetMetadata(ctx, request, token.option(), grpc.Trailer(&trailer))
	if err != nil {
		return nil, errorFrom(err, trailer)
	}
	return response, nil
}

// While the DNS server fails, a name keeps its last addresses.
func (p *nodePool) resolve(ctx context.Context, name string) bool {
	host, port, _ := net.SplitHostPort(name)
	hosts, err := net.DefaultResolver.LookupHost(ctx, host)
	var failure *net.DNSError
	if err != nil && !(errors.As(err, &failure) && failure.IsNotFound) {
		return true
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.resolved[name] = nil
	for _, host := range hosts {
		p.resolved[name] = append(p.resolved[name], net.JoinHostPort(host, port))
	}
	p.reconcile()
	return true
}

// --- With the lock held

func (p *nodePool) knownAddresses() map[string]origin {
	known := map[string]origin{}
	for _, address := range p.discovered {
		known[address] = originDiscovered
	}
	for _, given := range p.bootstrap {
		known[given] = originBootstrap
		if addresses := p.resolved[given]; len(addresses) > 1 {
			known[given] = originName
			for _, address := range addresses {
				known[address] = originBootstrap
			}
		}
	}
	return known
}

// Makes the nodes match the known addresses. A working connection is never closed, because it may carry calls.
func (p *nodePool) reconcile() {
	if p.ctx.Err() != nil {
		return
	}
	known := p.knownAddresses()
	fallbackNeeded := p.healthy(originBootstrap) == nil
	for address, n := range p.nodes {
		origin, isKnown := known[address]
		if n.origin = origin; !isKnown {
			n.origin = originRetired
		}
		// gRPC redials a failed connection for ever. A new one stays idle until it is needed.
		state := n.conn.GetState()
		redialing := n.origin == originDiscovered && state == connectivity.TransientFailure && !fallbackNeeded
		if redialing || (n.origin == originRetired && state != connectivity.Ready) {
			_ = n.conn.Close()
			delete(p.nodes, address)
			p.order = slices.DeleteFunc(p.order, func(other *node) bool { return other == n })
		}
	}
	for _, address := range slices.Sorted(maps.Keys(known)) {
		// add fails only for invalid dial options, which Connect has refused.
		if p.add(address, known[address]) == nil && known[address] == originBootstrap {
			p.nodes[address].conn.Connect()
		}
	}
	p.changed.broadcast()
}

// The cluster id with which one connection to a discovered node has answered.
type clusterCheck struct {
	clusterID string    // empty: no answer
	endedAt   time.Time // zero: in flight
}

func (p *nodePool) verified(n *node) bool {
	return n.check != nil && n.check.clusterID != "" && n.check.clusterID == p.clusterID
}

// Asks a connected, discovered node for its cluster id if that is due, and reports whether the call is in flight.
func (p *nodePool) verifying(n *node) bool {
	if n.origin != originDiscovered || p.verified(n) {
		return false
	}
	if n.check == nil || (!n.check.endedAt.IsZero() && time.Since(n.check.endedAt) > recheckInterval) {
		n.check = &clusterCheck{}
		go p.verify(n, n.check)
	}
	return n.check.endedAt.IsZero()
}

// Runs without the lock.
func (p *nodePool) verify(n *node, check *clusterCheck) {
	ctx, cancel := context.WithTimeout(p.ctx, refreshTimeout)
	defer cancel()
	token, jwt := p.identity.last()
	cluster, failure := n.getMetadata(ctx, token)
	// The token may have expired, and then only the nodes that are checked can issue a new one.
	if failure != nil && failure.Reason == unauthenticated && jwt != "" {
		if response, failure := n.login(ctx, &flotillav1.LoginRequest{ProviderToken: jwt}); failure == nil {
			cluster, _ = n.getMetadata(ctx, bearer(response.Token))
		}
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	check.clusterID, check.endedAt = cluster.GetClusterId(), time.Now()
	p.changed.broadcast()
}
