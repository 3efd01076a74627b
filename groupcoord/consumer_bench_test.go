package groupcoord

import (
	"fmt"
	"log/slog"
	"testing"
	"time"

	"github.com/kbroker/kbroker/groupcoord/modern/moderntest"
	"github.com/kbroker/kbroker/internal/config"
	"github.com/kbroker/kbroker/internal/coord"
	"github.com/kbroker/kbroker/internal/coord/coordtest"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// BenchmarkConsumerGroup lets 1,000 members join a group that reads 10,000 partitions, then one of them leave, each
// time until all members have reconciled their assignments. longest-ms is the longest time for which one heartbeat
// blocks the shard's other groups, in the run that other processes disturbed least.
func BenchmarkConsumerGroup(b *testing.B) {
	for _, topics := range []int{1, 100} {
		b.Run(fmt.Sprintf("topics=%d", topics), func(b *testing.B) {
			longest := time.Hour
			for b.Loop() {
				g := newBenchGroup(1000, topics, 10_000/topics)
				g.settle(b)
				g.beat(g.members[0], -1)
				g.members = g.members[1:]
				g.settle(b)
				longest = min(longest, g.longest)
			}
			b.ReportMetric(float64(longest.Microseconds())/1000, "longest-ms")
		})
	}
}

// benchGroup holds the clients of a group and its shard.
type benchGroup struct {
	coordtest.Driver[*Shard]
	topics  []string
	members []*benchMember
	longest time.Duration
}

type benchMember struct {
	id    string
	epoch int32
	has   []kmsg.ConsumerGroupHeartbeatRequestTopic
	// tells is set if the member's partitions have changed and it must report them.
	tells bool
}

func newBenchGroup(members, topics, partitions int) *benchGroup {
	g := &benchGroup{}
	table := &moderntest.Topics{}
	for i := range topics {
		g.topics = append(g.topics, fmt.Sprintf("topic-%d", i))
		table.Set(g.topics[i], int32(partitions))
	}
	s := newShard(DefaultConfig(), slog.New(slog.DiscardHandler), newUUID, anyTopic)
	s.host.Topics, s.host.Settings = table, func(string) config.Layers { return config.Layers{} }
	g.Machine, g.Now = s, 1_000_000
	for range members {
		g.members = append(g.members, &benchMember{id: newUUID()})
	}
	return g
}

func (g *benchGroup) beat(m *benchMember, epoch int32) {
	r := kmsg.NewPtrConsumerGroupHeartbeatRequest()
	r.Version, r.Group, r.MemberID, r.MemberEpoch = 1, "g", m.id, epoch
	if epoch == 0 {
		r.RebalanceTimeoutMillis, r.SubscribedTopicNames = 60000, g.topics
		r.Topics = []kmsg.ConsumerGroupHeartbeatRequestTopic{}
	}
	if m.tells {
		r.Topics, m.tells = append([]kmsg.ConsumerGroupHeartbeatRequestTopic{}, m.has...), false
	}
	began := time.Now()
	g.Do(func(s *Shard, out *coord.Output) {
		s.consumerHeartbeat(out, Caller{ClientID: "c", ClientHost: "/127.0.0.1"}, r, nil,
			func(resp *kmsg.ConsumerGroupHeartbeatResponse) {
				if resp.ErrorCode != 0 {
					panic(coordtest.CodeName(resp.ErrorCode))
				}
				if m.epoch = resp.MemberEpoch; resp.Assignment == nil {
					return
				}
				m.has, m.tells = nil, true
				for _, t := range resp.Assignment.Topics {
					m.has = append(m.has, kmsg.ConsumerGroupHeartbeatRequestTopic{TopicID: t.TopicID, Partitions: t.Partitions})
				}
			})
	})
	g.longest = max(g.longest, time.Since(began))
}

// settle has all members send heartbeats, every 5 seconds and when they have a change to report, until the group is
// stable.
func (g *benchGroup) settle(b *testing.B) {
	for range 100 {
		for _, m := range g.members {
			g.Now += 5000 / int64(len(g.members))
			g.beat(m, m.epoch)
			if m.tells {
				g.beat(m, m.epoch)
			}
		}
		if g.Machine.modern["g"].State() == "Stable" {
			return
		}
	}
	b.Fatalf("state after 100 rounds of heartbeats: got %s, want Stable", g.Machine.modern["g"].State())
}
