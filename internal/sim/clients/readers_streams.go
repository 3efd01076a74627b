package clients

import (
	"fmt"
	"maps"
	"slices"

	"github.com/kbroker/kbroker/groupcoord"
	"github.com/kbroker/kbroker/storage"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// The subtopologies of the simulated Kafka Streams application. The first one reads the application's topic, and would
// write what the second one reads. The second one keeps a state.
const (
	firstSubtopology  = "0"
	secondSubtopology = "1"
)

// Repartition and Changelog name the internal topics of an application. They have as many partitions as its topic.
func Repartition(application string) string { return application + "-all-repartition" }

// Changelog names the topic with the application's state.
func Changelog(application string) string { return application + "-sums-changelog" }

// Streams starts instances of a Kafka Streams application that reads a topic for as long as the run lasts, and a client
// that watches one of their committed offsets.
func Streams(w *World, application string, topic Topic) {
	for i := range 2 + w.Rand.IntN(4) {
		process := fmt.Sprintf("process-%d", i-i%(1+w.Rand.IntN(2))) // two members may share a process
		w.Spawn(fmt.Sprintf("reader-%d", i), func(t *Task) {
			read(t, application, topic, func() protocol {
				return &streamsProtocol{process: process, reached: map[int32]int64{}}
			})
		})
	}
	w.Spawn("watcher", func(t *Task) {
		Committer(t, application, storage.TopicPartition{Topic: topic.Name}, false)
	})
}

// streamsProtocol is the streams group protocol, in which members are assigned tasks (KIP-1071).
type streamsProtocol struct {
	process string
	// active, standby and warmup are the member's tasks.
	active, standby, warmup []kmsg.TaskIDs
	// reported is set once the member has reported these tasks to the coordinator.
	reported bool
	// reached is the member's changelog offset for each task of the second subtopology. It keeps the state of tasks that
	// it no longer owns.
	reached map[int32]int64
	// endpoints is the endpoint information epoch that the member last received.
	endpoints int32
}

func (*streamsProtocol) commitVersion() int16 { return 9 }

// step sends a StreamsGroupHeartbeat. Unchanged fields are omitted.
func (s *streamsProtocol) step(r *reader) bool {
	w, begin := r.w, r.w.Now
	req := kmsg.NewPtrStreamsGroupHeartbeatRequest()
	if r.epoch == 0 {
		s.active, s.standby, s.warmup, s.reported = []kmsg.TaskIDs{}, []kmsg.TaskIDs{}, []kmsg.TaskIDs{}, false
		req.RebalanceTimeoutMillis, req.ProcessID, req.Topology = rebalanceMillis, &s.process, topologyOf(r)
		if r.instance == nil {
			req.UserEndpoint = &kmsg.StreamsGroupHeartbeatRequestUserEndpoint{Host: r.Name, Port: 1}
		}
	}
	if !s.reported {
		req.ActiveTasks, req.StandbyTasks, req.WarmupTasks = s.active, s.standby, s.warmup
	}
	if r.epoch == 0 || w.Chance(0.2) {
		req.TaskOffsets = s.progress(w)
	}
	resp, err := s.heartbeat(r, req, r.epoch)
	switch {
	case err != nil || retriableCode(resp.ErrorCode):
		s.reported = false
		r.sleep(w.Between(10*millisecond, 200*millisecond))
		return r.epoch > 0
	case resp.ErrorCode != 0:
		r.out(resp.ErrorCode)
		return false
	}
	s.reported = true
	r.epoch, s.endpoints = resp.MemberEpoch, resp.EndpointInformationEpoch
	if resp.ActiveTasks != nil {
		s.reported = false
		s.active, s.standby, s.warmup = resp.ActiveTasks, resp.StandbyTasks, resp.WarmupTasks
		r.take(partitionsOf(r, s.active))
		w.Count.Rebalances++
	}
	r.confirmed(begin)
	return true
}

func (s *streamsProtocol) leave(r *reader) {
	_, _ = s.heartbeat(r, kmsg.NewPtrStreamsGroupHeartbeatRequest(), r.leavingEpoch())
}

func (s *streamsProtocol) heartbeat(r *reader, req *kmsg.StreamsGroupHeartbeatRequest,
	epoch int32) (*kmsg.StreamsGroupHeartbeatResponse, error) {
	req.Version, req.Group, req.MemberID, req.MemberEpoch, req.InstanceID = 1, r.group, r.id, epoch, r.instance
	req.EndpointInformationEpoch = s.endpoints
	return call[*kmsg.StreamsGroupHeartbeatResponse](r.Client, To{Group: r.group}, req)
}

// progress advances the restoration of the member's state stores, and returns their offsets.
func (s *streamsProtocol) progress(w *World) []kmsg.TaskOffset {
	offsets := []kmsg.TaskOffset{}
	for _, list := range [][]kmsg.TaskIDs{s.active, s.standby, s.warmup} {
		for _, ids := range list {
			if ids.SubtopologyID == secondSubtopology {
				for _, p := range ids.Partitions {
					s.reached[p] += int64(w.Rand.IntN(100))
				}
			}
		}
	}
	for _, p := range slices.Sorted(maps.Keys(s.reached)) {
		offsets = append(offsets, kmsg.TaskOffset{SubtopologyID: secondSubtopology, Partition: p, Offset: s.reached[p]})
	}
	return offsets
}

func topologyOf(r *reader) *kmsg.StreamsGroupHeartbeatRequestTopology {
	repartition, changelog := kmsg.NewTopicInfo(), kmsg.NewTopicInfo()
	repartition.Topic, changelog.Topic = Repartition(r.group), Changelog(r.group)
	first, second := kmsg.NewStreamsGroupHeartbeatRequestTopologySubtopology(),
		kmsg.NewStreamsGroupHeartbeatRequestTopologySubtopology()
	first.SubtopologyID, second.SubtopologyID = firstSubtopology, secondSubtopology
	first.SourceTopics, first.RepartitionSinkTopics = []string{r.topic.Name}, []string{repartition.Topic}
	second.RepartitionSourceTopics = []kmsg.TopicInfo{repartition}
	second.StateChangelogTopics = []kmsg.TopicInfo{changelog}
	return &kmsg.StreamsGroupHeartbeatRequestTopology{
		Subtopologies: []kmsg.StreamsGroupHeartbeatRequestTopologySubtopology{first, second},
	}
}

// partitionsOf returns the partitions that tasks read, in order.
func partitionsOf(r *reader, tasks []kmsg.TaskIDs) (partitions []storage.TopicPartition) {
	for _, ids := range tasks {
		topic := r.topic.Name
		if ids.SubtopologyID == secondSubtopology {
			topic = Repartition(r.group)
		}
		for _, p := range ids.Partitions {
			partitions = append(partitions, storage.TopicPartition{Topic: topic, Partition: p})
		}
	}
	slices.SortFunc(partitions, comparePartitions)
	return partitions
}

// Unsettled returns what a streams group with healthy members hasn't completed yet, or "" if it has settled: the
// coordinator has nothing left to change, and each member has the tasks that the coordinator thinks it has.
func (w *World) Unsettled(groups *groupcoord.Service, application string) (left string) {
	req := kmsg.NewPtrStreamsGroupDescribeRequest()
	req.Groups = []string{application}
	groups.StreamsGroupDescribe(groupcoord.Caller{}, req, func(resp *kmsg.StreamsGroupDescribeResponse) {
		g := &resp.Groups[0]
		if g.State != "Stable" {
			left = fmt.Sprintf("%s is %q, code %d", application, g.State, g.ErrorCode)
			return
		}
		for _, m := range g.Members {
			r := w.readers[m.MemberID]
			if r == nil {
				left = fmt.Sprintf("%s has member %s, which isn't there", application, m.MemberID)
			} else if has := r.held(); !slices.Equal(has, partitionsOf(r, m.Assignment.ActiveTasks)) {
				left = fmt.Sprintf("%s has %v, and the coordinator thinks %v", m.MemberID, has, m.Assignment.ActiveTasks)
			}
		}
	})
	return left
}
