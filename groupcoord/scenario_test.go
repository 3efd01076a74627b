package groupcoord

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/groupcoord/modern"
	"github.com/kbroker/kbroker/groupcoord/modern/moderntest"
	"github.com/kbroker/kbroker/internal/config"
	"github.com/kbroker/kbroker/internal/coord"
	"github.com/kbroker/kbroker/internal/coord/coordtest"
	"github.com/kbroker/kbroker/internal/testutil/scenario"
	"github.com/kbroker/kbroker/storage"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// TestScenarios runs the scripts in testdata. Commands control time, commits and failures:
//
//	config KEY=N ...                                 settings, before anything else
//	join NAME GROUP [id=] [instance=] [protos=a:m,b:topics+t+u] [owns=TOPIC:PARTITION,...] [type=] [session=]
//	       [rebalance=] [v=]
//	sync NAME GROUP gen= id= [instance=] [assign=MEMBER:BYTES,MEMBER:has+TOPIC+0+1,...] [type=] [proto=] [v=]
//	beat GROUP id= gen= [instance=]
//	leave GROUP [v=] MEMBER|MEMBER/INSTANCE|/INSTANCE ...
//	commit NAME GROUP [id=] [gen=] [instance=] [v=] [retention=] [meta=] TOPIC:PARTITION=OFFSET ...
//	fetch NAME GROUP [id=] [epoch=] [stable] TOPIC:PARTITION ... | all
//	offset-delete NAME GROUP TOPIC:PARTITION ...
//	delete NAME GROUP ...       describe GROUP [v=]      list [states=a,b] [types=a,b]     delete-topics TOPIC ...
//	txn PRODUCER GROUP TOPIC:PARTITION=OFFSET       commit-txn PRODUCER       abort-txn PRODUCER
//	tick MILLIS       hold (holds commits back)     release       fail KIND (the next append)
//	timeout (fails the held commits)                restart (a new coordinator loads the log)
//	unload            log (shows what was written since the last log command)
//	rebalances (shows those that have ended since the last such command)
//
// Groups of KIP-848 (consumer_scenario_test.go):
//
//	topic NAME PARTITIONS (0 deletes it)            setting KEY=VALUE ... (of all groups, or the broker's)
//	member NAME GROUP id= epoch= [topics=a,b] [regex=] [owns=TOPIC:PARTITION,...] [instance=] [rebalance=] [assignor=]
//	       (a ConsumerGroupHeartbeat)               describe-consumer GROUP
func TestScenarios(t *testing.T) {
	scenario.Run(t, "testdata", func(t *testing.T) scenario.Driver {
		d := newDriver(t)
		return d.Player(d.run)
	})
}

// driver runs a shard deterministically.
type driver struct {
	coordtest.Driver[*Shard]
	t          *testing.T
	cfg        Config
	ids        int
	shown      int
	rebalances moderntest.Rebalances
	// topics and settings are what modern groups see.
	topics   *moderntest.Topics
	settings config.Layers
}

// topicID returns a topic's ID. Topics that were not created explicitly also exist, and share one ID.
func (d *driver) topicID(name string) [16]byte {
	if id, _, ok := d.topics.TopicByName(name); ok {
		return id
	}
	return [16]byte{255}
}

func newDriver(t *testing.T) *driver {
	d := &driver{t: t, cfg: DefaultConfig(), topics: &moderntest.Topics{}}
	d.Now = 1_000_000
	d.NewMachine = func() *Shard {
		s := newShard(d.cfg, slog.New(slog.DiscardHandler), func() string { d.ids++; return strconv.Itoa(d.ids) },
			func(name string) ([16]byte, bool) { return d.topicID(name), true })
		s.host.Topics, s.host.Settings = d.topics, func(string) config.Layers { return d.settings }
		s.host.Rebalanced = d.rebalances.Add
		return s
	}
	d.Machine = d.NewMachine()
	return d
}

func list(s string) []string {
	if s == "" {
		return nil
	}
	return strings.Split(s, ",")
}

func show(s *string) string {
	if s == nil {
		return "null"
	}
	return strconv.Quote(*s)
}

// topicPartition parses TOPIC:PARTITION and TOPIC:PARTITION=OFFSET.
func topicPartition(s string) (topic string, partition int32, offset int64) {
	s, o, _ := strings.Cut(s, "=")
	topic, p, _ := strings.Cut(s, ":")
	n, _ := strconv.Atoi(p)
	offset, _ = strconv.ParseInt(o, 10, 64)
	return topic, int32(n), offset
}

var failures = map[string]error{
	"not-leader":     replica.ErrNotLeader,
	"too-few":        replica.ErrNotEnoughReplicas,
	"storage":        storage.ErrStorage,
	"too-large":      coord.ErrTooLarge,
	"not-thought-of": errors.New("something else"),
}

