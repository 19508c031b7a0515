package flotilla

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"flotilla.internal/flotilla/flotillav1"
)

// ErrClosed is what everything returns after Close.
var ErrClosed = errors.New("flotilla: the client, producer, consumer or reader is closed")

func errClientClosed() *Error {
	return &Error{Retry: flotillav1.Retry_RETRY_NEVER, Code: codes.Canceled, Message: "the client is closed", cause: ErrClosed}
}

// Error is why a call failed. Every error of a call is one, also those of the generated stubs:
//
//	if flotilla.ReasonOf(err) == flotillav1.ErrorReason_ERROR_REASON_TOPIC_NOT_FOUND { ... }
type Error struct {
	// Reason is one of the catalogue in errors.proto. UNSPECIFIED: no broker gave a reason, or this package does not know
	// it; use Retry then.
	Reason flotillav1.ErrorReason
	// Retry says whether the same request may be retried. This package has already retried what it safely can.
	Retry flotillav1.Retry
	Code  codes.Code
	// Message is human-readable: what is wrong, with which value, and what to do. The text may change.
	Message string
	// Metadata holds the keys that the reason's comment names.
	Metadata map[string]string
	// RetryAfter is how long to wait before the next attempt. 0: no advice.
	RetryAfter time.Duration

	cause error
}

// ReasonOf is the broker's reason; UNSPECIFIED when there is none.
func ReasonOf(err error) flotillav1.ErrorReason {
	if failure, ok := errors.AsType[*Error](err); ok {
		return failure.Reason
	}
	return flotillav1.ErrorReason_ERROR_REASON_UNSPECIFIED
}

func (e *Error) Error() string {
	name := strings.TrimPrefix(e.Reason.String(), "ERROR_REASON_")
	if e.Reason == flotillav1.ErrorReason_ERROR_REASON_UNSPECIFIED {
		name = e.Code.String()
	}
	text := "flotilla: " + name + ": " + e.Message
	if hint := e.Hint(); hint != "" {
		text += " (" + hint + ")"
	}
	return text
}

func (e *Error) transient() bool { return e.Retry != flotillav1.Retry_RETRY_NEVER }

// Nil: there is no error, or it is permanent.
func transientError(err error) *Error {
	var failure *Error
	if errors.As(err, &failure) && failure.transient() {
		return failure
	}
	return nil
}

func (e *Error) withRetry(retry flotillav1.Retry) *Error {
	changed := *e
	changed.Retry = retry
	return &changed
}

// Unwrap makes errors.Is find context.Canceled, context.DeadlineExceeded and ErrClosed.
func (e *Error) Unwrap() error { return e.cause }

// GRPCStatus makes status.Code and status.FromError work.
func (e *Error) GRPCStatus() *status.Status { return status.New(e.Code, e.Message) }

const closedByNode = "the node closed the connection: is this its port for clients (9650), and does the cluster want TLS, " +
	"with Options.CA, Options.Cert and Options.Key?"

// Hints for gRPC's connection errors.
var hints = []struct{ said, hint string }{
	{"first record does not look like a TLS handshake", "the node speaks plain text: leave out Options.CA"},
	{"certificate signed by unknown authority", "Options.CA is not the authority that signed the node's certificate"},
	{"certificate is valid for", "Options.TLSName is the name that the nodes' certificates carry"},
	{"certificate is not valid for any names", "Options.TLSName is the name that the nodes' certificates carry"},
	{"certificate required", "the cluster wants to know its clients: set Options.Cert and Options.Key"},
	{"error reading server preface", closedByNode},
	{"broken pipe", closedByNode},
	{"connection reset by peer", closedByNode},
	{"connection refused", "is a node running at this address?"},
	{"no such host", "is the name of the address right?"},
}

// Hint is what to do, where the message does not say it. It may be empty.
func (e *Error) Hint() string {
	switch e.Reason {
	case flotillav1.ErrorReason_ERROR_REASON_UNSPECIFIED:
		for _, known := range hints {
			if strings.Contains(e.Message, known.said) {
				return known.hint
			}
		}
	case flotillav1.ErrorReason_ERROR_REASON_UNAUTHENTICATED:
		return "here that is Options.CA, with Options.APIKey, Options.TokenFile or Options.TokenCallback, or with Options.Cert and Options.Key"
	case flotillav1.ErrorReason_ERROR_REASON_NOT_INITIALIZED:
		return "flotilla cluster init"
	case flotillav1.ErrorReason_ERROR_REASON_TOPIC_NOT_FOUND:
		return "create it: flotilla topic create NAME, or Client.CreateTopic"
	case flotillav1.ErrorReason_ERROR_REASON_NO_LEADER:
		return "flotilla cluster health"
	}
	return ""
}

