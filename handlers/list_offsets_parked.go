package handlers

import (
	"errors"
	"slices"
	"sync/atomic"
	"time"

	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/wire"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// offsetLookup is one partition of a ListOffsets request.
type offsetLookup struct {
	topic     string
	partition int32
	// row locates the partition's response entry by topic index and partition index. The function find fills in that
	// entry.
	row  [2]int
	find func(*kmsg.ListOffsetsResponseTopicPartition) error
}

// offsetLookups holds the state of a ListOffsets request. If some lookups need tiered storage, the request is parked
// until they complete.
type offsetLookups struct {
	h    *Handlers
	r    *wire.Request
	resp *kmsg.ListOffsetsResponse

	parking
	pending []offsetLookup
	watched []Partition
	woken   atomic.Bool // a poll is scheduled
}

func (c *offsetLookups) entry(l offsetLookup) *kmsg.ListOffsetsResponseTopicPartition {
	return &c.resp.Topics[l.row[0]].Partitions[l.row[1]]
}

// finish attempts a lookup. It returns false if the lookup has to wait for tiered storage.
func (c *offsetLookups) finish(l offsetLookup) bool {
	err := l.find(c.entry(l))
	if errors.Is(err, replica.ErrRemotePending) {
		return false
	}
	if err != nil {
		c.fail(l, c.h.code(err))
	}
	return true
}

func (c *offsetLookups) fail(l offsetLookup, code int16) {
	if code == kerr.OffsetNotAvailable.Code && c.r.Version < offsetNotAvailableSince {
		code = kerr.LeaderNotAvailable.Code
	}
	c.entry(l).ErrorCode = code
}

// add adds a lookup for which the client is authorized.
func (c *offsetLookups) add(l offsetLookup) { c.pending = append(c.pending, l) }

// syncAcknowledged lets the lookups see all records that have been acknowledged so far.
func (c *offsetLookups) syncAcknowledged() {
	var targets syncTargets
	for _, l := range c.pending {
		// If the partition can't be found, its lookup reports the error.
		if part, err := c.h.Partitions.Partition(l.topic, l.partition); err == nil {
			targets.add(part)
		}
	}
	targets.sync()
}

// respond performs the lookups, and sends the response when all are done. timeoutMillis is the request's timeout, or 0
// if it has none (rule LOFF-12 in kafka-rules.md).
func (c *offsetLookups) respond(timeoutMillis int32) {
	c.syncAcknowledged()
	c.pending = slices.DeleteFunc(c.pending, c.finish)
	if len(c.pending) == 0 {
		c.r.Reply(c.resp)
		return
	}
	timeout := time.Duration(timeoutMillis) * time.Millisecond
	if timeout <= 0 {
		timeout = time.Duration(c.h.settings.remoteListOffsetsTimeout.Load())
	}
	c.mu.Lock()
	for _, l := range c.pending {
		// If the partition can't be found, the next poll reports the error.
		if part, err := c.h.Partitions.Partition(l.topic, l.partition); err == nil {
			part.Watch(c)
			c.watched = append(c.watched, part)
		}
	}
	c.startWait(c.h, timeout, func() { c.poll(true) })
	c.mu.Unlock()
	// Call OnDisconnect without holding the mutex, because it runs the callback immediately if the connection is already
	// closed.
	c.r.OnDisconnect(func() { c.abortWait(c.unwatch) })
	c.poll(false)
}

// Wake is called when a partition has changed (replica.Watcher).
func (c *offsetLookups) Wake(more int64, _ bool) {
	if more == 0 && c.woken.CompareAndSwap(false, true) {
		c.h.Host.Go(func() { c.poll(false) })
	}
}

// poll repeats the pending lookups, and responds if none is left. If last is true, the wait is over, so it responds in
// any case.
func (c *offsetLookups) poll(last bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.waitEnded {
		return
	}
	c.woken.Store(false)
	c.pending = slices.DeleteFunc(c.pending, c.finish)
	if len(c.pending) > 0 && !last {
		return
	}
	for _, l := range c.pending {
		c.fail(l, kerr.RequestTimedOut.Code)
	}
	c.endWait()
	c.unwatch()
	c.r.Reply(c.resp)
}

func (c *offsetLookups) unwatch() {
	for _, part := range c.watched {
		part.Unwatch(c)
	}
}
