package flotilla

import (
	"cmp"
	"context"
	"errors"
	"math"
	"strings"
	"sync"
	"time"

	"flotilla.internal/flotilla/flotillav1"
)

const (
	// Calls are short, so that failover from a frozen node is much faster than the shortest TTL.
	lockCall       = time.Second
	releaseTimeout = 5 * time.Second
)

// ErrLockLost is the context.Cause of a lock that was lost.
var ErrLockLost = errors.New("flotilla: the lock is lost")

// LockOptions may be nil.
type LockOptions struct {
	// TTL is how long the lock outlives a holder that died. Default: 10 s. From 5 to 60 s.
	TTL time.Duration
	// TryOnce fails with LOCK_HELD instead of waiting.
	TryOnce bool
	// Owner says who this is, for `flotilla lock describe`. Default: this process's address.
	Owner string
	// Shared acquires the lock in shared mode. Not for elections.
	Shared bool
	// Permits makes it a semaphore with this many permits. Its holders have no token. Not for elections.
	Permits int32
}

// Lock is a lock that was granted, or the lead in an election. It is renewed until Close.
//
//	lock, err := client.Lock(ctx, "/billing/nightly", nil)
//	if err != nil { ... }
//	defer lock.Close()
//	work(lock.Context())
type Lock struct {
	client  *Client
	name    string
	session string
	ttl     time.Duration
	token   int64
	ctx     context.Context
	end     context.CancelCauseFunc
	release sync.Once

	mu        sync.Mutex
	renewedAt time.Time // when the last renewal that succeeded was sent
}

// One long poll in the wait queue. It returns the token.
type askFunc func(context.Context, *flotillav1.LockRequest) (int64, error)

// Lock waits for the lock with this path until ctx ends. The end of ctx does not release a lock that is held.
func (c *Client) Lock(ctx context.Context, name string, options *LockOptions) (*Lock, error) {
	options = cmp.Or(options, &LockOptions{})
	return c.acquire(ctx, name, options, func(ctx context.Context, turn *flotillav1.LockRequest) (int64, error) {
		turn.Permits = options.Permits
		if options.Shared {
			turn.Mode = flotillav1.LockMode_LOCK_MODE_SHARED
		}
		answer, err := c.Coordination.Lock(ctx, turn)
		return answer.GetToken(), err
	})
}

// Elect is Lock, and those who observe the election see value: the leader's address, for example.
func (c *Client) Elect(ctx context.Context, name string, value []byte, options *LockOptions) (*Lock, error) {
	options = cmp.Or(options, &LockOptions{})
	if options.Shared || options.Permits != 0 {
		return nil, errors.New("flotilla: an election has one leader; leave out Shared and Permits")
	}
	return c.acquire(ctx, name, options, func(ctx context.Context, turn *flotillav1.LockRequest) (int64, error) {
		answer, err := c.Coordination.Campaign(ctx, &flotillav1.CampaignRequest{Name: turn.Name, Session: turn.Session,
			Value: value, TryOnce: turn.TryOnce, MaxWaitMs: turn.MaxWaitMs, KeepPlace: turn.KeepPlace})
		return answer.GetToken(), err
	})
}

// Token is larger than the tokens of all earlier holders. 0 for a semaphore.
func (l *Lock) Token() int64 { return l.token }

// Fence is name and token, for writes through generated stubs.
func (l *Lock) Fence() *flotillav1.Fence { return &flotillav1.Fence{Name: l.name, Token: l.token} }

// Context ends when the lock is lost, with the cause ErrLockLost, or closed.
func (l *Lock) Context() context.Context { return l.ctx }

// Held is false for good once the lock is lost or closed. It goes by this process's clock, and asks no broker.
func (l *Lock) Held() bool { return l.ctx.Err() == nil && l.validFor() > 0 }

// Close releases the lock; call it for a lost one, too. After an error the next holder waits for the TTL.
func (l *Lock) Close() (err error) {
	l.release.Do(func() {
		defer l.client.open.remove(l)
		l.end(ErrClosed)
		ctx, cancel := context.WithTimeout(context.Background(), releaseTimeout)
		defer cancel()
		err = l.client.inShortCalls(ctx, lockCall, func(ctx context.Context) error {
			_, err := l.client.Coordination.CloseSession(ctx, &flotillav1.CloseSessionRequest{Path: l.name, Session: l.session})
			return err
		})
	})
	return err
}

