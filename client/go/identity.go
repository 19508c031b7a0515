package flotilla

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"regexp"
	"strings"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"

	"flotilla.internal/flotilla/flotillav1"
)

const (
	loginIntervalMin     = 250 * time.Millisecond
	loginTimeout         = 5 * time.Second // of one attempt, after which another node is tried
	renewalRetryInterval = time.Second

	unauthenticated = flotillav1.ErrorReason_ERROR_REASON_UNAUTHENTICATED
)

var (
	printable = regexp.MustCompile(`^[!-~]+$`)
	jwtPrefix = regexp.MustCompile(`^\s*eyJ[\w-]+\.[\w-]+\.`)
)

// An API key or a token, as the credentials of a call. Empty: none.
type bearer string

func (b bearer) GetRequestMetadata(context.Context, ...string) (map[string]string, error) {
	return map[string]string{"authorization": "Bearer " + string(b)}, nil
}

func (bearer) RequireTransportSecurity() bool { return true }

func (b bearer) option() grpc.CallOption {
	if b == "" {
		return grpc.EmptyCallOption{}
	}
	return grpc.PerRPCCredentials(b)
}

// identity is the bearer of each call: an API key, or a token that Login exchanges for an identity provider's JWT. A
// goroutine logs in when a call has no valid token, and at half of a token's lifetime.
type identity struct {
	readJWT func(context.Context) (string, *Error) // nil: no login

	mu        sync.Mutex
	current   bearer // a token may have expired
	expiresAt time.Time
	jwt       string    // of the last attempt
	failure   *Error    // of the last attempt
	notBefore time.Time // of the next attempt
	loginAt   time.Time // zero: when a call needs it
	due       signal    // loginAt has changed
	attempted signal
}

// From the options, or else from the environment.
func (o *Options) identity() (*identity, error) {
	key, path, callback, variable := strings.TrimSpace(o.APIKey), o.TokenFile, o.TokenCallback, ""
	if o.APIKey == "" && path == "" && callback == nil {
		variable = "FLOTILLA_API_KEY"
		if key = strings.TrimSpace(os.Getenv(variable)); key == "" {
			variable = "FLOTILLA_TOKEN_FILE"
			path = os.Getenv(variable)
		}
	}
	what, option := "an API key (Options.APIKey or FLOTILLA_API_KEY)", "the key as APIKey"
	if key == "" {
		what, option = "a token (Options.TokenFile, Options.TokenCallback or FLOTILLA_TOKEN_FILE)", "the path as TokenFile"
	}
	switch {
	case key == "" && path == "" && callback == nil:
		return &identity{}, nil
	case key != "" && path != "", cmp.Or(key, path) != "" && callback != nil:
		return nil, errors.New("flotilla: give only one of Options.APIKey, Options.TokenFile and Options.TokenCallback")
	case o.CA == "":
		return nil, fmt.Errorf("flotilla: %s is not sent without TLS; set Options.CA", what)
	case key != "" && !printable.MatchString(key):
		return nil, errors.New("flotilla: the API key has a space or a character that is not ASCII; copy it again")
	case jwtPrefix.MatchString(path): // errors name the path
		return nil, errors.New("flotilla: Options.TokenFile or FLOTILLA_TOKEN_FILE is a JWT; give the path of a file that contains it")
	case variable != "" && o.Cert != "":
		slog.Warn(fmt.Sprintf("flotilla: %s takes precedence over the certificate; unset it, or pass %s if that is intended", variable, option))
	}
	switch {
	case callback != nil:
		return &identity{readJWT: func(ctx context.Context) (string, *Error) { return jwtOfCallback(ctx, callback) }}, nil
	case path != "":
		return &identity{readJWT: func(context.Context) (string, *Error) { return jwtOfFile(path) }}, nil
	}
	return &identity{current: bearer(key)}, nil
}

// --- The JWT

func jwtOfFile(path string) (string, *Error) {
	text, err := os.ReadFile(path)
	if err != nil {
		return "", newError(unauthenticated, "the token file %s cannot be read: %v", path, errors.Unwrap(err))
	}
	return jwtIn(string(text), "the token file "+path)
}

func jwtOfCallback(ctx context.Context, callback func(context.Context) (string, error)) (string, *Error) {
	text, err := callback(ctx)
	if err != nil {
		return "", newError(unauthenticated, "the token callback failed: %v", err)
	}
	return jwtIn(text, "the result of the token callback")
}

func jwtIn(text, source string) (string, *Error) {
	jwt := strings.TrimSpace(strings.TrimPrefix(text, "\ufeff"))
	switch {
	case strings.Contains(jwt, "\x00"):
		return "", newError(unauthenticated, "%s is in UTF-16; save it as UTF-8", source)
	case jwt == "":
		return "", newError(unauthenticated, "%s is empty", source)
	case !printable.MatchString(jwt):
		return "", newError(unauthenticated, "%s has a space, a line break or a character that is not ASCII; it must be only the JWT", source)
	}
	return jwt, nil
}

