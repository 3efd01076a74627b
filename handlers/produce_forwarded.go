package handlers

import (
	"context"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/storage"
)

// maxForwardWait limits how long a forwarded produce request may block its connection, regardless of the request's
// timeout.
const maxForwardWait = 30 * time.Second

// forward sends batches to the source cluster if their topics are mirrored by a cluster link with --forward. It returns
// the remaining batches, which must be appended locally. The request is parked until the source cluster responds, like
// a request with acks=-1 that waits for replication. The connection's next requests are processed in the meantime.
func (p *produceCall) forward(img *metadata.Image, appends []rowAppend, nameOf func(int) string) []rowAppend {
	timeout := time.Duration(p.r.Body.(*kmsg.ProduceRequest).TimeoutMillis) * time.Millisecond
	ctx, cancel := context.WithTimeout(p.h.Context, min(max(timeout, time.Second), maxForwardWait))
	defer cancel()
	var partitions []storage.TopicPartition
	var batches [][]byte
	var results []*forwardedAppend
	local := appends[:0]
	for _, a := range appends {
		topic, row := img.Topic(nameOf(a.topic)), &p.topics[a.topic].rows[a.row]
		forward, err := false, error(nil)
		if topic != nil {
			forward, err = p.h.Links.Route(ctx, topic.Name)
		}
		switch {
		case err != nil:
			p.fail(row, err)
			p.hasErrors = true
		case forward:
			result := &forwardedAppend{Partition: a.part, row: row}
			partitions = append(partitions, storage.TopicPartition{Topic: topic.Name, Partition: row.partition})
			batches, results = append(batches, a.batch.Bytes()), append(results, result)
			p.pending = append(p.pending, pendingAppend{p: result, topic: a.topic, row: a.row})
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

func (f *forwardedAppend) complete(info storage.AppendInfo, err error) {
	f.mu.Lock()
	f.completed, f.info, f.err = true, info, err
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
	completed, err := f.completed, f.err
	if !completed {
		f.waiter = done
	} else if err == nil {
		f.row.info = f.info
	}
	f.mu.Unlock()
	if err != nil {
		done(err)
	}
	return completed && err == nil, func() {
		f.mu.Lock()
		defer f.mu.Unlock()
		f.waiter = nil
	}
}
