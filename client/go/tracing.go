package flotilla

import (
	"context"
	"slices"

	"go.opentelemetry.io/otel/propagation"

	"flotilla.internal/flotilla/flotillav1"
)

var w3c propagation.TraceContext

// Context returns parent with the trace that the record was sent in, for OpenTelemetry's spans and for Producer.Send.
// Without a header traceparent it returns parent.
func (r Record) Context(parent context.Context) context.Context {
	fields := propagation.MapCarrier{}
	for _, header := range r.Headers {
		if slices.Contains(w3c.Fields(), header.Key) {
			fields[header.Key] = string(header.Value)
		}
	}
	return w3c.Extract(parent, fields)
}

// The headers that stand for the span in ctx. None without a span.
func traceHeaders(ctx context.Context) (headers []*flotillav1.Header) {
	fields := propagation.MapCarrier{}
	w3c.Inject(ctx, fields)
	for _, name := range w3c.Fields() {
		if value, ok := fields[name]; ok {
			headers = append(headers, &flotillav1.Header{Key: name, Value: []byte(value)})
		}
	}
	return headers
}

// A record that has a traceparent keeps it.
func stamp(record *flotillav1.Record, trace []*flotillav1.Header) {
	if !slices.ContainsFunc(record.Headers, func(h *flotillav1.Header) bool { return h.Key == "traceparent" }) {
		record.Headers = append(record.Headers, trace...)
	}
}