// --- Calls

// The bearer for a call. Without a valid token this waits for one login attempt, and returns its error.
func (p *nodePool) bearer(ctx context.Context) (bearer, *Error) {
	i := p.identity
	if i.readJWT == nil {
		return i.current, nil
	}
	i.mu.Lock()
	if time.Now().Before(i.expiresAt) {
		defer i.mu.Unlock()
		return i.current, nil
	}
	i.loginAt = time.Now()
	i.due.broadcast()
	attempted := i.attempted.next()
	i.mu.Unlock()
	select {
	case <-p.ctx.Done():
		return "", errClientClosed()
	case <-ctx.Done():
		failure := newError(flotillav1.ErrorReason_ERROR_REASON_DEADLINE_EXCEEDED, "the login has not completed in time")
		return "", failure.withRetry(flotillav1.Retry_RETRY_SAFE)
	case <-attempted:
	}
	i.mu.Lock()
	defer i.mu.Unlock()
	if i.failure != nil && i.failure.transient() {
		return "", i.failure.withRetry(flotillav1.Retry_RETRY_SAFE) // the call itself was not sent
	}
	return i.current, i.failure
}

// Reports whether an error means that the token `sent` was rejected. It is dropped then, and the call may be retried.
func (i *identity) rejected(sent bearer, reason flotillav1.ErrorReason) bool {
	if i.readJWT == nil || reason != unauthenticated {
		return false
	}
	i.mu.Lock()
	defer i.mu.Unlock()
	if sent == i.current {
		i.expiresAt = time.Time{}
	}
	return true
}

// Does not wait, so the token may have expired.
func (i *identity) last() (current bearer, jwt string) {
	i.mu.Lock()
	defer i.mu.Unlock()
	return i.current, i.jwt
}

// --- The goroutine

func (p *nodePool) keepLoggedIn() {
	for p.identity.waitUntilDue(p.ctx) {
		if failure := p.login(); failure != nil && p.ctx.Err() == nil {
			p.identity.noteFailure(failure)
		}
	}
}

// False: ctx ended before.
func (i *identity) waitUntilDue(ctx context.Context) bool {
	i.mu.Lock()
	defer i.mu.Unlock()
	for ctx.Err() == nil {
		if i.loginAt.IsZero() {
			i.due.wait(ctx, &i.mu)
			continue
		}
		left := max(time.Until(i.loginAt), time.Until(i.notBefore))
		if left <= 0 {
			return true
		}
		timeout, cancel := context.WithTimeout(ctx, left)
		i.due.wait(timeout, &i.mu)
		cancel()
	}
	return false
}

// One attempt.
func (p *nodePool) login() *Error {
	i := p.identity
	jwt, failure := i.readJWT(p.ctx)
	if failure != nil {
		return failure
	}
	request, sentAt := &flotillav1.LoginRequest{ProviderToken: jwt}, time.Now()
	i.mu.Lock()
	if i.jwt = jwt; sentAt.Before(i.expiresAt) {
		request.Renew = string(i.current)
	}
	i.mu.Unlock()
	ctx, cancel := context.WithTimeout(p.ctx, loginTimeout)
	defer cancel()
	n, failure := p.pick(ctx)
	if failure != nil {
		return failure
	}
	response, failure := n.login(ctx, request)
	if failure != nil {
		p.report(n, failure)
		return failure
	}
	lifetime := time.Duration(response.LifetimeMs) * time.Millisecond
	i.mu.Lock()
	defer i.mu.Unlock()
	i.current, i.expiresAt = bearer(response.Token), sentAt.Add(lifetime)
	i.failure, i.loginAt, i.notBefore = nil, sentAt.Add(lifetime/2), time.Now().Add(loginIntervalMin)
	i.attempted.broadcast()
	return nil
}

func (n *node) login(ctx context.Context, request *flotillav1.LoginRequest) (*flotillav1.LoginResponse, *Error) {
	var trailer metadata.MD
	response, err := flotillav1.NewLoginServiceClient(n.conn).Login(ctx, request, grpc.Trailer(&trailer))
	if err != nil {
		return nil, errorFrom(err, trailer)
	}
	return response, nil
}

func (i *identity) noteFailure(failure *Error) {
	i.mu.Lock()
	defer i.mu.Unlock()
	now := time.Now()
	i.loginAt = time.Time{}
	if now.Before(i.expiresAt) {
		i.loginAt = now.Add(renewalRetryInterval)
		if !failure.transient() && (i.failure == nil || i.failure.transient()) {
			slog.Warn("flotilla: the token could not be renewed", "cause", failure.Message)
		}
	}
	i.failure, i.notBefore = failure, now.Add(max(loginIntervalMin, failure.RetryAfter))
	i.attempted.broadcast()
}
