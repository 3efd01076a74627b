package groupcoord

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/groupcoord/consumer"
	"github.com/kbroker/kbroker/internal/coord"
	"github.com/kbroker/kbroker/internal/coord/coordtest"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Members, topics and the coordinator change at random, and responses are dropped. No partition ever has two owners,
// and once the changes stop, each has one.
func TestConsumerGroup_NGRP_10_NGRP_31_a_partition_never_has_two_owners(t *testing.T) {
	seeds := uint64(100)
	if testing.Short() {
		seeds = 30
	}
	for seed := range seeds {
		m := &consumerModel{driver: newDriver(t), rand: rand.New(rand.NewPCG(seed, 0)), seed: seed}
		for _, topic := range modelTopics {
			m.topics.Set(topic, int32(1+m.rand.IntN(4)))
		}
		for range 150 {
			m.step()
		}
		m.converge()
	}
}

var modelTopics = []string{"a", "b", "c"}

// consumerModel is a group as its clients see it. They behave like Java's consumer: after a lost response, the next
// heartbeat is a full one.
type consumerModel struct {
	*driver
	rand    *rand.Rand
	seed    uint64
	clients []*modelClient
	made    int
	history []string
}

type modelClient struct {
	id       string
	instance *string
	regex    bool
	epoch    int32
	owns     map[modelPartition]bool
	// tells is set if the next heartbeat reports the owned partitions, and full if it has all fields because a response
	// was lost.
	tells, full bool
}

type modelPartition struct {
	topic     [16]byte
	partition int32
}

func (m *consumerModel) note(format string, args ...any) {
	m.history = append(m.history, fmt.Sprintf(format, args...))
}

func (m *consumerModel) fail(format string, args ...any) {
	m.t.Helper()
	for _, h := range m.history[max(0, len(m.history)-200):] {
		m.t.Log(h)
	}
	m.t.Fatalf("seed %d: %s", m.seed, fmt.Sprintf(format, args...))
}

func (m *consumerModel) step() {
	switch n := m.rand.IntN(100); {
	case n < 8 && len(m.clients) < 6:
		m.made++
		c := &modelClient{id: fmt.Sprintf("m%d", m.made), regex: m.rand.IntN(3) == 0, owns: map[modelPartition]bool{}}
		if m.rand.IntN(3) == 0 {
			c.instance = new(fmt.Sprintf("i%d", m.made))
		}
		m.clients = append(m.clients, c)
		m.beat(c, false)
	case n < 12 && len(m.clients) > 0:
		m.leave(m.rand.IntN(len(m.clients)))
	case n < 16:
		topic := modelTopics[m.rand.IntN(len(modelTopics))]
		_, partitions, _ := m.topics.TopicByName(topic)
		if partitions += int32(m.rand.IntN(3)); m.rand.IntN(4) == 0 {
			partitions = 0
		}
		m.note("topic %s has %d partitions", topic, partitions)
		m.topics.Set(topic, partitions)
	case n < 19:
		m.note("another coordinator")
		m.Restart()
	case n < 30:
		m.Tick(int64(m.rand.IntN(1500)))
	case len(m.clients) > 0:
		if m.rand.IntN(20) == 0 {
			m.FailNext(replica.ErrNotEnoughReplicas)
		}
		m.beat(m.clients[m.rand.IntN(len(m.clients))], m.rand.IntN(10) == 0)
		m.FailNext(nil)
	}

	owners := map[modelPartition]string{}
	for _, c := range m.clients {
		for p := range c.owns {
			if other := owners[p]; other != "" {
				m.fail("owners of %x-%d: got %s and %s, want at most one", p.topic, p.partition, other, c.id)
			}
			owners[p] = c.id
		}
	}
}

// leave removes a client. A static member may rejoin with a new member ID and gets its assignment back.
func (m *consumerModel) leave(i int) {
	c := m.clients[i]
	r := kmsg.NewPtrConsumerGroupHeartbeatRequest()
	r.Version, r.Group, r.MemberID, r.InstanceID, r.MemberEpoch = 1, "g", c.id, c.instance, -1
	returns := c.instance != nil && m.rand.IntN(2) == 0
	if returns {
		r.MemberEpoch = -2
	}
	m.note("%s leaves: %d", c.id, r.MemberEpoch)
	code := int16(0)
	m.send(r, func(resp *kmsg.ConsumerGroupHeartbeatResponse) { code = resp.ErrorCode })
	clear(c.owns)
	if !returns || code != 0 {
		m.clients = slices.Delete(m.clients, i, i+1)
		return
	}
	m.made++
	c.id, c.epoch = fmt.Sprintf("m%d", m.made), 0
}

