package flotilla

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"regexp"
	"strings"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/connectivity"
)

// The first read waits this long for a node in the client's rack.
const rackWaitMax = 2 * time.Second

var validRack = regexp.MustCompile(`^[A-Za-z0-9._-]{0,249}$`)

// rack is the client's rack, and the header of each call that names it. Empty: none.
type rack string

func (o *Options) rack() (rack, error) {
	name := cmp.Or(o.Rack, strings.TrimSpace(os.Getenv("FLOTILLA_RACK")))
	if !validRack.MatchString(name) {
		return "", fmt.Errorf(
			"flotilla: %q is not a valid rack (Options.Rack or FLOTILLA_RACK); use at most 249 letters, digits, '.', '_', '-'", name)
	}
	return rack(name), nil
}

func (r rack) GetRequestMetadata(context.Context, ...string) (map[string]string, error) {
	return map[string]string{"flotilla-rack": string(r)}, nil
}

func (rack) RequireTransportSecurity() bool { return false }

func (r rack) dialOption() grpc.DialOption {
	if r == "" {
		return grpc.EmptyDialOption{}
	}
	return grpc.WithPerRPCCredentials(r)
}

// A healthy node in the client's rack, or nil. Only the first reads wait for one.
func (p *nodePool) pickInRack(ctx context.Context) *node {
	if p.rack == "" {
		return nil
	}
	p.start.Do(p.startDiscovery)
	p.mu.Lock()
	defer p.mu.Unlock()
	p.rackWaitUntil = cmp.Or(p.rackWaitUntil, time.Now().Add(rackWaitMax))
	ctx, cancel := context.WithDeadline(ctx, p.rackWaitUntil)
	defer cancel()
	for {
		if n := p.healthyInRack(); n != nil || p.rackUnknown || !p.changed.wait(ctx, &p.mu) {
			return n
		}
	}
}

// With the lock held. Connects to the nodes that it skips, so that reads can return to them.
func (p *nodePool) healthyInRack() *node {
	for i := range p.inRack {
		n := p.nodes[p.inRack[(p.rackFirst+i)%len(p.inRack)]]
		if n == nil { // the client is closed
			return nil
		}
		switch n.conn.GetState() {
		case connectivity.Idle:
			n.conn.Connect()
		case connectivity.Ready:
			p.verifying(n)
		}
		if p.usable(n) && time.Since(n.failedAt) > failurePenalty && (!n.isolated || p.readsUnreplicated.Load()) {
			return n
		}
	}
	return nil
}