// A waiter whose session ends has lost only its queue position, so it queues again.
func (c *Client) acquire(ctx context.Context, name string, options *LockOptions, ask askFunc) (*Lock, error) {
	if _, limited := ctx.Deadline(); options.TryOnce && !limited {
		limit, cancel := context.WithTimeout(ctx, c.retryTimeout())
		defer cancel()
		ctx = limit
	}
	opening, cancel := context.WithTimeout(ctx, c.retryTimeout()) // only a first call fails for lack of brokers
	defer cancel()
	for ; ; opening = ctx {
		lock := &Lock{client: c, name: "/" + strings.TrimPrefix(name, "/")}
		if err := lock.open(opening, options); err != nil {
			return nil, err
		}
		err := lock.queue(ctx, options.TryOnce, ask)
		if err == nil && lock.Held() {
			return lock, nil
		}
		_ = lock.Close() // else the session ends after its TTL
		if err != nil && !isSessionGone(err) {
			return nil, err
		}
		if c.closing.Err() != nil {
			return nil, ErrClosed
		}
	}
}

func (l *Lock) open(ctx context.Context, options *LockOptions) error {
	request := &flotillav1.OpenSessionRequest{
		Path: l.name, TtlMs: int32(min(options.TTL.Milliseconds(), math.MaxInt32)), Owner: options.Owner}
	err := l.client.inShortCalls(ctx, 3*lockCall, func(ctx context.Context) error {
		l.renewedAt = time.Now()
		answer, err := l.client.Coordination.OpenSession(ctx, request)
		l.session, l.ttl = answer.GetSession(), time.Duration(answer.GetTtlMs())*time.Millisecond
		return err
	})
	if err != nil {
		return err
	}
	l.ctx, l.end = context.WithCancelCause(context.WithoutCancel(ctx))
	l.client.open.add(l)
	go l.keep(l.renewedAt)
	return nil
}

// Nil: the lock is granted, or the session is lost.
func (l *Lock) queue(ctx context.Context, tryOnce bool, ask askFunc) error {
	turn := &flotillav1.LockRequest{Name: l.name, Session: l.session, TryOnce: tryOnce}
	if !tryOnce {
		turn.MaxWaitMs, turn.KeepPlace = int32(lockCall.Milliseconds()), true
	}
	var busy *Error
	for l.Held() {
		err := l.client.inShortCalls(ctx, 3*lockCall, func(ctx context.Context) (err error) {
			l.token, err = ask(ctx, turn)
			return err
		})
		if !tryOnce && ReasonOf(err) == flotillav1.ErrorReason_ERROR_REASON_LOCK_HELD {
			busy = errorFrom(err, nil)
		} else if err == nil || busy == nil || ctx.Err() == nil {
			return err
		}
		if !sleep(ctx, pauseMin) { // near the deadline a broker answers at once
			return gaveUp(ctx, busy)
		}
	}
	return nil
}

// The rest of the TTL must outlast an election and a call to the failed node.
const renewalsPerTTL = 6

// A renewal's timeout is a fifth of the TTL, so a longer TTL tolerates a slower cluster.
func (l *Lock) keep(openedAt time.Time) {
	defer l.end(ErrLockLost)
	request := &flotillav1.KeepAliveRequest{Path: l.name, Session: l.session}
	due := openedAt.Add(l.ttl / renewalsPerTTL)
	for sleep(l.ctx, min(time.Until(due), l.validFor())) && l.Held() {
		sentAt := time.Now()
		ctx, cancel := context.WithTimeout(l.ctx, min(l.ttl/5, l.validFor()))
		_, err := l.client.Coordination.KeepAlive(ctx, request)
		cancel()
		switch {
		case isSessionGone(err) || !l.Held(): // an answer that comes late revives nothing
			return
		case err != nil:
			due = time.Now().Add(max(pauseMin, errorFrom(err, nil).RetryAfter))
		default:
			due = sentAt.Add(l.ttl / renewalsPerTTL)
			l.mu.Lock()
			l.renewedAt = sentAt
			l.mu.Unlock()
		}
	}
}

// The last tenth of the TTL is for clocks that drift, and for the holder to stop.
func (l *Lock) validFor() time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.ttl*9/10 - time.Since(l.renewedAt)
}

// Calls until ctx ends, and goes to another node whenever one takes longer than each.
func (c *Client) inShortCalls(ctx context.Context, each time.Duration, call func(context.Context) error) error {
	for c.nodes.ctx.Err() == nil {
		short, cancel := context.WithTimeout(ctx, each)
		err := call(short)
		cancel()
		if !errors.Is(err, context.DeadlineExceeded) || ctx.Err() != nil {
			return err
		}
	}
	return ErrClosed
}

func isSessionGone(err error) bool {
	return ReasonOf(err) == flotillav1.ErrorReason_ERROR_REASON_SESSION_NOT_FOUND
}
