package streams

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/groupcoord/modern"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// status is a code in a response that explains why a member has no tasks, or what it should do (rule STRM-03 in
// kafka-rules.md).
type status int8

const (
	staleTopology          status = 0
	missingSourceTopics    status = 1
	incorrectlyPartitioned status = 2
	missingInternalTopics  status = 3
	shutdownApplication    status = 4
	assignmentDelayed      status = 5
	missingClientTags      status = 6 // since v1
)

// withDetail returns the status with its text. The texts are Kafka's, word for word, because Kafka Streams puts them
// into its exceptions, and applications' tests match on them.
func (s status) withDetail(format string, args ...any) kmsg.StreamsGroupHeartbeatResponseStatus {
	return kmsg.StreamsGroupHeartbeatResponseStatus{StatusCode: int8(s), StatusDetail: fmt.Sprintf(format, args...)}
}

// plan is the result of resolving a topology against the existing topics: the number of tasks, and the internal topics
// to create.
type plan struct {
	// problem is the status that explains why there are no tasks yet, or nil if the topology is ready.
	problem *kmsg.StreamsGroupHeartbeatResponseStatus
	// numTasks has the number of tasks of each subtopology. It is nil if there is a problem other than missing internal
	// topics.
	numTasks map[string]int32
	// partitions has the number of partitions that each internal topic must have.
	partitions map[string]int32
	// missing are the internal topics that don't exist, sorted by name.
	missing []metadata.NewTopic
}

func (p *plan) ready() bool { return p.problem == nil }

// topologyResolver determines the partition counts of internal topics.
type topologyResolver struct {
	t      *topology
	topics modern.Topics
	// counts holds the partition counts of internal topics that have been determined so far.
	counts map[string]int32
}

// resolveTopology computes the plan for a topology. It returns an error if the topology is invalid, so that creating
// topics can't make it ready.
func resolveTopology(t *topology, topics modern.Topics) (*plan, *metadata.APIError) {
	a := topologyResolver{t, topics, map[string]int32{}}
	problem := a.checkSources()
	if problem == nil {
		if err := a.resolveRepartition(); err != nil {
			return nil, err
		}
		problem = a.copartition()
	}
	if problem != nil {
		return &plan{problem: problem}, nil
	}
	return a.plan()
}

// count returns how many partitions a topic has, or will have; 0 if that isn't known.
func (a *topologyResolver) count(topic string) int32 {
	if _, n, ok := a.topics.TopicByName(topic); ok {
		return n
	}
	return a.counts[topic]
}

func (a *topologyResolver) checkSources() *kmsg.StreamsGroupHeartbeatResponseStatus {
	missing := map[string]bool{}
	for i := range a.t.subtopologies {
		for _, topic := range a.t.subtopologies[i].SourceTopics {
			if _, _, ok := a.topics.TopicByName(topic); !ok {
				missing[topic] = true
			}
		}
	}
	if len(missing) == 0 {
		return nil
	}
	names := slices.Sorted(maps.Keys(missing))
	return new(missingSourceTopics.withDetail("Source topics %s are missing.", summarize(names)))
}

// resolveRepartition determines the partition count of each repartition topic. It uses the count that the application
// requests, or else the largest count among the source topics of the subtopology that writes to it. A subtopology that
// reads only repartition topics is deferred until the count of one of them is known.
func (a *topologyResolver) resolveRepartition() *metadata.APIError {
	subs := a.t.subtopologies
	for i := range subs {
		for _, r := range subs[i].RepartitionSourceTopics {
			if r.NumPartitions != 0 {
				a.counts[r.Topic] = r.NumPartitions
			}
		}
	}
	readers, waiting := map[string][]int{}, map[int]bool{}
	queue := make([]int, len(subs))
	for i := range queue {
		queue[i] = i
	}
	for len(queue) > 0 {
		i := queue[0]
		queue = queue[1:]
		s := &subs[i]
		n := a.largestInput(s)
		if n == 0 {
			waiting[i] = true
			for _, r := range s.RepartitionSourceTopics {
				readers[r.Topic] = append(readers[r.Topic], i)
			}
			continue
		}
		for _, sink := range s.RepartitionSinkTopics {
			if a.counts[sink] != 0 {
				continue
			}
			a.counts[sink] = n
			for _, reader := range readers[sink] {
				if waiting[reader] {
					delete(waiting, reader)
					queue = append(queue, reader)
				}
			}
		}
	}
	undecided := func(topic string) bool { return a.counts[topic] == 0 }
	undecidedSource := func(r kmsg.TopicInfo) bool { return undecided(r.Topic) }
	for i := range subs {
		// A topic's partition count is still unknown if no subtopology writes to the topic, or if every subtopology that
		// writes to it also reads it.
		if slices.ContainsFunc(subs[i].RepartitionSinkTopics, undecided) ||
			slices.ContainsFunc(subs[i].RepartitionSourceTopics, undecidedSource) {
			return metadata.NewAPIError(kerr.StreamsInvalidTopology,
				"Cannot determine the partition count of the repartition topics of subtopology %s.", subs[i].SubtopologyID)
		}
	}
	return nil
}

// largestInput returns the largest known partition count among a subtopology's input topics.
func (a *topologyResolver) largestInput(s *subtopology) int32 {
	n := int32(0)
	for _, r := range s.RepartitionSourceTopics {
		n = max(n, a.counts[r.Topic])
	}
	for _, topic := range s.SourceTopics {
		n = max(n, a.count(topic))
	}
	return n
}