// Converts an error inside a response. Nil: there is none.
func errorOf(told *flotillav1.Error) *Error {
	if told == nil {
		return nil
	}
	return &Error{
		Reason:     told.Reason,
		Retry:      told.Retry,
		Code:       codes.Code(told.Code),
		Message:    told.Message,
		Metadata:   told.Metadata,
		RetryAfter: time.Duration(told.RetryAfterMs) * time.Millisecond,
	}
}

// An error that this package raises itself, with the gRPC code and the retry advice that errors.proto gives the reason.
func newError(reason flotillav1.ErrorReason, format string, values ...any) *Error {
	options := reason.Descriptor().Values().ByNumber(reason.Number()).Options()
	traits, _ := proto.GetExtension(options, flotillav1.E_ErrorTraits).(*flotillav1.ErrorTraits)
	return &Error{Reason: reason, Retry: traits.GetRetry(), Code: codes.Code(traits.GetCode()), Message: fmt.Sprintf(format, values...)}
}

// Converts the error that ended a call or a stream. If a broker ended it, its error is in the trailer.
func errorFrom(err error, trailer metadata.MD) *Error {
	if known, ok := errors.AsType[*Error](err); ok {
		return known
	}
	if words := trailer.Get("flotilla-error-bin"); len(words) > 0 {
		told := &flotillav1.Error{}
		if proto.Unmarshal([]byte(words[0]), told) == nil {
			return errorOf(told)
		}
	}
	if errors.Is(err, io.EOF) {
		return &Error{Retry: flotillav1.Retry_RETRY_SAFE, Code: codes.Unavailable, Message: "the node ended the stream"}
	}
	said := status.Convert(err)
	failure := &Error{Code: said.Code(), Message: said.Message(), Retry: flotillav1.Retry_RETRY_NEVER}
	// These are gRPC's texts for a failed connection attempt. If they change, fewer calls are retried.
	for _, unsent := range []string{"Error while dialing", "authentication handshake failed", "error reading server preface"} {
		if failure.Code == codes.Unavailable && strings.Contains(failure.Message, unsent) {
			failure.Retry = flotillav1.Retry_RETRY_SAFE
			return failure
		}
	}
	switch failure.Code {
	case codes.Unavailable, codes.Unknown, codes.DeadlineExceeded, codes.Internal, codes.Canceled:
		failure.Retry = flotillav1.Retry_RETRY_IF_IDEMPOTENT
	}
	return failure
}

// The deadline of ctx expired, or the caller cancelled. `last`, if set, is the more informative cause.
func gaveUp(ctx context.Context, last *Error) *Error {
	why := ctx.Err().Error()
	if last == nil {
		return &Error{Code: status.FromContextError(ctx.Err()).Code(), Message: why, cause: ctx.Err()}
	}
	failure := *last
	failure.cause = ctx.Err()
	if !strings.Contains(last.Message, why) {
		failure.Message = fmt.Sprintf("%s; the last answer was: %s", why, last.Message)
	}
	return &failure
}

// A timeout of this package has expired. The error keeps the reason of `last`, the last transient error, if it has one.
func timedOut(timeout time.Duration, last *Error) *Error {
	failure := newError(flotillav1.ErrorReason_ERROR_REASON_DEADLINE_EXCEEDED, "timed out after %v", timeout)
	if last != nil {
		message := failure.Message + "; the last error was: " + last.Message
		*failure = *last
		failure.Message = message
	}
	failure.cause = context.DeadlineExceeded
	return failure
}

// The first error among the results of a response, which are of type T.
func firstError[T interface{ GetError() *flotillav1.Error }](response any) *Error {
	for _, result := range response.(interface{ GetResults() []T }).GetResults() {
		if failure := errorOf(result.GetError()); failure != nil {
			return failure
		}
	}
	return nil
}
