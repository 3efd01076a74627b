package clusterlink

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/internal/base/wake"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/batch"
)

const (
	// maxForwardedBytes limits the total size of the batches that a link has in flight on one broker. Further batches
	// wait.
	maxForwardedBytes = 64 << 20
	// maxForwardConns limits the number of connections to one source broker. Above this limit, clients share connections.
	maxForwardConns = 256
	// maxPipelined limits the number of in-flight requests per connection.
	maxPipelined = 64
	// forwardTimeout is how long the source may take to respond.
	forwardTimeout = 30 * time.Second
	// forwardConnIdleTimeout is the time after which an unused connection is closed.
	forwardConnIdleTimeout = 30 * time.Second
	// closeTimeout is how long a link waits for its in-flight batches when it is stopped, for example because its settings
	// have changed.
	closeTimeout = 5 * time.Second
	// maxFingerprints limits the size of forwarder.forwarded, which remembers each forwarded batch until it has been
	// mirrored from the source.
	maxFingerprints = 100_000
)

// forwarder sends produce requests to a source. Kafka handles the requests of a connection one at a time, so each
// client gets a dedicated connection for as long as it has requests in flight. That keeps the client's batches in
// order, and gives the client the same throughput as a direct connection.
type forwarder struct {
	link *link
	// released is signaled whenever a request completes and frees capacity.
	released *wake.Broadcaster

	mu     sync.Mutex
	closed bool
	conns  map[string][]*forwardConn
	leases map[leaseKey]*lease
	// inFlight counts the in-flight batches by topic. bytes is their total size.
	inFlight map[string]int
	bytes    int
	// forwarded counts, by fingerprint, the batches that were sent to the source but not mirrored back yet. Losing an
	// entry is safe: the batch then looks like a direct write to the source, which only makes a promotion wait longer.
	forwarded map[fingerprint]int
}

type leaseKey struct {
	client  any
	address string
}

// lease binds a client to a connection until the client's requests are complete.
type lease struct {
	conn     *forwardConn
	requests int
}

// forwardConn is a connection to a source broker, with its request queue. The forwarder's mutex guards its fields.
type forwardConn struct {
	address string
	queued  chan struct{}
	// conn is nil until the connection is established.
	conn   brokerConn
	unsent []*forwardRequest
	// requests counts the unsent requests and those that await a response.
	requests int
	// broken is set once the connection accepts no more requests.
	broken bool
}

func (fc *forwardConn) usable() bool { return !fc.broken && (fc.conn == nil || !fc.conn.Expiring()) }

type forwardRequest struct {
	key     leaseKey
	batches []forwardedBatch
	bytes   int
	// deadline is the time after which the client stops waiting for a response and may resend the batches.
	deadline time.Time
	produce  *kmsg.ProduceRequest
}

// fingerprint identifies a batch by the fields that a broker does not modify.
type fingerprint struct {
	tp                        partition
	producerID, baseTimestamp int64
	baseSequence, records     int32
}

func fingerprintOf(tp partition, h batch.Header) fingerprint {
	return fingerprint{tp, h.ProducerID, h.BaseTimestamp, h.BaseSequence, h.NumRecords}
}

func newForwarder(l *link) *forwarder {
	return &forwarder{link: l, released: wake.NewBroadcaster(), conns: map[string][]*forwardConn{},
		leases: map[leaseKey]*lease{}, inFlight: map[string]int{}, forwarded: map[fingerprint]int{}}
}

// send queues one request. It blocks only while the limits on in-flight requests and bytes leave no room for it.
func (f *forwarder) send(ctx context.Context, client any, address string, batches []forwardedBatch) {
	r := &forwardRequest{key: leaseKey{client, address}, batches: batches, deadline: time.Now().Add(forwardTimeout)}
	if deadline, ok := ctx.Deadline(); ok {
		r.deadline = deadline
	}
	for _, b := range batches {
		r.bytes += len(b.records)
	}
	for {
		released := f.released.Wait()
		queued, err := f.enqueue(r)
		if err == nil && !queued && !wake.SleepOr(ctx, forwardTimeout, released) {
			err = kerr.RequestTimedOut
		}
		if err != nil {
			r.fail(err)
		}
		if queued || err != nil {
			return
		}
	}
}

func (r *forwardRequest) fail(err error) {
	for _, b := range r.batches {
		b.done(storage.AppendInfo{}, err)
	}
}