// copartition gives copartitioned topics the same partition count, which is that of the source topics in their
// copartition group. If that group has no source topics, the count is that of the repartition topics for which the
// application has fixed one. As in Kafka, these may be anywhere in the topology. If there are no such topics either,
// the largest partition count in the copartition group is used.
func (a *topologyResolver) copartition() *kmsg.StreamsGroupHeartbeatResponseStatus {
	var fixed []string
	for i := range a.t.subtopologies {
		for _, r := range a.t.subtopologies[i].RepartitionSourceTopics {
			if r.NumPartitions != 0 {
				fixed = append(fixed, r.Topic)
			}
		}
	}
	fixedCount, fixedSame := a.sameCount(fixed)
	for i := range a.t.subtopologies {
		s := &a.t.subtopologies[i]
		for _, g := range s.CopartitionGroups {
			var sources []string
			for _, i := range g.SourceTopics {
				sources = append(sources, s.SourceTopics[i])
			}
			n, same := a.sameCount(sources)
			if len(sources) == 0 {
				n, same, sources = fixedCount, fixedSame, fixed
			}
			if !same {
				return new(incorrectlyPartitioned.withDetail(
					"Following topics do not have the same number of partitions: [%s]", a.listCounts(sources)))
			}
			for _, i := range g.RepartitionSourceTopics {
				if len(sources) == 0 {
					n = max(n, a.count(s.RepartitionSourceTopics[i].Topic))
				}
			}
			for _, i := range g.RepartitionSourceTopics {
				r := s.RepartitionSourceTopics[i]
				if r.NumPartitions != 0 && a.count(r.Topic) != n {
					return new(incorrectlyPartitioned.withDetail("Number of partitions [%d] of repartition topic [%s] doesn't "+
						"match number of partitions [%d] of the source topic.", a.count(r.Topic), r.Topic, n))
				}
				a.counts[r.Topic] = n
			}
		}
	}
	return nil
}

// sameCount returns the partition count of the topics, or false if their counts differ.
func (a *topologyResolver) sameCount(topics []string) (n int32, same bool) {
	for i, topic := range topics {
		if has := a.count(topic); i == 0 {
			n = has
		} else if has != n {
			return 0, false
		}
	}
	return n, true
}

// listCounts formats the partition counts of topics as Java prints a sorted map: {a=1, b=2}.
func (a *topologyResolver) listCounts(topics []string) string {
	var entries []string
	for _, topic := range slices.Compact(slices.Sorted(slices.Values(topics))) {
		entries = append(entries, fmt.Sprintf("%s=%d", topic, a.count(topic)))
	}
	return "{" + strings.Join(entries, ", ") + "}"
}

// plan computes the number of tasks of each subtopology, and checks that the internal topics exist with the right
// partition counts.
func (a *topologyResolver) plan() (*plan, *metadata.APIError) {
	p := &plan{numTasks: map[string]int32{}, partitions: a.counts}
	var internal []*kmsg.TopicInfo
	for i := range a.t.subtopologies {
		s := &a.t.subtopologies[i]
		n := int32(0)
		for _, topic := range sourcesOf(s) {
			n = max(n, a.count(topic))
		}
		if n == 0 {
			return nil, metadata.NewAPIError(kerr.StreamsInvalidTopology, "Subtopology %s has no source topics.",
				s.SubtopologyID)
		}
		p.numTasks[s.SubtopologyID] = n
		for j := range s.RepartitionSourceTopics {
			internal = append(internal, &s.RepartitionSourceTopics[j])
		}
		for j := range s.StateChangelogTopics {
			c := &s.StateChangelogTopics[j]
			a.counts[c.Topic] = n
			internal = append(internal, c)
		}
	}
	missing := map[string]metadata.NewTopic{}
	for _, info := range internal {
		wants := info.NumPartitions
		if wants == 0 {
			wants = a.counts[info.Topic]
		}
		_, has, exists := a.topics.TopicByName(info.Topic)
		switch {
		case !exists:
			missing[info.Topic] = newTopic(info, wants)
		case has != wants:
			return &plan{problem: new(incorrectlyPartitioned.withDetail(
				"Existing topic %s has different number of partitions: expected %d, found %d", info.Topic, wants, has))}, nil
		}
	}
	if len(missing) > 0 {
		names := slices.Sorted(maps.Keys(missing))
		for _, name := range names {
			p.missing = append(p.missing, missing[name])
		}
		p.problem = new(missingInternalTopics.withDetail("Internal topics are missing: %s", summarize(names)))
	}
	return p, nil
}

func newTopic(info *kmsg.TopicInfo, partitions int32) metadata.NewTopic {
	t := metadata.NewTopic{Name: info.Topic, Partitions: partitions, ReplicationFactor: info.ReplicationFactor}
	if t.ReplicationFactor == 0 {
		t.ReplicationFactor = -1
	}
	for _, c := range info.Configs {
		t.Configs = append(t.Configs, metadata.ConfigValue{Key: c.Key, Value: &c.Value})
	}
	return t
}

// summarize lists the first few topics, and counts the rest.
func summarize(topics []string) string {
	const shown = 3
	if len(topics) <= shown {
		return strings.Join(topics, ", ")
	}
	return fmt.Sprintf("%s and %d additional topics", strings.Join(topics[:shown], ", "), len(topics)-shown)
}
