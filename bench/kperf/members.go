package main

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sync/errgroup"
)

// manyMembers joins many members to a KIP-848 consumer group over a few connections, and then removes one. It reports
// how long it took until all members had their assignment, and the heartbeat latency of another group on the same
// coordinator during that time.
func manyMembers(args []string) (any, error) {
	fs, brokers, pid := measurementFlags("members")
	n := fs.Int("members", 1000, "number of group members")
	partitions := fs.Int("partitions", 10_000, "number of partitions")
	conns := fs.Int("conns", 20, "connections that the members share")
	fs.Parse(args)
	if *n < 2 || *conns < 1 {
		return nil, errors.New("-members must be at least 2, and -conns at least 1")
	}

	seeds := strings.Split(*brokers, ",")
	name := fmt.Sprintf("kperf-members-%d", time.Now().UnixNano())
	t, err := ensureTopic(seeds, name, *partitions, 1)
	if err != nil {
		return nil, err
	}
	g := &manyGroup{name: name, topic: t, partitions: *partitions}
	for i := range *n {
		g.members = append(g.members, &groupMember{id: fmt.Sprintf("%s-%d", name, i)})
	}
	stop := make(chan struct{})
	other, err := newOtherGroup(seeds[0], t)
	if err != nil {
		return nil, err
	}
	var beats []time.Duration
	var beating errgroup.Group
	beating.Go(func() (err error) {
		beats, err = other.beat(stop)
		return err
	})

	before, startedAt := pid.usage(), time.Now()
	if err := g.settle(seeds[0], *conns); err != nil {
		return nil, err
	}
	formed := time.Since(startedAt)
	c, err := dial(seeds[0])
	if err != nil {
		return nil, err
	}
	defer c.Close()
	g.members[0].epoch = -1
	if _, err := g.members[0].heartbeat(c, g); err != nil {
		return nil, err
	}
	g.owned.Add(int64(-len(g.members[0].owned)))
	g.members = g.members[1:]
	startedAt = time.Now()
	if err := g.settle(seeds[0], *conns); err != nil {
		return nil, err
	}
	recovered, after := time.Since(startedAt), pid.usage()
	close(stop)
	if err := beating.Wait(); err != nil {
		return nil, fmt.Errorf("the other group: %w", err)
	}
	result := map[string]any{"cmd": "members", "members": *n, "partitions": *partitions, "form_s": formed.Seconds(),
		"mend_s": recovered.Seconds(), "cpu_s": after.cpuSeconds - before.cpuSeconds, "rss_mb": after.rssMB}
	quantiles(result, "other_group", beats)
	return result, nil
}

type manyGroup struct {
	name       string
	topic      topic
	partitions int
	members    []*groupMember
	// owned is the total number of partitions that the members own.
	owned atomic.Int64
}

// groupMember is the client-side state of a member.
type groupMember struct {
	id          string
	epoch       int32
	owned       []int32
	next        time.Time // time of the next heartbeat
	reportOwned bool      // the next heartbeat reports the owned partitions
}

// settle sends the members' heartbeats until all partitions have an owner and no member has more than its share.
func (g *manyGroup) settle(addr string, conns int) error {
	var all sync.WaitGroup
	var failed atomic.Pointer[error]
	share := (g.partitions + len(g.members) - 1) / len(g.members)
	var settled atomic.Int64
	limit := time.Now().Add(3 * time.Minute)
	conns = min(conns, len(g.members))
	for i := range conns {
		all.Go(func() {
			err := func() error {
				c, err := dial(addr)
				if err != nil {
					return err
				}
				defer c.Close()
				var mine []*groupMember
				for j := i; j < len(g.members); j += conns {
					mine = append(mine, g.members[j])
				}
				good := 0
				done := func() bool {
					return settled.Load() == int64(len(g.members)) && g.owned.Load() == int64(g.partitions)
				}
				for failed.Load() == nil && !done() {
					if time.Now().After(limit) {
						return fmt.Errorf("the group did not stabilize: %d of %d partitions have an owner", g.owned.Load(), g.partitions)
					}
					first := slices.MinFunc(mine, func(a, b *groupMember) int { return a.next.Compare(b.next) })
					time.Sleep(min(time.Until(first.next), 50*time.Millisecond))
					if time.Now().Before(first.next) {
						continue
					}
					if _, err := first.heartbeat(c, g); err != nil {
						return err
					}
					now := 0
					for _, m := range mine {
						if len(m.owned) > 0 && len(m.owned) <= share {
							now++
						}
					}
					settled.Add(int64(now - good))
					good = now
				}
				return nil
			}()
			if err != nil {
				failed.Store(&err)
			}
		})
	}
	all.Wait()
	if err := failed.Load(); err != nil {
		return *err
	}
	return nil
}

