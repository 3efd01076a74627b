package streams

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/groupcoord/modern"
	"github.com/kbroker/kbroker/groupcoord/modern/moderntest"
	"github.com/kbroker/kbroker/internal/coord"
	"github.com/kbroker/kbroker/internal/testutil/scenario"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// TestScenarios runs the scripts in testdata. They have one group. Commands:
//
//	topic NAME PARTITIONS                            0 deletes it
//	setting KEY=VALUE ...                            group configs
//	topology EPOCH                                   starts a new topology for joining members, with these subtopologies:
//	sub ID [reads=a,b] [writes=r] [from=r:N] [store=c] [alike=0,r0]
//	beat NAME [epoch=0] [has=0_1,0_2] [standby=] [process=] [instance=] [endpoint=HOST:PORT] [knows=EPOCH] [tags=k:v]
//	     [offsets=0_1:100] [bulk=BYTES] [v=] [shutdown]      has and standby are all tasks that the member reports
//	commit NAME epoch= TOPIC:PARTITION               checks whether the member may commit
//	describe     log (shows what was written since the last log command)
//	tick MILLIS  hold (holds commits back)  release  fail (the next append)  restart (a new coordinator loads the log)
//	rebalances (shows those that have ended since the last such command)
func TestScenarios(t *testing.T) {
	scenario.Run(t, "testdata", func(t *testing.T) scenario.Driver {
		d := newDriver(t)
		return d.Player(d.run)
	})
}

type driver struct {
	*moderntest.Driver[*Group]
	topology *kmsg.StreamsGroupHeartbeatRequestTopology
}

func newDriver(t *testing.T) *driver { return &driver{Driver: moderntest.NewDriver(t, New, 100_000)} }

func (d *driver) run(command string) {
	a := scenario.Parse(d.T, command)
	switch a.Verb {
	case "topic":
		d.Topics.Set(a.Words[0], int32(a.Number(1)))
	case "setting":
		d.Settings.Group = a.Named
	case "topology":
		epoch, _ := strconv.Atoi(a.Words[0])
		d.topology = &kmsg.StreamsGroupHeartbeatRequestTopology{Epoch: int32(epoch)}
	case "sub":
		d.topology.Subtopologies = append(d.topology.Subtopologies, newSubtopology(a))
	case "beat":
		d.beat(a)
	case "commit":
		topic, p, _ := strings.Cut(a.Words[1], ":")
		partition, _ := strconv.Atoi(p)
		check, refused := d.Machine.Group.CheckCommit(modern.Commit{MemberID: a.Words[0], Epoch: int32(a.Int("epoch", -1)),
			Version: int16(a.Int("v", 9))})
		if refused == nil && check != nil {
			refused = check(d.Topics.ID(topic), int32(partition))
		}
		d.Event("%s", errorName(refused))
	case "describe":
		d.describe()
	case "rebalances":
		d.Rebalances.Show(d.Event)
	case "log":
		d.ShowLog(kindNames)
	case "fail":
		d.FailNext(storage.ErrStorage)
	default:
		d.Control(a)
	}
}

func errorName(e *kerr.Error) string {
	if e == nil {
		return "NONE"
	}
	return e.Message
}

func newSubtopology(a scenario.Command) subtopology {
	s := subtopology{SubtopologyID: a.Words[0], SourceTopics: a.List("reads"), RepartitionSinkTopics: a.List("writes")}
	for _, w := range a.List("from") {
		name, n, _ := strings.Cut(w, ":")
		partitions, _ := strconv.Atoi(n)
		s.RepartitionSourceTopics = append(s.RepartitionSourceTopics, kmsg.TopicInfo{Topic: name,
			NumPartitions: int32(partitions)})
	}
	for _, name := range a.List("store") {
		s.StateChangelogTopics = append(s.StateChangelogTopics, kmsg.TopicInfo{Topic: name,
			Configs: []kmsg.TopicInfoConfig{{Key: "cleanup.policy", Value: "compact"}}})
	}
	if alike := a.List("alike"); alike != nil {
		var g copartition
		for _, w := range alike {
			place, repartition := strings.CutPrefix(w, "r")
			i, _ := strconv.Atoi(place)
			if repartition {
				g.RepartitionSourceTopics = append(g.RepartitionSourceTopics, int16(i))
			} else {
				g.SourceTopics = append(g.SourceTopics, int16(i))
			}
		}
		s.CopartitionGroups = append(s.CopartitionGroups, g)
	}
	return s
}

func parseTask(s string) (sub string, partition int32) {
	sub, p, _ := strings.Cut(s, "_")
	return sub, int32(testkit.Must(strconv.Atoi(p)))
}

func taskLists(names []string) []kmsg.TaskIDs {
	list := []kmsg.TaskIDs{}
	for _, name := range names {
		sub, p := parseTask(name)
		list = append(list, kmsg.TaskIDs{SubtopologyID: sub, Partitions: []int32{p}})
	}
	return list
}

