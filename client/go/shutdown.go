package flotilla

import (
	"bytes"
	"context"
	"errors"
	"runtime"
	"sync"
	"time"
)

// How long closing waits for running handlers.
const handlerGracePeriod = 30 * time.Second

// Close shuts down in this order: it stops workers and the loops of consumers and readers, waits up to 30 seconds for
// running handlers, closes consumers and readers, flushes and closes producers, releases locks, and ends the connections.
// A running handler can still produce, and may itself call Close. The error includes records that were not stored.
func (c *Client) Close() error {
	c.beginClose()
	grace, cancel := context.WithTimeout(context.Background(), handlerGracePeriod)
	defer cancel()
	for _, p := range resourcesOf[*poller](&c.open) {
		p.awaitLoop(grace)
	}
	for _, w := range resourcesOf[*worker](&c.open) {
		w.awaitEnd(grace)
	}
	consumers := closeAll(&c.open, (*poller).close)
	producers := closeAll(&c.open, (*Producer).shutDown)
	locks := closeAll(&c.open, (*Lock).Close)
	c.nodes.close()
	return errors.Join(consumers, producers, locks)
}

// The pollers, workers, producers and locks that Client.Close has to close.
type resources struct{ set sync.Map }

func (r *resources) add(resource any)    { r.set.Store(resource, nil) }
func (r *resources) remove(resource any) { r.set.Delete(resource) }

func resourcesOf[T any](r *resources) (found []T) {
	for resource := range r.set.Range {
		if typed, ok := resource.(T); ok {
			found = append(found, typed)
		}
	}
	return found
}

// Closes concurrently, so that the timeouts do not add up.
func closeAll[T any](r *resources, closeOne func(T) error) error {
	found := resourcesOf[T](r)
	failures := make([]error, len(found))
	var closing sync.WaitGroup
	for i, resource := range found {
		closing.Go(func() { failures[i] = closeOne(resource) })
	}
	closing.Wait()
	return errors.Join(failures...)
}

// Close has no context through which a handler could identify itself, and must not wait for its own caller. The first
// line of a stack trace, "goroutine 7 [running]:", is the only identity that Go gives a goroutine.
func goroutineID() string {
	trace := make([]byte, 64)
	id, _, _ := bytes.Cut(trace[:runtime.Stack(trace, false)], []byte(" ["))
	return string(id)
}