func (m *groupMember) heartbeat(c *conn, g *manyGroup) (time.Duration, error) {
	r := kmsg.NewPtrConsumerGroupHeartbeatRequest()
	r.SetVersion(1)
	r.Group, r.MemberID, r.MemberEpoch = g.name, m.id, m.epoch
	if m.epoch == 0 {
		r.RebalanceTimeoutMillis, r.SubscribedTopicNames = 60000, []string{g.topic.name}
		r.Topics = []kmsg.ConsumerGroupHeartbeatRequestTopic{}
	} else if m.reportOwned {
		r.Topics = []kmsg.ConsumerGroupHeartbeatRequestTopic{}
		if len(m.owned) > 0 {
			r.Topics = append(r.Topics, kmsg.ConsumerGroupHeartbeatRequestTopic{TopicID: g.topic.id, Partitions: m.owned})
		}
		m.reportOwned = false
	}
	startedAt, resp := time.Now(), kmsg.NewPtrConsumerGroupHeartbeatResponse()
	if err := roundTrip(c, r, resp); err != nil {
		return 0, err
	}
	took := time.Since(startedAt)
	if err := kerr.ErrorForCode(resp.ErrorCode); err != nil {
		return 0, err
	}
	m.epoch, m.next = resp.MemberEpoch, time.Now().Add(time.Duration(resp.HeartbeatIntervalMillis)*time.Millisecond)
	if resp.Assignment != nil {
		g.owned.Add(int64(-len(m.owned)))
		m.owned, m.reportOwned, m.next = nil, true, time.Now() // clients acknowledge immediately
		for _, t := range resp.Assignment.Topics {
			m.owned = append(m.owned, t.Partitions...)
		}
		g.owned.Add(int64(len(m.owned)))
	}
	return took, nil
}

// otherGroup is a single-member group in the same __consumer_offsets partition as the group under test.
type otherGroup struct {
	c *conn
	g *manyGroup
	m *groupMember
}

func newOtherGroup(addr string, t topic) (*otherGroup, error) {
	c, err := dial(addr)
	if err != nil {
		return nil, err
	}
	const offsetsPartitions = 50 // offsets.topic.num.partitions
	place := func(group string) int32 {
		h := int32(0)
		for _, b := range []byte(group) {
			h = 31*h + int32(b)
		}
		return (h & 0x7fffffff) % offsetsPartitions
	}
	name := t.name
	for i := 0; name == t.name || place(name) != place(t.name); i++ {
		name = fmt.Sprintf("%s-other-%d", t.name, i)
	}
	o := &otherGroup{c, &manyGroup{name: name, topic: t}, &groupMember{id: name}}
	find := kmsg.NewPtrFindCoordinatorRequest()
	find.SetVersion(6)
	find.CoordinatorKeys = []string{name}
	for range 300 { // the first request creates __consumer_offsets
		if err = roundTrip(c, find, kmsg.NewPtrFindCoordinatorResponse()); err != nil {
			return nil, err
		}
		if _, err = o.m.heartbeat(c, o.g); err == nil {
			return o, nil
		}
		time.Sleep(100 * time.Millisecond)
	}
	return nil, err
}

// beat sends 100 heartbeats per second, and returns their latencies.
func (o *otherGroup) beat(stop chan struct{}) (took []time.Duration, err error) {
	defer o.c.Close()
	for {
		select {
		case <-stop:
			return took, nil
		case <-time.After(10 * time.Millisecond):
		}
		d, err := o.m.heartbeat(o.c, o.g)
		if err != nil {
			return nil, err
		}
		took = append(took, d)
	}
}
