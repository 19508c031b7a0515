package flotilla

import (
	"context"
	"crypto/rand"
	"errors"
	"io"
	"path"
	"slices"
	"strings"
	"time"

	mathrand "math/rand/v2"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"flotilla.internal/flotilla/flotillav1"
)

const (
	pauseMin = 50 * time.Millisecond
	pauseMax = 2 * time.Second
)

// pauses grow between attempts. A little random, lest all clients of a node that failed come back in the same moment.
type pauses int

func (p *pauses) next(advised time.Duration) time.Duration {
	pause := min(pauseMax, pauseMin<<min(*p, 10))
	*p++
	return max(advised, time.Duration((0.5+mathrand.Float64()/2)*float64(pause)))
}

// Every unary call goes through here: it is made again as long as its errors and ctx allow that.
func (c *Client) call(ctx context.Context, method string, request, reply any, conn *grpc.ClientConn, invoke grpc.UnaryInvoker,
	options ...grpc.CallOption) error {
	if _, limited := ctx.Deadline(); !limited {
		limit, cancel := context.WithTimeout(ctx, c.patienceNow())
		defer cancel()
		ctx = limit
	}
	request, repeatable := withRequestID(method, request)
	var trailer metadata.MD
	options = append(slices.Clip(options), grpc.Trailer(&trailer))
	var last *Error
	var pause pauses
	for {
		trailer = nil
		err := invoke(ctx, method, request, reply, conn, options...)
		if err == nil {
			c.reached.Store(true)
			return nil
		}
		failure := errorFrom(err, trailer)
		if failure.Reason != flotillav1.ErrorReason_ERROR_REASON_UNSPECIFIED {
			c.reached.Store(true)
		}
		if ctx.Err() == nil || last == nil {
			last = failure
		}
		if ctx.Err() == nil && !mayRepeat(failure, repeatable) {
			return failure
		}
		if !sleep(ctx, pause.next(failure.RetryAfter)) {
			return gaveUp(ctx, last)
		}
	}
}

func mayRepeat(failure *Error, repeatable bool) bool {
	return failure.Retry == flotillav1.Retry_RETRY_SAFE || (repeatable && failure.Retry != flotillav1.Retry_RETRY_NEVER)
}

// Calls of CoordinationService that are safe to repeat, whatever their fields say.
var safeCalls = []string{"OpenSession", "KeepAlive", "CloseSession", "Lock", "Campaign", "RaiseFence"}

// Whether a second time does no harm: the call only reads, its comment says so (all of GroupService), or it has a
// request_id. Where there can be one and the caller gave none, it gets one.
func withRequestID(method string, request any) (any, bool) {
	name := path.Base(method)
	for _, reads := range []string{"Get", "List", "Check", "Fetch", "Lookup", "Scan", "Describe", "Range"} {
		if strings.HasPrefix(name, reads) {
			return request, true
		}
	}
	message, ok := request.(proto.Message)
	if !ok {
		return request, false
	}
	field := message.ProtoReflect().Descriptor().Fields().ByName("request_id")
	if field == nil {
		return request, strings.Contains(method, ".GroupService/") || slices.Contains(safeCalls, name)
	}
	if !message.ProtoReflect().Has(field) {
		message = proto.Clone(message)
		message.ProtoReflect().Set(field, protoreflect.ValueOfString(rand.Text()))
	}
	return message, true
}

// False: ctx ended before.
func sleep(ctx context.Context, pause time.Duration) bool {
	select {
	case <-ctx.Done():
		return false
	case <-time.After(pause):
		return true
	}
}

// A stream whose errors are of type *Error.
type stream struct{ grpc.ClientStream }

func openStream(ctx context.Context, description *grpc.StreamDesc, conn *grpc.ClientConn, method string, open grpc.Streamer,
	options ...grpc.CallOption) (grpc.ClientStream, error) {
	opened, err := open(ctx, description, conn, method, options...)
	if err != nil {
		return nil, errorFrom(err, nil)
	}
	return stream{opened}, nil
}

func (s stream) RecvMsg(message any) error {
	err := s.ClientStream.RecvMsg(message)
	if err == nil || errors.Is(err, io.EOF) {
		return err
	}
	return errorFrom(err, s.Trailer())
}
