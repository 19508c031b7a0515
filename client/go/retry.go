package flotilla

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"io"
	"slices"
	"strings"
	"time"

	mathrand "math/rand/v2"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"

	"flotilla.internal/flotilla/flotillav1"
)

const (
	pauseMin = 50 * time.Millisecond
	pauseMax = 2 * time.Second
)

// pauses grow between attempts, with jitter, so that the clients of a failed node do not all retry at once.
type pauses int

func (p *pauses) next(advised time.Duration) time.Duration {
	pause := min(pauseMax, pauseMin<<min(*p, 10))
	*p++
	return max(advised, time.Duration((0.5+mathrand.Float64()/2)*float64(pause)))
}

// retrier is the retry policy of a consumer, a reader or a worker, whose calls are single attempts.
type retrier struct {
	client *Client
	waits  waitLog

	// Only for the goroutine that makes the attempts.
	failingSince time.Time
	backoff      pauses
}

func (r *retrier) succeeded() {
	r.failingSince, r.backoff = time.Time{}, 0
	r.waits.endIf(waitingForCluster)
}

// Sleeps before the next attempt, until the deadline at the latest (zero: none). Returns the error that ends the
// retries: a permanent one or, with mayTimeOut, a timeout after Options.Patience.
func (r *retrier) backOff(ctx context.Context, err error, mayTimeOut bool, deadline time.Time) error {
	failure := transientError(err)
	if failure == nil {
		return err
	}
	r.failingSince = cmp.Or(r.failingSince, time.Now())
	r.waits.begin(waitingForCluster, failure.Error())
	if timeout := r.client.retryTimeout(); mayTimeOut && time.Since(r.failingSince) >= timeout {
		r.failingSince = time.Time{}
		return timedOut(timeout, failure)
	}
	sleep(ctx, waitBefore(deadline, r.backoff.next(failure.RetryAfter)))
	return nil
}

// callPolicy is how this package changes the handling of one of its own calls.
type callPolicy struct {
	grpc.EmptyCallOption
	// One attempt, without a timeout: the caller retries, and a large response may take long on a slow link.
	once bool
	// Finds an error among the results of a response. It counts as the error of the call.
	resultError func(response any) *Error
	// Receives the node of a stream.
	picked func(*node)
}

func policyOf(options []grpc.CallOption) callPolicy {
	for _, option := range options {
		if policy, ok := option.(callPolicy); ok {
			return policy
		}
	}
	return callPolicy{}
}

// channel is what the generated stubs call.
type channel struct{ *Client }

// Invoke repeats a unary call, on another node each time, as long as its errors and ctx allow that.
func (c channel) Invoke(ctx context.Context, method string, request, response any, options ...grpc.CallOption) error {
	policy := policyOf(options)
	request = withRequestID(request)
	repeatable := policy.once || isIdempotent(method, request)
	_, limited := ctx.Deadline()
	if !limited && !policy.once {
		limit, cancel := context.WithTimeout(ctx, c.timeout)
		defer cancel()
		ctx = limit
	}
	var last *Error
	var pause pauses
	for began := time.Now(); ; {
		failure := c.attempt(ctx, method, request, response, repeatable, options)
		if failure == nil {
			return nil
		}
		if ctx.Err() == nil || last == nil {
			last = failure
		}
		if ctx.Err() == nil && (policy.once || !mayRepeat(failure, repeatable)) {
			return failure
		}
		if !limited && time.Since(began) >= c.retryTimeout() {
			return timedOut(c.retryTimeout(), last)
		}
		if !sleep(ctx, pause.next(failure.RetryAfter)) {
			return gaveUp(ctx, last)
		}
	}
}

func (c channel) attempt(ctx context.Context, method string, request, response any, repeatable bool, options []grpc.CallOption) *Error {
	token, n, failure := c.nodes.prepare(ctx, method)
	if failure != nil {
		return failure
	}
	var trailer metadata.MD
	options = append(slices.Clip(options), token.option(), grpc.Trailer(&trailer))
	call := c.nodes.begin(ctx, n, repeatable)
	defer call.cancel(nil)
	if err := n.conn.Invoke(call.ctx, method, request, response, options...); err != nil {
		failure := call.errorFrom(err, trailer)
		if c.nodes.identity.rejected(token, failure.Reason) {
			failure.Retry = flotillav1.Retry_RETRY_SAFE
		}
		return c.failed(ctx, n, failure)
	}
	c.nodes.reached.Store(true)
	if resultError := policyOf(options).resultError; resultError != nil {
		if failure := resultError(response); failure != nil {
			return c.failed(ctx, n, failure)
		}
	}
	c.nodes.served(n)
	return nil
}

// The bearer and the node of an attempt.
func (p *nodePool) prepare(ctx context.Context, method string) (bearer, *node, *Error) {
	token, failure := p.bearer(ctx)
	if failure != nil {
		return "", nil, failure
	}
	if method == flotillav1.ConsumeService_Fetch_FullMethodName || method == flotillav1.ConsumeService_Subscribe_FullMethodName {
		if n := p.pickInRack(ctx); n != nil {
			return token, n, nil
		}
	}
	n, failure := p.pick(ctx)
	return token, n, failure
}

// A call that its caller has cancelled says nothing about the node.
func (c channel) failed(ctx context.Context, n *node, failure *Error) *Error {
	if c.nodes.ctx.Err() != nil {
		return errClientClosed()
	}
	if !errors.Is(ctx.Err(), context.Canceled) {
		c.nodes.report(n, failure)
	}
	return failure
}