func (d *driver) run(command string) {
	a := scenario.Parse(d.t, command)
	switch a.Verb {
	case "config":
		c := &d.cfg
		c.InitialRebalanceDelayMillis = int32(a.Int("delay", int64(c.InitialRebalanceDelayMillis)))
		c.MaxSize = int32(a.Int("max-size", int64(c.MaxSize)))
		c.OffsetsRetentionMillis = a.Int("retention", c.OffsetsRetentionMillis)
		c.OffsetsRetentionCheckMillis = a.Int("check", c.OffsetsRetentionCheckMillis)
		c.Limits.GroupsPerShard = int(a.Int("groups", int64(c.Limits.GroupsPerShard)))
		c.Limits.MembersPerGroup = int(a.Int("members", int64(c.Limits.MembersPerGroup)))
		c.Limits.PendingMembersPerGroup = int(a.Int("pending", int64(c.Limits.PendingMembersPerGroup)))
		c.Limits.GroupBytes = int(a.Int("group-bytes", int64(c.Limits.GroupBytes)))
		c.Limits.MemberBytes = int(a.Int("member-bytes", int64(c.Limits.MemberBytes)))
		if len(d.Machine.groups) == 0 {
			d.Machine = d.NewMachine()
		} else {
			d.Machine.cfg = d.cfg
		}
	case "join":
		d.join(a)
	case "sync":
		d.sync(a)
	case "beat":
		r := kmsg.NewPtrHeartbeatRequest()
		r.Group, r.MemberID, r.InstanceID, r.Generation = a.Words[0], a.Text("id", ""), a.Optional("instance"),
			int32(a.Int("gen", -1))
		d.Do(func(s *Shard, out *coord.Output) { d.Event("%s", coordtest.CodeName(errorCode(s.heartbeat(out, r)))) })
	case "leave":
		d.leave(a)
	case "commit":
		d.commit(a)
	case "fetch":
		d.fetch(a)
	case "offset-delete":
		d.offsetDelete(a)
	case "delete":
		d.Do(func(s *Shard, out *coord.Output) {
			s.delete(out, a.Words[1:], func(groups []kmsg.DeleteGroupsResponseGroup) {
				for _, g := range groups {
					d.Event("%s: %s %s", a.Words[0], g.Group, coordtest.CodeName(g.ErrorCode))
				}
			})
		})
	case "describe":
		g := d.Machine.Describe(a.Words[0], int16(a.Int("v", 6)))
		d.Event("%s %s type=%q protocol=%q", coordtest.CodeName(g.ErrorCode), g.State, g.ProtocolType, g.Protocol)
		for _, m := range g.Members {
			d.Event("member %s instance=%s client=%s host=%s metadata=%q assignment=%q", m.MemberID, show(m.InstanceID),
				m.ClientID, m.ClientHost, m.ProtocolMetadata, m.MemberAssignment)
		}
	case "list":
		for _, g := range d.Machine.List(a.List("states"), a.List("types")) {
			d.Event("%s type=%q %s %s", g.Group, g.ProtocolType, g.GroupState, g.GroupType)
		}
	case "delete-topics":
		d.Do(func(s *Shard, out *coord.Output) { s.deleteTopics(out, a.Words) })
	case "txn":
		d.txn(a)
	case "commit-txn", "abort-txn":
		m := coord.Marker{ProducerID: a.Number(0), Commit: a.Verb == "commit-txn"}
		d.Do(func(s *Shard, out *coord.Output) {
			s.endTxnOffsets(out, m, func(err error) {
				if err != nil {
					d.Event("marker: %v", err)
				}
			})
		})
	case "timeout":
		d.Complete(coord.ErrTimeout)
		d.Release()
	case "fail":
		err := failures[a.Words[0]]
		if err == nil {
			d.t.Fatalf("unknown failure %q", a.Words[0])
		}
		d.FailNext(err)
	case "rebalances":
		d.rebalances.Show(d.Event)
	case "log":
		d.showLog()
	default:
		d.modern(a)
	}
}