// enqueue queues a request. It returns false if the request has to wait for another one to complete.
func (f *forwarder) enqueue(r *forwardRequest) (queued bool, err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	// Read the metadata while holding the mutex, so that forwarder.idle sees every batch that passes the check of the
	// topic's state below.
	img := f.link.Node.Image()
	for _, b := range r.batches {
		if state, _ := img.MirrorState(b.tp.Topic); state != metadata.Following || f.closed {
			return false, replica.ErrNotLeader
		}
	}

	// A request that exceeds the limit by itself is accepted when no other is in flight.
	if f.bytes > 0 && f.bytes+r.bytes > maxForwardedBytes {
		return false, nil
	}
	held := f.leases[r.key]
	if held != nil && !held.conn.usable() {
		return false, nil
	}
	if held == nil {
		if held = f.newLease(r.key.address); held == nil {
			return false, replica.ErrNotLeader
		}
		f.leases[r.key] = held
	}

	if len(f.forwarded) >= maxFingerprints {
		clear(f.forwarded)
	}
	for _, b := range r.batches {
		f.inFlight[b.tp.Topic]++
		f.forwarded[fingerprintOf(b.tp, b.header)]++
	}
	f.bytes += r.bytes
	held.requests++
	held.conn.requests++
	held.conn.unsent = append(held.conn.unsent, r)
	wake.Signal(held.conn.queued)
	return true, nil
}

// newLease picks an idle connection, or else opens a new one, or else picks the least busy one. It returns nil if the
// link has stopped.
func (f *forwarder) newLease(address string) *lease {
	var best *forwardConn
	for _, fc := range f.conns[address] {
		if fc.usable() && (best == nil || fc.requests < best.requests) {
			best = fc
		}
	}
	belowLimit := len(f.conns[address]) < maxForwardConns
	if best == nil || (best.requests > 0 && belowLimit) {
		best = &forwardConn{address: address, queued: make(chan struct{}, 1)}
		if !f.link.spawn(func(ctx context.Context) { f.runConn(ctx, best) }) {
			return nil
		}
		f.conns[address] = append(f.conns[address], best)
	}
	return &lease{conn: best}
}

// release frees the capacity that a completed request has used.
func (f *forwarder) release(r *forwardRequest) {
	f.mu.Lock()
	for _, b := range r.batches {
		f.inFlight[b.tp.Topic]--
	}
	f.bytes -= r.bytes
	held := f.leases[r.key]
	held.requests--
	held.conn.requests--
	if held.requests == 0 {
		delete(f.leases, r.key)
	}
	f.mu.Unlock()
	f.released.Broadcast()
}

// runConn connects, and writes requests until the connection fails or is idle.
func (f *forwarder) runConn(ctx context.Context, fc *forwardConn) {
	defer f.retire(fc)
	conn, err := f.link.source.dial(ctx, fc.address)
	if err != nil {
		return
	}
	conn.LimitVersion(kmsg.Produce, produceByName)
	f.mu.Lock()
	fc.conn = conn
	f.mu.Unlock()
	ctx, cancel := context.WithCancel(ctx)
	context.AfterFunc(ctx, conn.Close)
	sent := make(chan *forwardRequest, maxPipelined)
	var reading sync.WaitGroup
	reading.Go(func() { f.readResponses(fc, conn, sent, cancel) })
	defer reading.Wait()
	defer close(sent)
	defer cancel()
	for ctx.Err() == nil {
		r, idle := f.next(ctx, fc)
		switch {
		case idle:
			return
		case r == nil:
		case time.Now().After(r.deadline):
			r.fail(kerr.RequestTimedOut)
			f.release(r)
		default:
			r.produce = produceRequest(r.batches)
			timeout := time.AfterFunc(forwardTimeout, cancel)
			if conn.Send(r.produce) != nil {
				cancel()
				conn.Close() // close it now, so that reading this response fails
			}
			timeout.Stop()
			sent <- r
		}
	}
}

// next returns the connection's next request. If there is none, it waits and returns nil. It marks a connection that
// has been idle for too long as broken.
func (f *forwarder) next(ctx context.Context, fc *forwardConn) (r *forwardRequest, idle bool) {
	f.mu.Lock()
	if len(fc.unsent) > 0 {
		r, fc.unsent[0], fc.unsent = fc.unsent[0], nil, fc.unsent[1:]
	}
	f.mu.Unlock()
	if r != nil {
		return r, false
	}
	since := time.Now()
	wake.SleepOr(ctx, forwardConnIdleTimeout, fc.queued)
	f.mu.Lock()
	defer f.mu.Unlock()
	idle = fc.requests == 0 && time.Since(since) >= forwardConnIdleTimeout
	fc.broken = fc.broken || idle
	return nil, idle
}

// retire removes a connection from the forwarder, and fails the requests that have not been sent on it.
func (f *forwarder) retire(fc *forwardConn) {
	f.mu.Lock()
	unsent := fc.unsent
	fc.broken, fc.unsent = true, nil
	f.conns[fc.address] = slices.DeleteFunc(f.conns[fc.address], func(other *forwardConn) bool { return other == fc })
	f.mu.Unlock()
	for _, r := range unsent {
		r.fail(replica.ErrNotLeader)
		f.release(r)
	}
}