func mayRepeat(failure *Error, repeatable bool) bool {
	return failure.Retry == flotillav1.Retry_RETRY_SAFE || (repeatable && failure.Retry != flotillav1.Retry_RETRY_NEVER)
}

// A request that can have a request_id and has none gets one.
func withRequestID(request any) any {
	message, ok := request.(proto.Message)
	if !ok {
		return request
	}
	field := message.ProtoReflect().Descriptor().Fields().ByName("request_id")
	if field != nil && !message.ProtoReflect().Has(field) {
		message = proto.Clone(message)
		message.ProtoReflect().Set(field, protoreflect.ValueOfString(rand.Text()))
	}
	return message
}

// As the method's proto declares it.
func isIdempotent(method string, request any) bool {
	name := strings.ReplaceAll(strings.TrimPrefix(method, "/"), "/", ".")
	descriptor, err := protoregistry.GlobalFiles.FindDescriptorByName(protoreflect.FullName(name))
	message, ok := request.(proto.Message)
	if err != nil || !ok {
		return false
	}
	traits, _ := proto.GetExtension(descriptor.Options(), flotillav1.E_MethodTraits).(*flotillav1.MethodTraits)
	if level := traits.GetIdempotency(); level != flotillav1.Idempotency_IDEMPOTENCY_IF_SET {
		return level == flotillav1.Idempotency_IDEMPOTENCY_READ_ONLY || level == flotillav1.Idempotency_IDEMPOTENCY_ALWAYS
	}
	return slices.ContainsFunc(traits.GetFields(), func(path string) bool { return isSet(message.ProtoReflect(), path) })
}

func isSet(message protoreflect.Message, path string) bool {
	name, rest, nested := strings.Cut(path, ".")
	field := message.Descriptor().Fields().ByName(protoreflect.Name(name))
	switch {
	case field == nil:
		return false
	case !nested:
		return message.Has(field)
	case !field.IsList():
		return isSet(message.Get(field).Message(), rest)
	}
	elements := message.Get(field).List()
	for i := range elements.Len() {
		if !isSet(elements.Get(i).Message(), rest) {
			return false
		}
	}
	return true
}

// False: ctx ended before.
func waitFor[T any](ctx context.Context, event <-chan T) bool {
	select {
	case <-ctx.Done():
		return false
	case <-event:
		return true
	}
}

func sleep(ctx context.Context, pause time.Duration) bool { return waitFor(ctx, time.After(pause)) }

// NewStream opens a stream on one node. It is not reopened when it breaks.
func (c channel) NewStream(ctx context.Context, description *grpc.StreamDesc, method string,
	options ...grpc.CallOption) (grpc.ClientStream, error) {
	token, n, failure := c.nodes.prepare(ctx, method)
	if failure != nil {
		if ctx.Err() != nil {
			return nil, gaveUp(ctx, failure)
		}
		return nil, failure
	}
	if picked := policyOf(options).picked; picked != nil {
		picked(n)
	}
	call := c.nodes.begin(ctx, n, true)
	opened, err := n.conn.NewStream(call.ctx, description, method, append(slices.Clip(options), token.option())...)
	if err != nil {
		defer call.cancel(nil)
		return nil, c.failed(ctx, n, call.errorFrom(err, nil))
	}
	call.unanswered.Store(0)
	return &stream{ClientStream: opened, channel: c, ctx: ctx, call: call, token: token}, nil
}

// A stream whose errors are of type *Error.
type stream struct {
	grpc.ClientStream
	channel channel
	ctx     context.Context // the caller's
	call    *call
	token   bearer
}

func (s *stream) SendMsg(message any) error {
	s.call.unanswered.Add(1)
	return s.ClientStream.SendMsg(message)
}

func (s *stream) RecvMsg(message any) error {
	err := s.ClientStream.RecvMsg(message)
	identity := s.channel.nodes.identity
	if response, ok := message.(*flotillav1.ProduceStreamResponse); ok && response.GetHeartbeat() == nil {
		s.call.unanswered.Add(-1) // any other stream waits for as long as it is open
		// A ProduceStream checks the token for each request, and rejects it in the response.
		if identity.rejected(s.token, response.GetError().GetReason()) {
			response.GetError().Retry = flotillav1.Retry_RETRY_SAFE
		}
	}
	if err == nil {
		s.channel.nodes.served(s.call.node)
		return nil
	}
	defer s.call.cancel(nil)
	if errors.Is(err, io.EOF) {
		return err
	}
	failure := s.call.errorFrom(err, s.Trailer())
	if identity.rejected(s.token, failure.Reason) {
		failure.Retry = flotillav1.Retry_RETRY_IF_IDEMPOTENT // earlier requests may have been applied
	}
	return s.channel.failed(s.ctx, s.call.node, failure)
}

// A message of a stream, or why the stream has ended.
type streamEvent[T any] struct {
	response *T
	err      error
}

// Passes on the messages of a stream and its final error, or only `err` if it could not be opened.
func forward[T any](ctx context.Context, stream interface{ Recv() (*T, error) }, err error, events chan<- streamEvent[T]) {
	for {
		var response *T
		if err == nil {
			response, err = stream.Recv()
		}
		select {
		case events <- streamEvent[T]{response, err}:
		case <-ctx.Done():
			return
		}
		if err != nil {
			return
		}
	}
}