func (d *driver) join(a scenario.Command) {
	r := kmsg.NewPtrJoinGroupRequest()
	r.Version = int16(a.Int("v", 9))
	r.Group, r.MemberID, r.InstanceID, r.ProtocolType = a.Words[1], a.Text("id", ""), a.Optional("instance"),
		a.Text("type", "consumer")
	r.SessionTimeoutMillis, r.RebalanceTimeoutMillis = int32(a.Int("session", 10000)), int32(a.Int("rebalance", 60000))
	for _, p := range list(a.Text("protos", "range:m")) {
		n, metadata, _ := strings.Cut(p, ":")
		if topics, ok := strings.CutPrefix(metadata, "topics+"); ok {
			metadata = subscription(strings.FieldsFunc(topics, func(r rune) bool { return r == '+' }), a.List("owns"))
		}
		r.Protocols = append(r.Protocols, kmsg.JoinGroupRequestProtocol{Name: n, Metadata: []byte(metadata)})
	}
	d.Do(func(s *Shard, out *coord.Output) {
		s.Join(out, Caller{ClientID: a.Text("client", "c"), ClientHost: "/127.0.0.1"}, r, func(resp *kmsg.JoinGroupResponse) {
			if resp.ErrorCode != 0 {
				d.Event("%s: %s member=%q", a.Words[0], coordtest.CodeName(resp.ErrorCode), resp.MemberID)
				return
			}
			line := fmt.Sprintf("%s: generation=%d protocol=%s type=%s leader=%s member=%s", a.Words[0], resp.Generation,
				show(resp.Protocol), show(resp.ProtocolType), resp.LeaderID, resp.MemberID)
			if resp.SkipAssignment {
				line += " skip-assignment"
			}
			if len(resp.Members) > 0 {
				line += " members:"
				for _, m := range resp.Members {
					line += " " + m.MemberID
					if m.InstanceID != nil {
						line += "/" + *m.InstanceID
					}
					line += fmt.Sprintf("=%q", m.ProtocolMetadata)
				}
			}
			d.Event("%s", line)
		})
	})
}

func (d *driver) sync(a scenario.Command) {
	r := kmsg.NewPtrSyncGroupRequest()
	r.Version = int16(a.Int("v", 5))
	r.Group, r.MemberID, r.InstanceID, r.Generation = a.Words[1], a.Text("id", ""), a.Optional("instance"),
		int32(a.Int("gen", -1))
	r.ProtocolType, r.Protocol = a.Optional("type"), a.Optional("proto")
	for _, x := range a.List("assign") {
		m, assignment, _ := strings.Cut(x, ":")
		r.GroupAssignment = append(r.GroupAssignment,
			kmsg.SyncGroupRequestGroupAssignment{MemberID: m, MemberAssignment: []byte(assignmentOf(assignment))})
	}
	d.Do(func(s *Shard, out *coord.Output) {
		s.sync(out, r, func(resp *kmsg.SyncGroupResponse) {
			d.Event("%s: %s assignment=%s type=%s protocol=%s", a.Words[0], coordtest.CodeName(resp.ErrorCode),
				showAssignment(resp.MemberAssignment), show(resp.ProtocolType), show(resp.Protocol))
		})
	})
}

func (d *driver) leave(a scenario.Command) {
	r := kmsg.NewPtrLeaveGroupRequest()
	r.Version, r.Group = int16(a.Int("v", 5)), a.Words[0]
	for _, w := range a.Words[1:] {
		id, instance, static := strings.Cut(w, "/")
		m := kmsg.LeaveGroupRequestMember{MemberID: id}
		if static {
			m.InstanceID = &instance
		}
		r.MemberID = id
		r.Members = append(r.Members, m)
	}
	d.Do(func(s *Shard, out *coord.Output) {
		s.Leave(out, r, func(resp *kmsg.LeaveGroupResponse) {
			if resp.ErrorCode != 0 || r.Version < 3 {
				d.Event("%s", coordtest.CodeName(resp.ErrorCode))
			}
			for _, m := range resp.Members {
				d.Event("%q/%s %s", m.MemberID, show(m.InstanceID), coordtest.CodeName(m.ErrorCode))
			}
		})
	})
}

func (d *driver) commit(a scenario.Command) {
	r := kmsg.NewPtrOffsetCommitRequest()
	r.Version = int16(a.Int("v", 8))
	r.Group, r.MemberID, r.InstanceID, r.Generation = a.Words[1], a.Text("id", ""), a.Optional("instance"),
		int32(a.Int("gen", -1))
	r.RetentionTimeMillis = a.Int("retention", -1)
	var rows []partitionCommit
	for _, w := range a.Words[2:] {
		topic, p, o := topicPartition(w)
		row := partitionCommit{topic: topic, topicID: d.topicID(topic),
			partition: kmsg.NewOffsetCommitRequestTopicPartition()}
		row.partition.Partition, row.partition.Offset, row.partition.Metadata = p, o, a.Optional("meta")
		row.partition.LeaderEpoch = int32(a.Int("epoch", -1))
		if n := a.Int("meta-length", 0); n > 0 {
			row.partition.Metadata = new(strings.Repeat("é", int(n)))
		}
		rows = append(rows, row)
	}
	d.Do(func(s *Shard, out *coord.Output) {
		s.commitOffsets(out, r, rows, func(codes []int16) {
			line := a.Words[0] + ":"
			for _, c := range codes {
				line += " " + coordtest.CodeName(c)
			}
			d.Event("%s", line)
		})
	})
}