// beat sends a client's heartbeat. If the response is lost, the client's state is unchanged.
func (m *consumerModel) beat(c *modelClient, lost bool) {
	r := kmsg.NewPtrConsumerGroupHeartbeatRequest()
	r.Version, r.Group, r.MemberID, r.InstanceID, r.MemberEpoch = 1, "g", c.id, c.instance, c.epoch
	if c.epoch == 0 || c.full {
		r.RebalanceTimeoutMillis = 3_600_000
		if c.regex {
			r.SubscribedTopicRegex = new("a|b")
		} else {
			r.SubscribedTopicNames = modelTopics
		}
	}
	if c.epoch == 0 || c.full || c.tells {
		r.Topics = []kmsg.ConsumerGroupHeartbeatRequestTopic{}
		for p := range c.owns {
			r.Topics = append(r.Topics, kmsg.ConsumerGroupHeartbeatRequestTopic{TopicID: p.topic,
				Partitions: []int32{p.partition}})
		}
	}
	m.send(r, func(resp *kmsg.ConsumerGroupHeartbeatResponse) {
		m.note("%s epoch %d tells %v: %s epoch %d %+v lost %v", c.id, c.epoch, r.Topics != nil,
			coordtest.CodeName(resp.ErrorCode),
			resp.MemberEpoch, resp.Assignment, lost)
		switch resp.ErrorCode {
		case 0:
		case kerr.FencedMemberEpoch.Code, kerr.UnknownMemberID.Code, kerr.GroupIDNotFound.Code:
			c.epoch = 0
			clear(c.owns)
			return
		case kerr.UnreleasedInstanceID.Code: // its first response was lost; the client gives up
			c.instance, c.id = nil, c.id+"x"
			return
		default:
			c.full = true
			return
		}
		if lost {
			c.full = true
			return
		}
		c.epoch, c.tells, c.full = resp.MemberEpoch, false, false
		if resp.Assignment == nil {
			return
		}
		clear(c.owns)
		c.tells = true
		for _, tp := range resp.Assignment.Topics {
			for _, p := range tp.Partitions {
				c.owns[modelPartition{tp.TopicID, p}] = true
			}
		}
	})
}

func (m *consumerModel) send(r *kmsg.ConsumerGroupHeartbeatRequest, done func(*kmsg.ConsumerGroupHeartbeatResponse)) {
	var matched map[string]*consumer.Matches
	for {
		var unmatched []string
		m.Do(func(s *Shard, out *coord.Output) {
			unmatched = s.consumerHeartbeat(out, Caller{ClientID: "c", ClientHost: "/127.0.0.1"}, r, matched, done)
		})
		if len(unmatched) == 0 {
			return
		}
		matched, _ = consumer.Match(unmatched, nil, m.topics, nil, m.Now)
	}
}

// converge lets all members send heartbeats until nothing changes, and checks that each partition has an owner.
func (m *consumerModel) converge() {
	m.note("quiet")
	for range 60 { // longer than the session timeout, which expires static members whose join response was lost
		m.Tick(1000)
		for _, c := range m.clients {
			m.beat(c, false)
		}
	}

	want, names := map[modelPartition]bool{}, false
	for _, c := range m.clients {
		names = names || !c.regex
	}
	for _, topic := range modelTopics {
		if id, n, ok := m.topics.TopicByName(topic); ok && (names || topic != "c") && len(m.clients) > 0 {
			for p := range n {
				want[modelPartition{id, p}] = true
			}
		}
	}
	got := map[modelPartition]bool{}
	for _, c := range m.clients {
		maps.Copy(got, c.owns)
	}
	if !maps.Equal(got, want) {
		m.describeConsumer("g")
		m.fail("owned partitions once the changes have stopped: got %v, want %v; the group:\n%v", got, want, m.Take())
	}
}
