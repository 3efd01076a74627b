package handlers

import (
	"context"
	"sync"
	"time"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/storage"
)

// maxForwardWait limits how long a forwarded produce request may block its connection, regardless of the request's
// timeout.
const maxForwardWait = 30 * time.Second

// forward sends batches to the source cluster if their topics are mirrored by a cluster link with --forward. It moves
// the remaining batches, which must be appended locally, to the front of appends, and returns them. The request is
// parked until the source cluster responds, like a request with acks=-1 that waits for replication. The connection's
// next requests are processed in the meantime.
func (p *produceCall) forward(img *metadata.Image, appends []rowAppend) (local []rowAppend) {
	timeout := time.Duration(p.request().TimeoutMillis) * time.Millisecond
	ctx, cancel := context.WithTimeout(p.h.Context, min(max(timeout, time.Second), maxForwardWait))
	defer cancel()

	// These three have one element for each forwarded batch.
	var partitions []storage.TopicPartition
	var batches [][]byte
	var results []*forwardedAppend

	local = appends[:0]
	for _, a := range appends {
		name, _ := p.topicName(img, &p.topics[a.topic]) // checkTopic has rejected unknown IDs
		topic := img.Topic(name)
		if topic == nil {
			local = append(local, a)
			continue
		}

		forwards, err := p.h.Links.Route(ctx, topic.Name)
		switch {
		case err != nil:
			p.fail(a.row, err)
		case forwards:
			result := &forwardedAppend{Partition: a.part, row: a.row}
			partitions = append(partitions, storage.TopicPartition{Topic: topic.Name, Partition: a.row.partition})
			batches = append(batches, a.batch.Bytes())
			results = append(results, result)
			p.pending = append(p.pending, pendingAppend{part: result, row: a.row})
		default:
			local = append(local, a)
		}
	}

	if len(results) > 0 {
		p.h.Links.Forward(ctx, p.r.Conn, partitions, batches, func(i int, info storage.AppendInfo, err error) {
			results[i].complete(info, err)
		})
	}
	return local
}

// forwardedAppend takes the place of the Partition in a pendingAppend whose batch was forwarded. The batch counts as
// committed once the source cluster has acknowledged it. The offset assigned by the source cluster is stored in the
// response entry only if the request is still waiting.
type forwardedAppend struct {
	Partition
	row *produceRow

	mu        sync.Mutex
	completed bool
	info      storage.AppendInfo
	err       error
	waiter    func(error)
}

// complete records the source cluster's response, and notifies the request if it is waiting.
func (f *forwardedAppend) complete(info storage.AppendInfo, err error) {
	f.mu.Lock()
	f.completed = true
	f.info, f.err = info, err
	waiter := f.waiter
	if waiter != nil {
		f.row.info = info
	}
	f.mu.Unlock()

	if waiter != nil {
		waiter(err)
	}
}

// Committed always returns false, so that the caller uses AwaitCommitted, which can also report an error.
func (f *forwardedAppend) Committed(int64, int32) bool { return false }

// AwaitCommitted implements Partition.
func (f *forwardedAppend) AwaitCommitted(_ int64, _ int32, done func(error)) (already bool, withdraw func()) {
	f.mu.Lock()
	err := f.err
	switch {
	case !f.completed:
		f.waiter = done
	case err == nil:
		f.row.info = f.info
		already = true
	}
	f.mu.Unlock()

	if err != nil {
		done(err)
	}
	return already, func() {
		f.mu.Lock()
		defer f.mu.Unlock()
		f.waiter = nil
	}
}
