package flotilla

// The failure detector. A node at which calls wait is probed with GetServerInfo. It has failed if it is silent or
// isolated while another node, the witness, answers. So a paused client, or one whose own network is down, suspects no
// node.

import (
	"context"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/connectivity"
	"google.golang.org/grpc/metadata"

	"flotilla.internal/flotilla/flotillav1"
)

const (
	probeInterval = 400 * time.Millisecond
	suspectAfter  = 300 * time.Millisecond
	silenceMax    = time.Second
	// A failed node is avoided until it answers again, and at least for an election: an isolated node does answer.
	avoidanceMin = 3 * time.Second
)

var errNodeFailed = Error{
	Retry: flotillav1.Retry_RETRY_IF_IDEMPOTENT, Code: codes.Unavailable, Message: "the node does not answer, or is isolated"}

// A call or a stream in flight.
type call struct {
	node       *node
	ctx        context.Context
	cancel     context.CancelCauseFunc
	repeatable bool         // it is cancelled when its node fails
	unanswered atomic.Int32 // requests
}

// The call is watched until its context ends.
func (p *nodePool) begin(ctx context.Context, n *node, repeatable bool) *call {
	c := &call{node: n, repeatable: repeatable}
	c.ctx, c.cancel = context.WithCancelCause(ctx)
	c.unanswered.Store(1)
	p.calls.Store(c, nil)
	context.AfterFunc(c.ctx, func() { p.calls.Delete(c) })
	return c
}

func (c *call) errorFrom(err error, trailer metadata.MD) *Error {
	if failure := errNodeFailed; context.Cause(c.ctx) == &errNodeFailed {
		return &failure
	}
	return errorFrom(err, trailer)
}

func (p *nodePool) served(n *node) {
	p.mu.Lock()
	defer p.mu.Unlock()
	n.servedAt, n.heardAt = time.Now(), time.Now()
	if len(p.discovered) == 0 {
		p.responded.broadcast()
	}
}

// With the lock held.
func (n *node) avoided() bool { return n.heardAt.Before(n.avoidUntil) }

// With the lock held. A call that waits counts for all nodes of its round robin: the next call goes to one of them.
func (p *nodePool) isAwaited(n *node) bool {
	for c := range p.calls.Range {
		if c := c.(*call); c.unanswered.Load() > 0 && (c.node == n || (c.node.origin == n.origin && p.usable(n))) {
			return true
		}
	}
	return false
}

// One goroutine for each node.
func (p *nodePool) detectFailures(n *node) {
	defer n.spare.Close()
	for sleep(p.ctx, probeInterval) && n.conn.GetState() != connectivity.Shutdown {
		p.mu.Lock()
		waiting, mayBeBack := p.isAwaited(n), (n.avoided() || (n.isolated && p.rack != "")) && time.Now().After(n.avoidUntil)
		p.mu.Unlock()
		if waiting && p.hasFailed(n) {
			p.leave(n)
		} else if mayBeBack {
			p.probe(p.ctx, n, n.conn)
		}
	}
}

func (p *nodePool) hasFailed(n *node) bool {
	ctx, cancel := context.WithCancel(p.ctx)
	defer cancel()
	probedAt := time.Now()
	go p.probe(ctx, n, n.conn)
	if !p.isSuspect(n, probedAt, suspectAfter) {
		return false
	}
	go p.probe(ctx, n, n.spare)
	suspectedAt := time.Now()
	if !p.hasWitness(ctx, n) {
		return false
	}
	// On a congested link all answers are late, so the node gets twice the time that the witness took.
	took := time.Since(suspectedAt)
	return p.isSuspect(n, probedAt, max(silenceMax-suspectAfter-took, took))
}

// Waits for a sign of life. An isolated node that still serves calls may have the only replica of their partition.
func (p *nodePool) isSuspect(n *node, probedAt time.Time, wait time.Duration) bool {
	ctx, cancel := context.WithTimeout(p.ctx, wait)
	defer cancel()
	p.mu.Lock()
	defer p.mu.Unlock()
	for n.heardAt.Before(probedAt) && ctx.Err() == nil {
		p.changed.wait(ctx, &p.mu)
	}
	if n.isolated && !p.readsUnreplicated.Load() {
		return n.servedAt.Before(probedAt.Add(-probeInterval))
	}
	return n.heardAt.Before(probedAt)
}

func (p *nodePool) hasWitness(ctx context.Context, suspect *node) bool {
	p.mu.Lock()
	answers, asked := make(chan bool, len(p.order)), 0
	clusterID, isolated := p.clusterID, suspect.isolated
	for _, n := range p.order {
		if trusted := n.origin != originDiscovered; n != suspect && n.origin != originRetired {
			asked++
			go func() {
				info, answered := p.probe(ctx, n, n.conn)
				answers <- answered && (trusted || info.GetClusterId() == clusterID) && !(isolated && info.GetIsolated())
			}()
		}
	}
	p.mu.Unlock()
	for range asked {
		if <-answers {
			return true
		}
	}
	return false
}

// A refusal is an answer too.
func (p *nodePool) probe(ctx context.Context, n *node, conn *grpc.ClientConn) (info *flotillav1.GetServerInfoResponse, answered bool) {
	ctx, cancel := context.WithTimeout(ctx, refreshTimeout)
	defer cancel()
	token, _ := p.identity.last()
	info, err := flotillav1.NewClusterServiceClient(conn).GetServerInfo(ctx, &flotillav1.GetServerInfoRequest{}, token.option())
	if err != nil && errorFrom(err, nil).transient() {
		return nil, false
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	n.heardAt, n.isolated = time.Now(), info.GetIsolated()
	p.changed.broadcast()
	return info, true
}

func (p *nodePool) leave(n *node) {
	p.mu.Lock()
	n.avoidUntil = time.Now().Add(avoidanceMin)
	p.mu.Unlock()
	for c := range p.calls.Range {
		if c := c.(*call); c.node == n && c.repeatable {
			c.cancel(&errNodeFailed)
		}
	}
}
