package share_test

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/kbroker/kbroker/groupcoord/modern"
	"github.com/kbroker/kbroker/groupcoord/modern/moderntest"
	"github.com/kbroker/kbroker/groupcoord/share"
	"github.com/kbroker/kbroker/internal/coord"
	"github.com/kbroker/kbroker/internal/coord/coordtest"
	"github.com/kbroker/kbroker/internal/testutil/scenario"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// TestScenarios runs the scripts in testdata. They have one group, and act as the share coordinator:
//
//	config KEY=VALUE ...                  group configs; those that start with "group." are the broker's
//	topic NAME PARTITIONS                 creates a topic, or gives it more partitions
//	delete-topic NAME
//	beat MEMBER EPOCH [topics=a,b | topics=@LENGTH] [rack=]
//	initialized [refused=TOPIC:PARTITION] responds to the oldest request to the share coordinator
//	await                                 waits for that response
//	alter TOPIC:PARTITION=OFFSET ...      delete-offsets TOPIC ...      forget-all
//	forgotten [TOPIC ...]                 the share coordinator has deleted the topics' state
//	describe                              delete (the group)
//	tick MILLIS       hold (holds commits back)     release       fail (the next append)
//	restart (a new coordinator loads the log)       log (shows what was written since the last log command)
//	rebalances (shows those that have ended since the last such command)
func TestScenarios(t *testing.T) {
	scenario.Run(t, "testdata", func(t *testing.T) scenario.Driver {
		d := &driver{Driver: moderntest.NewDriver(t, share.New, 1000)}
		return d.Player(d.run)
	})
}

type driver struct {
	*moderntest.Driver[*share.Group]
	asked []*kmsg.InitializeShareGroupStateRequest
}

func (d *driver) run(command string) {
	c := scenario.Parse(d.T, command)
	switch named, args := c.Named, c.Words; c.Verb {
	case "config":
		for k, v := range named {
			if strings.HasPrefix(k, "group.") {
				d.Settings.Broker[k] = v
			} else {
				d.Settings.Group[k] = v
			}
		}
	case "topic":
		d.Topics.Set(args[0], int32(c.Number(1)))
	case "delete-topic":
		d.Topics.Set(args[0], 0)
		d.On(func(g *share.Group, out *coord.Output) {
			out.Write(coord.Write{Records: g.RemoveDeletedTopics(func(id [16]byte, _ string) bool {
				_, ok := d.Topics.TopicByID(id)
				return !ok
			})})
		})
	case "beat":
		d.beat(args[0], int32(c.Number(1)), named)
	case "initialized":
		d.initialized(named["refused"])
	case "await":
		d.On(func(g *share.Group, out *coord.Output) { g.Await(out, func() { d.Event("awaited") }) })
	case "alter":
		d.alter(args)
	case "delete-offsets":
		d.On(func(g *share.Group, out *coord.Output) {
			g.DeleteOffsets(out, args, func(failed []kmsg.DeleteShareGroupOffsetsResponseTopic,
				forget *kmsg.DeleteShareGroupStateRequest, err error) {
				for _, row := range failed {
					d.Event("%s: %s", row.Topic, coordtest.CodeName(row.ErrorCode))
				}
				d.forget(forget, err)
			})
		})
	case "forget-all":
		d.On(func(g *share.Group, out *coord.Output) { g.PrepareDeletion(out, d.forget) })
	case "forgotten":
		var ids [][16]byte
		for _, name := range args {
			ids = append(ids, d.Topics.ID(name))
		}
		d.On(func(g *share.Group, out *coord.Output) { g.Deleted(out, ids, d.fails) })
	case "describe":
		d.describe()
	case "delete":
		d.On(func(g *share.Group, out *coord.Output) { out.Write(coord.Write{Records: g.Tombstones()}) })
		d.Event("gone=%v", d.Machine.Group.IsDeleted())
	case "fail":
		d.FailNext(errors.New("the append fails"))
	case "restart":
		d.asked = nil
		d.Restart()
	case "rebalances":
		d.Rebalances.Show(d.Event)
	case "log":
		d.ShowLog(kinds)
	default:
		d.Control(c)
	}
}

func (d *driver) fails(err error) {
	if err != nil {
		d.Event("error: %v", err)
	}
}