func (d *driver) beat(a scenario.Command) {
	r := kmsg.NewPtrStreamsGroupHeartbeatRequest()
	r.Version, r.Group, r.MemberID, r.MemberEpoch = int16(a.Int("v", 1)), "g", a.Words[0], int32(a.Int("epoch", 0))
	r.InstanceID, r.ProcessID, r.EndpointInformationEpoch = a.Optional("instance"), a.Optional("process"),
		int32(a.Int("knows", 0))
	r.ShutdownApplication = slices.Contains(a.Words, "shutdown")
	if r.MemberEpoch == modern.JoinEpoch {
		r.Topology, r.RebalanceTimeoutMillis = d.topology, 60000
		if r.ProcessID == nil {
			r.ProcessID = new("p-" + r.MemberID)
		}
	}
	if _, ok := a.Named["has"]; ok || r.MemberEpoch == modern.JoinEpoch {
		r.ActiveTasks, r.StandbyTasks, r.WarmupTasks = taskLists(a.List("has")), taskLists(a.List("standby")), taskLists(nil)
	}
	if n := a.Int("bulk", 0); n > 0 {
		r.RackID = new(strings.Repeat("r", int(n)))
	}
	if e := a.Optional("endpoint"); e != nil {
		host, port, _ := strings.Cut(*e, ":")
		n, _ := strconv.Atoi(port)
		r.UserEndpoint = &kmsg.StreamsGroupHeartbeatRequestUserEndpoint{Host: host, Port: uint16(n)}
	}
	for _, tag := range a.List("tags") {
		k, v, _ := strings.Cut(tag, ":")
		r.ClientTags = append(r.ClientTags, kmsg.StreamsGroupHeartbeatRequestClientTag{Key: k, Value: v})
	}
	for _, o := range a.List("offsets") {
		name, offset, _ := strings.Cut(o, ":")
		sub, p := parseTask(name)
		n, _ := strconv.Atoi(offset)
		r.TaskOffsets = append(r.TaskOffsets, kmsg.TaskOffset{SubtopologyID: sub, Partition: p, Offset: int64(n)})
	}
	done := func(resp *kmsg.StreamsGroupHeartbeatResponse, missing []metadata.NewTopic) {
		d.answered(a.Words[0], resp, missing)
	}
	if refused := Check(r); refused != nil {
		done(ErrorResponse(r, refused), nil)
		return
	}
	d.On(func(g *Group, out *coord.Output) {
		g.Heartbeat(out, modern.Caller{ClientID: "c", ClientHost: "/127.0.0.1"}, r, done)
	})
}

func (d *driver) answered(member string, resp *kmsg.StreamsGroupHeartbeatResponse, missing []metadata.NewTopic) {
	if resp.ErrorCode != 0 {
		d.Event("%s: %s", member, kerr.TypedErrorForCode(resp.ErrorCode).Message)
		return
	}
	line := fmt.Sprintf("%s: epoch=%d", member, resp.MemberEpoch)
	if resp.ActiveTasks != nil {
		line += " active" + showTasks(resp.ActiveTasks) + " standby" + showTasks(resp.StandbyTasks)
	}
	for _, s := range resp.Status {
		line += fmt.Sprintf(" (%d: %s)", s.StatusCode, s.StatusDetail)
	}
	if resp.PartitionsByUserEndpoint != nil {
		line += fmt.Sprintf(" endpoints %d", resp.EndpointInformationEpoch)
		for _, e := range resp.PartitionsByUserEndpoint {
			line += fmt.Sprintf(" %s:%d", e.UserEndpoint.Host, e.UserEndpoint.Port)
			for _, p := range e.ActivePartitions {
				line += fmt.Sprintf(" %s%v", p.Topic, p.Partitions)
			}
			for _, p := range e.StandbyPartitions {
				line += fmt.Sprintf(" copy of %s%v", p.Topic, p.Partitions)
			}
		}
	}
	d.Event("%s", line)
	for _, topic := range missing {
		d.Event("  create %s partitions=%d replicas=%d settings=%d", topic.Name, topic.Partitions, topic.ReplicationFactor,
			len(topic.Configs))
	}
}

func showTasks(list []kmsg.TaskIDs) (s string) {
	for _, ids := range list {
		s += fmt.Sprintf(" %s%v", ids.SubtopologyID, ids.Partitions)
	}
	return s
}

func (d *driver) describe() {
	g := d.Machine.Group.Describe()
	d.Event("%s epoch=%d target=%d", g.State, g.Epoch, g.AssignmentEpoch)
	for _, m := range g.Members {
		d.Event("%s epoch=%d has%s standby%s of%s standby%s", m.MemberID, m.MemberEpoch, showTasks(m.Assignment.ActiveTasks),
			showTasks(m.Assignment.StandbyTasks), showTasks(m.TargetAssignment.ActiveTasks),
			showTasks(m.TargetAssignment.StandbyTasks))
	}
}

var kindNames = map[int16]string{
	modern.StreamsMetadata: "group", modern.StreamsMember: "member", modern.StreamsTarget: "target",
	modern.StreamsMemberTarget: "target of", modern.StreamsAssignment: "assignment of", modern.StreamsTopology: "topology",
}