// txn commits an offset in a transaction. A rejection is recorded as an event.
func (d *driver) txn(a scenario.Command) {
	topic, p, o := topicPartition(a.Words[2])
	r := kmsg.NewPtrTxnOffsetCommitRequest()
	r.Version = int16(a.Int("v", 5))
	r.Group, r.ProducerID, r.MemberID, r.InstanceID, r.Generation = a.Words[1], a.Number(0), a.Text("id", ""),
		a.Optional("instance"), int32(a.Int("gen", -1))
	row := partitionCommit{topic: topic, topicID: d.topicID(topic), partition: kmsg.NewOffsetCommitRequestTopicPartition()}
	row.partition.Partition, row.partition.Offset = p, o
	d.Do(func(s *Shard, out *coord.Output) {
		s.commitTxnOffsets(out, r, []partitionCommit{row}, nil, func(codes []int16) {
			if codes[0] != 0 {
				d.Event("%s", coordtest.CodeName(codes[0]))
			}
		})
	})
}

func (d *driver) fetch(a scenario.Command) {
	words := a.Words[2:]
	stable := len(words) > 0 && words[0] == "stable"
	if stable {
		words = words[1:]
	}
	var topics []fetchTopic
	if words[0] != "all" {
		for _, w := range words {
			topic, p, _ := topicPartition(w)
			topics = append(topics, fetchTopic{name: topic, partitions: []int32{p}})
		}
	}
	d.Do(func(s *Shard, out *coord.Output) {
		by := fetchingMember{a.Optional("id"), int32(a.Int("epoch", -1))}
		s.fetchOffsets(out, a.Words[1], topics, stable, by, func(topics []topicOffsets, code int16) {
			line := fmt.Sprintf("%s: %s", a.Words[0], coordtest.CodeName(code))
			for _, t := range topics {
				for _, row := range t.partitions {
					line += fmt.Sprintf(" %s:%d=%d", t.name, row.partition, row.offset)
					if row.leaderEpoch >= 0 {
						line += fmt.Sprintf(" epoch=%d", row.leaderEpoch)
					}
					if row.metadata != "" {
						line += fmt.Sprintf(" %q", row.metadata)
					}
					if row.code != 0 {
						line += " " + coordtest.CodeName(row.code)
					}
				}
			}
			d.Event("%s", line)
		})
	})
}

func (d *driver) offsetDelete(a scenario.Command) {
	var topics []kmsg.OffsetDeleteRequestTopic
	for _, w := range a.Words[2:] {
		topic, p, _ := topicPartition(w)
		topics = append(topics, kmsg.OffsetDeleteRequestTopic{Topic: topic,
			Partitions: []kmsg.OffsetDeleteRequestTopicPartition{{Partition: p}}})
	}
	d.Do(func(s *Shard, out *coord.Output) {
		s.deleteOffsets(out, a.Words[1], topics, func(topics []kmsg.OffsetDeleteResponseTopic, code int16) {
			line := fmt.Sprintf("%s: %s", a.Words[0], coordtest.CodeName(code))
			for _, t := range topics {
				for _, p := range t.Partitions {
					line += fmt.Sprintf(" %s:%d %s", t.Topic, p.Partition, coordtest.CodeName(p.ErrorCode))
				}
			}
			d.Event("%s", line)
		})
	})
}

func (d *driver) showLog() {
	for ; d.shown < len(d.Log); d.shown++ {
		e := d.Log[d.shown]
		if e.Marker != nil {
			end := "abort"
			if e.Marker.Commit {
				end = "commit"
			}
			d.Event("%s of producer %d", end, e.ProducerID)
			continue
		}
		if kind, group, about, err := modern.ReadKey(e.Record.Key); err == nil {
			d.modernRecord(kind, group, about, e.Record.Value == nil)
			continue
		}
		o, g, err := decodeRecord(e.Record.Key, e.Record.Value)
		switch {
		case err != nil:
			d.t.Fatalf("decoding record %d of the log: %v", d.shown, err)
		case o != nil && o.value == nil:
			d.Event("offset %s %s:%d deleted", o.group, o.topic, o.partition)
		case o != nil:
			d.Event("offset %s %s:%d=%d", o.group, o.topic, o.partition, o.value.offset)
		case g.value == nil:
			d.Event("group %s deleted", g.group)
		default:
			v := g.value
			line := fmt.Sprintf("group %s v%d generation=%d protocol=%s type=%q leader=%s", g.group, v.Version, v.Generation,
				show(v.Protocol), v.ProtocolType, show(v.Leader))
			slices.SortStableFunc(v.Members,
				func(a, b kmsg.GroupMetadataValueMember) int { return cmp.Compare(a.MemberID, b.MemberID) })
			for _, m := range v.Members {
				line += fmt.Sprintf(" %s=%q", m.MemberID, m.Assignment)
			}
			d.Event("%s", line)
		}
	}
}