func (d *driver) beat(member string, epoch int32, named map[string]string) {
	r := kmsg.NewPtrShareGroupHeartbeatRequest()
	r.GroupID, r.MemberID, r.MemberEpoch = "g", member, epoch
	if topics, ok := named["topics"]; ok {
		if n, ok := strings.CutPrefix(topics, "@"); ok {
			topics = strings.Repeat("x", testkit.Must(strconv.Atoi(n)))
		}
		r.SubscribedTopicNames = strings.Split(topics, ",")
	}
	if rack, ok := named["rack"]; ok {
		r.RackID = &rack
	}
	d.On(func(g *share.Group, out *coord.Output) {
		g.Heartbeat(out, modern.Caller{ClientID: "c", ClientHost: "/127.0.0.1"}, r, func(
			resp *kmsg.ShareGroupHeartbeatResponse, initialize *kmsg.InitializeShareGroupStateRequest, early bool) {
			if resp.ErrorCode != 0 {
				d.Event("%s", coordtest.CodeName(resp.ErrorCode))
				return
			}
			line := fmt.Sprintf("epoch=%d interval=%d", resp.MemberEpoch, resp.HeartbeatIntervalMillis)
			if resp.Assignment != nil {
				line += " has"
				for _, t := range resp.Assignment.TopicPartitions {
					line += fmt.Sprintf(" %s:%v", d.Topics.Name(t.TopicID), t.Partitions)
				}
			}
			if early {
				line += " early"
			}
			d.Event("%s", line)
			d.ask(initialize)
		})
	})
}

// ask prints the initialization request to the share coordinator, and keeps it for "initialized".
func (d *driver) ask(r *kmsg.InitializeShareGroupStateRequest) {
	if r == nil {
		return
	}
	d.asked = append(d.asked, r)
	line := "asks for"
	for _, t := range r.Topics {
		for _, p := range t.Partitions {
			line += fmt.Sprintf(" %s:%d=%d", d.Topics.Name(t.TopicID), p.Partition, p.StartOffset)
		}
	}
	d.Event("%s in epoch %d", line, r.Topics[0].Partitions[0].StateEpoch)
}

func (d *driver) initialized(refused string) {
	r := d.asked[0]
	d.asked = d.asked[1:]
	answer := kmsg.NewPtrInitializeShareGroupStateResponse()
	for _, t := range r.Topics {
		row := kmsg.NewInitializeShareGroupStateResponseTopic()
		row.TopicID = t.TopicID
		for _, p := range t.Partitions {
			x := kmsg.NewInitializeShareGroupStateResponseTopicPartition()
			if x.Partition = p.Partition; refused == fmt.Sprintf("%s:%d", d.Topics.Name(t.TopicID), p.Partition) {
				x.ErrorCode = kerr.CoordinatorNotAvailable.Code
			}
			row.Partitions = append(row.Partitions, x)
		}
		answer.Topics = append(answer.Topics, row)
	}
	d.On(func(g *share.Group, out *coord.Output) { g.Initialized(out, r, answer, d.fails) })
}

func (d *driver) alter(args []string) {
	var topics []kmsg.AlterShareGroupOffsetsRequestTopic
	for _, a := range args {
		where, offset, _ := strings.Cut(a, "=")
		name, partition, _ := strings.Cut(where, ":")
		i := slices.IndexFunc(topics, func(t kmsg.AlterShareGroupOffsetsRequestTopic) bool { return t.Topic == name })
		if i < 0 {
			i = len(topics)
			topics = append(topics, kmsg.AlterShareGroupOffsetsRequestTopic{Topic: name})
		}
		topics[i].Partitions = append(topics[i].Partitions, kmsg.AlterShareGroupOffsetsRequestTopicPartition{
			Partition: int32(testkit.Must(strconv.Atoi(partition))), StartOffset: int64(testkit.Must(strconv.Atoi(offset)))})
	}
	d.On(func(g *share.Group, out *coord.Output) {
		g.Alter(out, topics, func(rows []kmsg.AlterShareGroupOffsetsResponseTopic,
			initialize *kmsg.InitializeShareGroupStateRequest, err error) {
			d.fails(err)
			for _, t := range rows {
				for _, p := range t.Partitions {
					d.Event("%s:%d %s", t.Topic, p.Partition, coordtest.CodeName(p.ErrorCode))
				}
			}
			d.ask(initialize)
		})
	})
}

func (d *driver) forget(r *kmsg.DeleteShareGroupStateRequest, err error) {
	d.fails(err)
	if r == nil {
		return
	}
	line := "asks to forget"
	for _, t := range r.Topics {
		for _, p := range t.Partitions {
			line += fmt.Sprintf(" %s:%d", d.Topics.Name(t.TopicID), p.Partition)
		}
	}
	d.Event("%s", line)
}

func (d *driver) describe() {
	g := d.Machine.Group.Describe()
	d.Event("%s epoch=%d assignment-epoch=%d assignor=%s", g.GroupState, g.GroupEpoch, g.AssignmentEpoch, g.Assignor)
	for _, m := range g.Members {
		line := fmt.Sprintf("%s epoch=%d client=%s host=%s reads=%v has", m.MemberID, m.MemberEpoch, m.ClientID, m.ClientHost,
			m.SubscribedTopicNames)
		for _, t := range m.Assignment.TopicPartitions {
			line += fmt.Sprintf(" %s:%v", t.Topic, t.Partitions)
		}
		d.Event("%s", line)
	}
}

var kinds = map[int16]string{
	modern.ShareMember: "member", modern.ShareMetadata: "group", modern.ShareTarget: "target epoch",
	modern.ShareMemberTarget: "target", modern.ShareAssignment: "assignment", modern.ShareInitialized: "partitions",
}
