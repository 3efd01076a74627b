package clients

import (
	"fmt"
	"slices"

	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/internal/sim/history"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/batch"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// consumer reads partitions without a group, with long polls and a fetch session at each broker.
type consumer struct {
	*Client
	isolation replica.Isolation
	// rack is client.rack, or empty.
	rack     string
	cursors  []*cursor
	sessions map[int32]*fetchSession
}

// cursor is a consumer's position in a partition. It has read from start up to next.
type cursor struct {
	tp          storage.TopicPartition
	start, next int64
	// broker is the broker to fetch from, or 0 if it is unknown. If follower is set, that broker need not be the leader.
	broker   int32
	follower bool
}

// fetchSession is the client's view of its fetch session (KIP-227).
type fetchSession struct {
	id, epoch int32
	offsets   map[*cursor]int64
}

// Consumer reads all partitions for as long as the run lasts. followers is the probability of fetching from a follower.
func Consumer(t *Task, of []storage.TopicPartition, isolation replica.Isolation, followers float64) {
	c := &consumer{Client: newClient(t, t.w.Timeout), isolation: isolation}
	c.run(of, followers)
}

// RackConsumer is a Consumer with client.rack. It reads from the replicas to which the leaders send it (KIP-392).
func RackConsumer(t *Task, of []storage.TopicPartition, isolation replica.Isolation, rack string) {
	c := &consumer{Client: newClient(t, t.w.Timeout), isolation: isolation, rack: rack}
	c.run(of, 0)
}

func (c *consumer) run(of []storage.TopicPartition, followers float64) {
	w := c.w
	c.sessions = map[int32]*fetchSession{}
	for _, tp := range of {
		c.cursors = append(c.cursors, &cursor{tp: tp})
	}
	w.consumers = append(w.consumers, c)
	for !w.Over {
		var brokers []int32
		for _, k := range c.cursors {
			if k.broker == 0 || (!w.Healing && w.Chance(0.1)) {
				k.follower, k.broker = w.Chance(followers), 0
				if id, ok := w.Cluster.Find(c.Client, To{Partition: k.tp, Follower: k.follower}); ok {
					k.broker = id
				}
			}
			if k.broker != 0 && !slices.Contains(brokers, k.broker) {
				brokers = append(brokers, k.broker)
			}
		}
		for _, id := range brokers {
			c.fetch(id)
		}
		c.sleep(w.Between(10*millisecond, 200*millisecond))
	}
	for _, k := range c.cursors {
		c.note(k)
	}
}

// note records in the history what the consumer has read from a partition.
func (c *consumer) note(k *cursor) {
	c.w.History.Positions = append(c.w.History.Positions, history.Position{Consumer: c.Name, Partition: k.tp.String(),
		Committed: c.isolation == replica.ReadCommitted, From: k.start, Next: k.next})
}

// request builds the next fetch of a session. It lists only the partitions that changed.
func (c *consumer) request(broker int32, s *fetchSession) *kmsg.FetchRequest {
	req := newFetch(leaderFetch, c.isolation)
	req.SessionID, req.SessionEpoch, req.MaxWaitMillis = s.id, s.epoch, c.w.Rand.Int32N(400)
	if c.rack != "" {
		req.Version, req.Rack = anyReplicaFetch, c.rack
	}
	for _, k := range c.cursors {
		switch offset, has := s.offsets[k]; {
		case k.broker == broker && (!has || offset != k.next):
			c.addToFetch(req, k.tp, k.next)
			s.offsets[k] = k.next
		case k.broker != broker && has:
			req.ForgottenTopics = append(req.ForgottenTopics,
				kmsg.FetchRequestForgottenTopic{Topic: k.tp.Topic, Partitions: []int32{k.tp.Partition}})
			delete(s.offsets, k)
		}
		if k.broker == broker && k.follower {
			req.Version = anyReplicaFetch
		}
	}
	return req
}

// fetch fetches from a broker once.
func (c *consumer) fetch(broker int32) {
	s := c.sessions[broker]
	if s == nil {
		s = &fetchSession{offsets: map[*cursor]int64{}}
	}
	req := c.request(broker, s)
	resp, err := call[*kmsg.FetchResponse](c.Client, To{broker: broker}, req)
	if err != nil || resp.ErrorCode != 0 {
		delete(c.sessions, broker)
		for k := range s.offsets {
			k.broker = 0
		}
		return
	}
	s.id, s.epoch, c.sessions[broker] = resp.SessionID, s.epoch+1, s
	for _, t := range resp.Topics {
		for i, row := range t.Partitions {
			tp := storage.TopicPartition{Topic: t.Topic, Partition: row.Partition}
			k := c.cursors[slices.IndexFunc(c.cursors, func(k *cursor) bool { return k.tp == tp })]
			c.handle(k, req, &t.Partitions[i])
		}
	}
}

// handle acts on one partition of a fetch response.
func (c *consumer) handle(k *cursor, req *kmsg.FetchRequest, row *kmsg.FetchResponseTopicPartition) {
	switch {
	case row.ErrorCode != 0:
		c.w.Note("%s: %v at %d on node %d: %v", c.Name, k.tp, k.next, k.broker, kerr.ErrorForCode(row.ErrorCode))
		// On a follower, this may just be replication lag.
		if row.ErrorCode == kerr.OffsetOutOfRange.Code && !k.follower {
			c.reset(k, req.Version == leaderFetch)
		}
		k.broker = 0
	case row.PreferredReadReplica >= 0:
		c.w.Count.Redirects++
		k.broker, k.follower = row.PreferredReadReplica, true
	default:
		var reads []history.Read
		reads, k.next = c.values(k.tp, row, k.next, c.isolation)
		if k.tp.Topic != c.w.Recreated {
			c.w.History.Reads = append(c.w.History.Reads, reads...)
		}
	}
}

// reset moves the consumer to the log start offset after OFFSET_OUT_OF_RANGE. fromLeader is set if only a leader can
// have responded so.
func (c *consumer) reset(k *cursor, fromLeader bool) {
	switch start, ok := c.listOffset(k.tp, earliest); {
	case !ok:
	case k.tp.Topic == c.w.Recreated:
		k.start, k.next = start, start
	case start < k.next && fromLeader && !c.w.mayBeOutOfRange(k.tp, k.next):
		c.w.Broken("Durable", "%s is at offset %d of %v, which is out of range, and the log starts at %d", c.Name, k.next,
			k.tp, start)
	case start > k.next:
		c.note(k)
		k.start, k.next = start, start
	}
}

// mayBeOutOfRange reports whether a leader may have deleted a consumer's position, or an unclean election may have
// dropped the last record that it has read.
func (w *World) mayBeOutOfRange(tp storage.TopicPartition, position int64) bool {
	lastRead := history.Place{Partition: tp.String(), Offset: position - 1}
	return position < w.Expired[tp] || w.History.MayHavePassed(lastRead)
}

// Unread names a consumer that hasn't read a partition up to its high watermark, or returns "".
func (w *World) Unread(p *replica.Partition) string {
	_, highWatermark, _ := p.Offsets()
	for _, c := range w.consumers {
		for _, k := range c.cursors {
			if k.tp == p.Name() && k.next < highWatermark && !w.Over {
				return fmt.Sprintf("%s has read %v up to %d of %d, and asks node %d", c.Name, k.tp, k.next, highWatermark,
					k.broker)
			}
		}
	}
	return ""
}

// Final reads a whole partition.
func (w *World) Final(p *replica.Partition) history.Final {
	tp := p.Name()
	start, highWatermark, lastStable := p.Offsets()
	f := history.Final{Partition: tp.String(), LogStart: start, LastStable: lastStable, End: highWatermark}
	read := func(isolation replica.Isolation) (reads []history.Read) {
		for next := start; next < highWatermark; {
			r, err := p.Read(replica.ReadRequest{Offset: next, MaxBytes: 1 << 20, AtLeastOne: true, Isolation: isolation,
				CurrentLeaderEpoch: -1, LastFetchedEpoch: -1})
			if err != nil {
				w.Broken("Durable", "%v can't be read at %d in the end: %v", tp, next, err)
				return reads
			}
			aborted := r.Aborted
			after, err := filter(BytesOf(r.Records), aborted, next, func(at int64, rec batch.Record) {
				reads = append(reads, history.Read{
					Consumer: "the last reader", Partition: tp.String(), Committed: isolation == replica.ReadCommitted, Offset: at,
					Key: string(rec.Key), Value: string(rec.Value), At: w.Now,
				})
			})
			if err != nil || after == next {
				if isolation == replica.ReadUncommitted || next < lastStable {
					w.Broken("Durable", "%v can't be read at %d of %d in the end: %v", tp, next, highWatermark, err)
				}
				return reads
			}
			next = after
		}
		return reads
	}
	f.Uncommitted, f.Committed = read(replica.ReadUncommitted), read(replica.ReadCommitted)
	return f
}