// produceRequest builds a request with acks=all, regardless of the client's acks. A promotion waits only for the
// records below the source's high watermark, so every acknowledged batch must be below it.
func produceRequest(batches []forwardedBatch) *kmsg.ProduceRequest {
	r := kmsg.NewPtrProduceRequest()
	r.Acks, r.TimeoutMillis = -1, int32((forwardTimeout - closeTimeout).Milliseconds())
	for _, b := range batches {
		if n := len(r.Topics); n == 0 || r.Topics[n-1].Topic != b.tp.Topic {
			r.Topics = append(r.Topics, kmsg.ProduceRequestTopic{Topic: b.tp.Topic})
		}
		t := &r.Topics[len(r.Topics)-1]
		t.Partitions = append(t.Partitions, kmsg.ProduceRequestTopicPartition{Partition: b.tp.Partition, Records: b.records})
	}
	return r
}

func (f *forwarder) readResponses(fc *forwardConn, conn brokerConn, sent <-chan *forwardRequest, abort func()) {
	var err error
	for r := range sent {
		var resp kmsg.Response
		if err == nil {
			timeout := time.AfterFunc(forwardTimeout, abort)
			resp, err = conn.Receive(r.produce)
			timeout.Stop()
		}
		if err != nil {
			f.mu.Lock()
			fc.broken = true
			f.mu.Unlock()
			abort()
			r.fail(kerr.RequestTimedOut) // the batches may have been written
		} else {
			f.deliver(r, resp.(*kmsg.ProduceResponse))
		}
		f.release(r)
	}
}

// deliver reports the source's result for each batch to its producer.
func (f *forwarder) deliver(r *forwardRequest, resp *kmsg.ProduceResponse) {
	rows := make(map[partition]*kmsg.ProduceResponseTopicPartition, len(r.batches))
	for _, t := range resp.Topics {
		for i, p := range t.Partitions {
			rows[partition{Topic: t.Topic, Partition: p.Partition}] = &t.Partitions[i]
		}
	}
	for _, b := range r.batches {
		b.done(f.resultOf(b, rows[b.tp]))
	}
}

func (f *forwarder) resultOf(b forwardedBatch, row *kmsg.ProduceResponseTopicPartition) (storage.AppendInfo, error) {
	if row == nil {
		return storage.AppendInfo{}, kerr.RequestTimedOut
	}
	if row.ErrorCode != 0 {
		message := "The source of link " + f.link.Name + " rejected the batch."
		if row.ErrorMessage != nil {
			message += " " + *row.ErrorMessage
		}
		return storage.AppendInfo{}, &metadata.APIError{Kafka: metadata.KafkaError(row.ErrorCode), Message: message}
	}

	// A promotion does not wait for this broker if the promotion is forced or the broker is fenced. In those cases the
	// batch may never be mirrored, so the producer has to resend it.
	img := f.link.Node.Image()
	self := img.Broker(f.link.Node.NodeID())
	if _, err := b.local.MirrorPosition(); err != nil {
		fenced := self == nil || self.Fenced
		if fenced || b.isLedBy(img, self.ID) {
			return storage.AppendInfo{}, replica.ErrNotLeader
		}
	}
	if !isMirrored(img, b.tp.Topic) {
		return storage.AppendInfo{}, replica.ErrNotLeader
	}

	return storage.AppendInfo{FirstOffset: row.BaseOffset, LastOffset: row.BaseOffset + int64(b.header.LastOffsetDelta),
		LogAppendTimeMillis: row.LogAppendTime, LogStartOffset: row.LogStartOffset}, nil
}

// isLedBy reports whether a broker is the partition's leader according to the metadata. This can be true even if the
// broker can't serve the partition because its leadership lease has expired.
func (b forwardedBatch) isLedBy(img *metadata.Image, broker int32) bool {
	p := img.Partition(b.tp.Topic, b.tp.Partition)
	return p != nil && p.Leader == broker
}

// idle reports whether no batch for the topics is in flight.
func (f *forwarder) idle(topics []string) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return !slices.ContainsFunc(topics, func(topic string) bool { return f.inFlight[topic] > 0 })
}

// wasForwarded reports whether a mirrored batch is one that this broker has forwarded.
func (f *forwarder) wasForwarded(tp partition, h batch.Header) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	key := fingerprintOf(tp, h)
	count := f.forwarded[key]
	if count > 1 {
		f.forwarded[key]--
	} else {
		delete(f.forwarded, key)
	}
	return count > 0
}

// close rejects new requests and waits for in-flight requests to complete, so that their producers need not send them
// again.
func (f *forwarder) close(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, closeTimeout)
	defer cancel()
	for {
		released := f.released.Wait()
		f.mu.Lock()
		f.closed = true
		busy := len(f.leases) > 0
		f.mu.Unlock()
		if !busy || !wake.SleepOr(ctx, closeTimeout, released) {
			return
		}
	}
}
