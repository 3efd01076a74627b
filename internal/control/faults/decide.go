package faults

import (
	"context"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/internal/control/message"
)

// Topics looks up the topics of a cluster.
type Topics interface {
	// TopicName returns the name of a topic by its ID, or "".
	TopicName(id [16]byte) string
	HasTopic(name string) bool
}

// request is the view of a request that rules are matched against.
type request struct {
	api, version int16
	clientID     string
	broker       int32
	fromBroker   bool         // sent by another broker
	body         kmsg.Request // nil for an ApiVersions request of an unknown version
	topics       Topics
	rows         []message.Row
	// all is set if the request covers all topics without naming them.
	all bool
	hit func() Hit
}

// respondsWithAll lists the APIs whose responses can include resources that the request doesn't name.
var respondsWithAll = map[int16]bool{int16(kmsg.Metadata): true, int16(kmsg.OffsetFetch): true,
	int16(kmsg.DescribeTopicPartitions): true, int16(kmsg.DescribeLogDirs): true}

// coversAllTopics reports whether a request covers all topics.
func coversAllTopics(req kmsg.Request) bool {
	switch req := req.(type) {
	case *kmsg.MetadataRequest:
		if req.Version == 0 { // this version has no null array
			return len(req.Topics) == 0
		}
		return req.Topics == nil
	case *kmsg.OffsetFetchRequest:
		if req.Version < 8 && req.Topics == nil {
			return true
		}
		return slices.ContainsFunc(req.Groups, func(g kmsg.OffsetFetchRequestGroup) bool { return g.Topics == nil })
	case *kmsg.DescribeTopicPartitionsRequest:
		return len(req.Topics) == 0
	case *kmsg.DescribeLogDirsRequest:
		return req.Topics == nil
	}
	return false
}

// mayHit reports whether any fault can still hit requests of an API. If fromBroker is set, it considers requests from
// other brokers; otherwise it considers requests from clients.
func (l *List) mayHit(api int16, fromBroker bool) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.ContainsFunc(l.faults, func(f *fault) bool {
		return f.left != 0 && (f.api < 0 || f.api == api) && (f.From == Brokers) == fromBroker
	})
}

// action is what a fault does to one request.
type action struct {
	*checkedRule
	// delay includes the jitter.
	delay     time.Duration
	bandwidth *sharedBandwidth // nil if the bandwidth is unlimited
	// ctx is canceled when the fault is removed.
	ctx context.Context
}

// decide returns the action for a request, or nil if no rule applies. It also counts the hits.
func (l *List) decide(q *request) *action {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, f := range l.faults {
		if f.left == 0 || !f.matches(q) {
			continue
		}
		c := f.narrowed(q)
		if c.only != nil && len(c.only) == 0 { // no record matches
			continue
		}
		if c.code != 0 && c.placement(q) == nowhere { // the response has no place for the error
			continue
		}
		if f.skipped < f.Skip {
			f.skipped++
			continue
		}
		if f.Probability > 0 && f.random.Float64() >= float64(f.Probability) {
			continue
		}

		f.hits++
		if f.left > 0 {
			f.left--
		}
		if len(f.last) == maxHits {
			f.last = slices.Delete(f.last, 0, 1)
		}
		f.last = append(f.last, q.hit())
		l.wakeWatchers()

		if !f.Observe {
			a := &action{checkedRule: c, delay: f.Delay, bandwidth: f.bandwidth, ctx: f.ctx}
			if f.Jitter > 0 {
				a.delay += time.Duration(f.random.Int64N(int64(f.Jitter) + 1))
			}
			return a
		}
	}
	return nil
}

// matches reports whether the rule selects a request.
func (c *checkedRule) matches(q *request) bool {
	switch {
	case c.api >= 0 && c.api != q.api,
		c.Version != nil && *c.Version != q.version,
		c.ClientID != "" && c.ClientID != q.clientID,
		c.Broker != nil && *c.Broker != q.broker,
		(c.From == Brokers) != q.fromBroker:
		return false
	}
	if c.Topic == "" && c.Group == "" && c.TransactionalID == "" {
		return true
	}
	return slices.ContainsFunc(q.rows, func(r message.Row) bool {
		if r.Topic == "" && q.all && q.topics.HasTopic(c.Topic) {
			r.Topic = c.Topic
		}
		if r.Partition < 0 && respondsWithAll[q.api] && c.Partition != nil {
			r.Partition = *c.Partition
		}
		return c.matchesRow(r)
	})
}

// matchesRow reports whether the rule selects a row, which is the part of a request that concerns one topic, partition
// or group. The row's topic name must already be resolved.
func (c *checkedRule) matchesRow(r message.Row) bool {
	return (c.Topic == "" || c.Topic == r.Topic) && (c.Partition == nil || *c.Partition == r.Partition) &&
		(c.Group == "" || c.Group == r.Group) && (c.TransactionalID == "" || c.TransactionalID == r.TransactionalID) &&
		(c.only == nil || c.only[partition{r.Topic, r.Partition}])
}

// withTopicName returns the row with its topic name resolved from the topic ID, if necessary.
func withTopicName(r message.Row, topics Topics) message.Row {
	if r.Topic == "" && r.TopicID != [16]byte{} {
		r.Topic = topics.TopicName(r.TopicID)
	}
	return r
}
