package cases

import (
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/compat-tests/kdiff/diff"
	"github.com/kbroker/kbroker/compat-tests/kdiff/kit"
)

type (
	streamsBeat = kmsg.StreamsGroupHeartbeatRequest
	copartition = kmsg.StreamsGroupHeartbeatRequestTopologySubtopologyCopartitionGroup
)

// streamsGroups covers KIP-1071 streams groups.
func streamsGroups(l *diff.List) {
	l.Each("STRM/lone_member", "STRM-01 STRM-05 STRM-12", diff.Range(0, 1), func(t *diff.T, v int16) {
		c := t.Dial()
		topic := kit.SettledTopic(t, c, "t", 3)
		g, m := kit.StreamsGroup(t, c, "g"), t.UUID("m1")
		e := beat(c, "join", v, kit.JoinStreams(g, m, kit.Reads(topic.Name))).MemberEpoch
		beat(c, "heartbeat", v, kit.BeatStreams(g, m, e))
		beat(c, "reports its tasks", v, kit.Runs(kit.BeatStreams(g, m, e), 0, 1, 2))
		describeStreams(c, "describe", v, g)
		beat(c, "leave", v, kit.BeatStreams(g, m, -1))
		describeStreams(c, "describe the empty group", v, g)
		beat(c, "heartbeat after leaving", v, kit.BeatStreams(g, m, e))
		beat(c, "joins again", v, kit.JoinStreams(g, t.UUID("m2"), kit.Reads(topic.Name)))
	})
	l.Add("STRM/initial_delay", "STRM-03 STRM-06", func(t *diff.T) {
		c := t.Dial()
		topic := kit.SettledTopic(t, c, "t", 1)
		g, m := t.Name("g"), t.UUID("m1")
		e := beat(c, "join", 1, kit.JoinStreams(g, m, kit.Reads(topic.Name))).MemberEpoch
		beat(c, "too early", 1, kit.BeatStreams(g, m, e))
		t.Sleep(3200 * time.Millisecond)
		beat(c, "gets its task", 1, kit.BeatStreams(g, m, e))
		describeStreams(c, "describe", 1, g)
	})
	streamsRequests(l)
	streamsTopologies(l)
	streamsMembers(l)
	streamsAdmin(l)
}

// beat sends a heartbeat. Kafka returns tasks and the partitions of endpoints in hash map order.
func beat(c *diff.Conn, label string, v int16, r *streamsBeat,
	options ...diff.Option) *kmsg.StreamsGroupHeartbeatResponse {
	return diff.Do(c, label, v, r, append(options, diff.Unordered("ActiveTasks", "StandbyTasks", "WarmupTasks", "Status",
		"PartitionsByUserEndpoint", "PartitionsByUserEndpoint[].ActivePartitions",
		"PartitionsByUserEndpoint[].StandbyPartitions"))...)
}

func describeStreams(c *diff.Conn, label string, v int16, group string, options ...diff.Option) {
	req := kmsg.NewPtrStreamsGroupDescribeRequest()
	req.Groups, req.IncludeAuthorizedOperations, req.IncludeTopologyDescription = []string{group}, true, v > 0
	diff.Do(c, label, v, req, append(options, diff.Unordered("Groups", "Groups[].Members", "Groups[].Members[].ClientTags",
		"Groups[].Topology.Subtopologies[].StateChangelogTopics[].Configs",
		"Groups[].Topology.Subtopologies[].RepartitionSourceTopics[].Configs"))...)
}

// streamsRequests covers single heartbeats, valid and invalid.
func streamsRequests(l *diff.List) {
	joins := map[string]func(*diff.T, *streamsBeat){
		"empty_group":          func(_ *diff.T, r *streamsBeat) { r.Group = "" },
		"empty_member":         func(_ *diff.T, r *streamsBeat) { r.MemberID = "" },
		"empty_instance":       func(_ *diff.T, r *streamsBeat) { r.InstanceID = new("") },
		"empty_rack":           func(_ *diff.T, r *streamsBeat) { r.RackID = new("") },
		"no_rebalance_timeout": func(_ *diff.T, r *streamsBeat) { r.RebalanceTimeoutMillis = -1 },
		"no_topology":          func(_ *diff.T, r *streamsBeat) { r.Topology = nil },
		"no_subtopologies":     func(_ *diff.T, r *streamsBeat) { r.Topology.Subtopologies = nil },
		"tasks_null": func(_ *diff.T, r *streamsBeat) {
			r.ActiveTasks, r.StandbyTasks, r.WarmupTasks = nil, nil, nil
		},
		"tasks_partly_null":  func(_ *diff.T, r *streamsBeat) { r.WarmupTasks = nil },
		"tasks_not_empty":    func(_ *diff.T, r *streamsBeat) { kit.Runs(r, 0) },
		"process_null":       func(_ *diff.T, r *streamsBeat) { r.ProcessID = nil },
		"epoch_of_nobody":    func(_ *diff.T, r *streamsBeat) { r.MemberEpoch, r.Topology = 5, nil },
		"epoch_and_topology": func(_ *diff.T, r *streamsBeat) { r.MemberEpoch = 5 },
		"epoch_minus_three":  func(_ *diff.T, r *streamsBeat) { r.MemberEpoch, r.Topology = -3, nil },
		"leave_of_nobody":    func(_ *diff.T, r *streamsBeat) { r.MemberEpoch, r.Topology = -1, nil },
		"static_leave_no_id": func(_ *diff.T, r *streamsBeat) { r.MemberEpoch, r.Topology = -2, nil },
		"instance":           func(_ *diff.T, r *streamsBeat) { r.InstanceID = new("i1") },
		"rack_and_tags": func(_ *diff.T, r *streamsBeat) {
			r.RackID = new("r1")
			r.ClientTags = []kmsg.StreamsGroupHeartbeatRequestClientTag{{Key: "zone", Value: "a"}, {Key: "cluster", Value: "b"}}
		},
		"endpoint": func(_ *diff.T, r *streamsBeat) {
			r.UserEndpoint = &kmsg.StreamsGroupHeartbeatRequestUserEndpoint{Host: "localhost", Port: 8080}
		},
		"shutdown": func(_ *diff.T, r *streamsBeat) { r.ShutdownApplication = true },
		"task_offsets": func(_ *diff.T, r *streamsBeat) {
			r.TaskOffsets = []kmsg.TaskOffset{{SubtopologyID: "0", Partition: 0, Offset: 7}}
			r.TaskEndOffsets = []kmsg.TaskOffset{{SubtopologyID: "0", Partition: 0, Offset: 9}}
		},
		"task_offset_twice": func(_ *diff.T, r *streamsBeat) {
			r.TaskOffsets = []kmsg.TaskOffset{{SubtopologyID: "0"}, {SubtopologyID: "0"}}
		},
		"pattern": func(_ *diff.T, r *streamsBeat) { r.Topology.Subtopologies[0].SourceTopicRegex = []string{".*"} },
		"internal_source": func(_ *diff.T, r *streamsBeat) {
			r.Topology.Subtopologies[0].SourceTopics = []string{"__consumer_offsets"}
		},
		"bad_topic_name": func(_ *diff.T, r *streamsBeat) { r.Topology.Subtopologies[0].SourceTopics = []string{"a b"} },
		"changelog_with_partitions": func(t *diff.T, r *streamsBeat) {
			r.Topology.Subtopologies[0].StateChangelogTopics = []kmsg.TopicInfo{kit.Internal(t.Name("changelog"), 3)}
		},
		"reads_nothing": func(_ *diff.T, r *streamsBeat) { r.Topology.Subtopologies[0].SourceTopics = nil },
	}
	for name, change := range joins {
		l.Each("STRM/join/"+name, "STRM-01 STRM-04", diff.Range(0, 1), func(t *diff.T, v int16) {
			c := t.Dial()
			req := kit.JoinStreams(kit.StreamsGroup(t, c, "g"), t.UUID("m1"), kit.Reads(kit.SettledTopic(t, c, "t", 1).Name))
			change(t, req)
			resp := beat(c, "join", v, req)
			if resp.ErrorCode == 0 {
				beat(c, "heartbeat", v, kit.BeatStreams(req.Group, req.MemberID, resp.MemberEpoch))
			}
			if req.Group != "" {
				describeStreams(c, "describe", v, req.Group)
			}
		})
	}
}

// streamsTopologies covers the topics that topologies need.
func streamsTopologies(l *diff.List) {
	l.Add("STRM/internal_topics", "STRM-02 STRM-03", func(t *diff.T) {
		c := t.Dial()
		topic := kit.SettledTopic(t, c, "t", 3)
		g, m := kit.StreamsGroup(t, c, "g"), t.UUID("m1")
		repartition, changelog := t.Name("repartition"), t.Name("changelog")
		topology := kit.Reads(topic.Name)
		topology.Subtopologies[0].RepartitionSinkTopics = []string{repartition}
		topology.Subtopologies = append(topology.Subtopologies, kit.Subtopology{
			SubtopologyID: "1",
			RepartitionSourceTopics: []kmsg.TopicInfo{
				kit.Internal(repartition, 0, "cleanup.policy", "delete", "retention.ms", "-1")},
			StateChangelogTopics: []kmsg.TopicInfo{kit.Internal(changelog, 0, "cleanup.policy", "compact")},
		})
		e := beat(c, "join", 1, kit.JoinStreams(g, m, topology)).MemberEpoch
		describeStreams(c, "describe before", 1, g)
		t.Until("the topics are there", 10*time.Second, func() bool {
			resp := beat(c, "beat", 1, kit.BeatStreams(g, m, e))
			e = resp.MemberEpoch
			return len(resp.ActiveTasks) == 2
		})
		describeStreams(c, "describe", 1, g)
		for _, name := range []string{repartition, changelog} {
			diff.Do(c, "metadata of "+name, 12, kit.Metadata(name))
			settings := describeConfig(kmsg.ConfigResourceTypeTopic, name, "cleanup.policy", "retention.ms")
			diff.Do(c, "settings of "+name, 4, settings)
		}
	})
	l.Add("STRM/fixed_repartition_topic", "STRM-02", func(t *diff.T) {
		c := t.Dial()
		topic := kit.SettledTopic(t, c, "t", 2)
		topology := kit.Reads(topic.Name)
		topology.Subtopologies[0].RepartitionSinkTopics = []string{t.Name("free"), t.Name("fixed")}
		topology.Subtopologies = append(topology.Subtopologies, kit.Subtopology{
			SubtopologyID: "1", RepartitionSourceTopics: []kmsg.TopicInfo{kit.Internal(t.Name("free"), 0)},
			CopartitionGroups: []copartition{{RepartitionSourceTopics: []int16{0}}},
		}, kit.Subtopology{
			SubtopologyID: "2", RepartitionSourceTopics: []kmsg.TopicInfo{kit.Internal(t.Name("fixed"), 5)},
		})
		g, m := kit.StreamsGroup(t, c, "g"), t.UUID("m1")
		e := beat(c, "join", 1, kit.JoinStreams(g, m, topology)).MemberEpoch
		t.Until("the topics are there", 10*time.Second, func() bool {
			resp := beat(c, "beat", 1, kit.BeatStreams(g, m, e))
			e = resp.MemberEpoch
			return len(resp.ActiveTasks) == 3
		})
		describeStreams(c, "describe", 1, g)
	})
	problems := map[string]func(t *diff.T, c *diff.Conn, s *kit.Subtopology){
		"missing_source": func(t *diff.T, _ *diff.Conn, s *kit.Subtopology) {
			s.SourceTopics = append(s.SourceTopics, t.Name("none"))
		},
		"sources_not_alike": func(t *diff.T, c *diff.Conn, s *kit.Subtopology) {
			s.SourceTopics = append(s.SourceTopics, kit.SettledTopic(t, c, "u", 2).Name)
			s.CopartitionGroups = []copartition{{SourceTopics: []int16{0, 1}}}
		},
		"sources_need_not_be_alike": func(t *diff.T, c *diff.Conn, s *kit.Subtopology) {
			s.SourceTopics = append(s.SourceTopics, kit.SettledTopic(t, c, "u", 2).Name)
		},
		"repartition_not_alike": func(t *diff.T, _ *diff.Conn, s *kit.Subtopology) {
			s.RepartitionSinkTopics = []string{t.Name("r")}
			s.RepartitionSourceTopics = []kmsg.TopicInfo{kit.Internal(t.Name("r"), 5)}
			s.CopartitionGroups = []copartition{{SourceTopics: []int16{0}, RepartitionSourceTopics: []int16{0}}}
		},
		"changelog_of_other_size": func(t *diff.T, c *diff.Conn, s *kit.Subtopology) {
			s.StateChangelogTopics = []kmsg.TopicInfo{kit.Internal(kit.SettledTopic(t, c, "u", 2).Name, 0)}
		},
		"changelog_exists": func(t *diff.T, c *diff.Conn, s *kit.Subtopology) {
			s.StateChangelogTopics = []kmsg.TopicInfo{kit.Internal(kit.SettledTopic(t, c, "u", 1).Name, 0)}
		},
		"repartition_from_nowhere": func(t *diff.T, _ *diff.Conn, s *kit.Subtopology) {
			s.RepartitionSourceTopics = []kmsg.TopicInfo{kit.Internal(t.Name("r"), 0)}
		},
		"loop": func(t *diff.T, _ *diff.Conn, s *kit.Subtopology) {
			s.SourceTopics, s.RepartitionSinkTopics = nil, []string{t.Name("r")}
			s.RepartitionSourceTopics = []kmsg.TopicInfo{kit.Internal(t.Name("r"), 0)}
		},
	}
	for name, change := range problems {
		l.Add("STRM/topology/"+name, "STRM-02 STRM-03 STRM-04", func(t *diff.T) {
			c := t.Dial()
			topology := kit.Reads(kit.SettledTopic(t, c, "t", 1).Name)
			change(t, c, &topology.Subtopologies[0])
			g, m := kit.StreamsGroup(t, c, "g"), t.UUID("m1")
			if resp := beat(c, "join", 1, kit.JoinStreams(g, m, topology)); resp.ErrorCode == 0 {
				beat(c, "heartbeat", 1, kit.BeatStreams(g, m, resp.MemberEpoch))
			}
			describeStreams(c, "describe", 1, g, diff.Ignore("Kafka shows the number after the group's next change",
				"Groups[].Topology.Subtopologies[].StateChangelogTopics[].NumPartitions"))
		})
	}
	l.Add("STRM/topology/source_comes_later", "STRM-03", func(t *diff.T) {
		c := t.Dial()
		g, m := kit.StreamsGroup(t, c, "g"), t.UUID("m1")
		e := beat(c, "join", 1, kit.JoinStreams(g, m, kit.Reads(t.Name("t")))).MemberEpoch
		kit.SettledTopic(t, c, "t", 2)
		beat(c, "gets tasks", 1, kit.BeatStreams(g, m, e))
		describeStreams(c, "describe", 1, g)
	})
	l.Add("STRM/topology/changes", "STRM-03 STRM-04", func(t *diff.T) {
		c := t.Dial()
		topic, other := kit.NewTopic(t, c, "t", 1), kit.SettledTopic(t, c, "u", 1)
		g := kit.StreamsGroup(t, c, "g")
		with := func(epoch int32, topic string) *kit.Topology {
			topology := kit.Reads(topic)
			topology.Epoch = epoch
			return topology
		}
		beat(c, "first", 1, kit.JoinStreams(g, t.UUID("m1"), with(3, topic.Name)))
		beat(c, "the same", 1, kit.JoinStreams(g, t.UUID("m2"), with(3, topic.Name)), laterTarget)
		beat(c, "another", 1, kit.JoinStreams(g, t.UUID("m3"), with(3, other.Name)))
		beat(c, "a newer one", 1, kit.JoinStreams(g, t.UUID("m3"), with(4, other.Name)))
		beat(c, "an older one", 1, kit.JoinStreams(g, t.UUID("m4"), with(2, other.Name)), laterTarget)
	})
}

var laterTarget = diff.Ignore("which member gets what is the assignor's choice", "ActiveTasks")

// streamsMembers covers groups with several members.
func streamsMembers(l *diff.List) {
	l.Add("STRM/second_member_waits_for_revocation", "STRM-05", func(t *diff.T) {
		c := t.Dial()
		topic := kit.SettledTopic(t, c, "t", 2)
		g, m1, m2 := kit.StreamsGroup(t, c, "g"), t.UUID("m1"), t.UUID("m2")
		e1 := beat(c, "first joins", 1, kit.JoinStreams(g, m1, kit.Reads(topic.Name))).MemberEpoch
		e2 := beat(c, "second joins", 1, kit.JoinStreams(g, m2, kit.Reads(topic.Name))).MemberEpoch
		beat(c, "first must revoke", 1, kit.Runs(kit.BeatStreams(g, m1, e1), 0, 1))
		beat(c, "second gets nothing yet", 1, kit.Runs(kit.BeatStreams(g, m2, e2)))
		describeStreams(c, "describe meanwhile", 1, g)
		beat(c, "first has revoked", 1, kit.Runs(kit.BeatStreams(g, m1, e1), 0))
		beat(c, "second gets its task", 1, kit.Runs(kit.BeatStreams(g, m2, e2)))
		describeStreams(c, "describe", 1, g)
	})
	l.Add("STRM/standby", "STRM-05", func(t *diff.T) {
		c := t.Dial()
		topic, changelog := kit.NewTopic(t, c, "t", 1), kit.SettledTopic(t, c, "changelog", 1)
		g, m1, m2 := kit.StreamsGroup(t, c, "g", "streams.num.standby.replicas", "1"), t.UUID("m1"), t.UUID("m2")
		topology := kit.Reads(topic.Name)
		topology.Subtopologies[0].StateChangelogTopics = []kmsg.TopicInfo{kit.Internal(changelog.Name, 0)}
		e1 := beat(c, "first joins", 1, kit.JoinStreams(g, m1, topology)).MemberEpoch
		e2 := beat(c, "second joins", 1, kit.JoinStreams(g, m2, topology)).MemberEpoch
		beat(c, "first goes on", 1, kit.Runs(kit.BeatStreams(g, m1, e1), 0))
		beat(c, "first leaves", 1, kit.BeatStreams(g, m1, -1))
		beat(c, "the copy becomes active", 1, kit.BeatStreams(g, m2, e2))
		describeStreams(c, "describe", 1, g)
	})
	l.Add("STRM/epochs", "STRM-05", func(t *diff.T) {
		c := t.Dial()
		topic := kit.SettledTopic(t, c, "t", 2)
		g, m := kit.StreamsGroup(t, c, "g"), t.UUID("m1")
		e := beat(c, "join", 1, kit.JoinStreams(g, m, kit.Reads(topic.Name))).MemberEpoch
		beat(c, "epoch ahead", 1, kit.BeatStreams(g, m, e+1))
		beat(c, "epoch behind", 1, kit.BeatStreams(g, m, e-1))
		beat(c, "epoch behind, with its tasks", 1, kit.Runs(kit.BeatStreams(g, m, e-1), 0))
		beat(c, "a task that there isn't", 1, kit.Runs(kit.BeatStreams(g, m, e), 2))
		beat(c, "unknown member", 1, kit.BeatStreams(g, t.UUID("m2"), e))
		beat(c, "unknown group", 1, kit.BeatStreams(t.Name("h"), m, e))
		beat(c, "join again", 1, kit.JoinStreams(g, m, kit.Reads(topic.Name)))
	})
	l.Add("STRM/static/leave_and_return", "STRM-09", func(t *diff.T) {
		c := t.Dial()
		topic := kit.SettledTopic(t, c, "t", 2)
		g := kit.StreamsGroup(t, c, "g")
		static := func(r *streamsBeat) *streamsBeat {
			r.InstanceID = new("i1")
			return r
		}
		join := func(member string) *streamsBeat {
			r := static(kit.JoinStreams(g, t.UUID(member), kit.Reads(topic.Name)))
			r.ProcessID = new("p1")
			return r
		}
		e := beat(c, "join", 1, join("m1")).MemberEpoch
		beat(c, "instance in use", 1, join("m2"))
		beat(c, "leaves for a while", 1, static(kit.BeatStreams(g, t.UUID("m1"), -2)))
		describeStreams(c, "describe meanwhile", 1, g)
		e2 := beat(c, "returns with a new id", 1, join("m2")).MemberEpoch
		beat(c, "the old id", 1, static(kit.BeatStreams(g, t.UUID("m1"), e)))
		beat(c, "goes on", 1, static(kit.BeatStreams(g, t.UUID("m2"), e2)))
		describeStreams(c, "describe", 1, g)
		beat(c, "leaves", 1, static(kit.BeatStreams(g, t.UUID("m2"), -1)))
		describeStreams(c, "describe the empty group", 1, g)
	})
	l.Add("STRM/shutdown", "STRM-07", func(t *diff.T) {
		c := t.Dial()
		topic := kit.SettledTopic(t, c, "t", 1)
		g, m1, m2 := kit.StreamsGroup(t, c, "g"), t.UUID("m1"), t.UUID("m2")
		e1 := beat(c, "first joins", 1, kit.JoinStreams(g, m1, kit.Reads(topic.Name))).MemberEpoch
		beat(c, "second joins", 1, kit.JoinStreams(g, m2, kit.Reads(topic.Name)))
		gives := kit.BeatStreams(g, m2, -1)
		gives.ShutdownApplication = true
		beat(c, "second wants an end", 1, gives)
		beat(c, "first learns of it", 1, kit.BeatStreams(g, m1, e1))
		beat(c, "first leaves", 1, kit.BeatStreams(g, m1, -1))
		beat(c, "the next one doesn't", 1, kit.JoinStreams(g, t.UUID("m3"), kit.Reads(topic.Name)))
	})
	l.Add("STRM/endpoints", "STRM-08", func(t *diff.T) {
		c := t.Dial()
		topic := kit.SettledTopic(t, c, "t", 2)
		g, m1, m2 := kit.StreamsGroup(t, c, "g"), t.UUID("m1"), t.UUID("m2")
		join := func(m string, port uint16) *streamsBeat {
			r := kit.JoinStreams(g, m, kit.Reads(topic.Name))
			r.UserEndpoint = &kmsg.StreamsGroupHeartbeatRequestUserEndpoint{Host: "localhost", Port: port}
			return r
		}
		first := beat(c, "first joins", 1, join(m1, 8001))
		knows := func(r *streamsBeat, epoch int32) *streamsBeat {
			r.EndpointInformationEpoch = epoch
			return r
		}
		first = beat(c, "first goes on", 1, knows(kit.BeatStreams(g, m1, first.MemberEpoch), first.EndpointInformationEpoch))
		second := beat(c, "second joins", 1, join(m2, 8002))
		beat(c, "first gives a task up", 1,
			knows(kit.Runs(kit.BeatStreams(g, m1, first.MemberEpoch), 0, 1), first.EndpointInformationEpoch))
		beat(c, "first gave it up", 1, knows(kit.Runs(kit.BeatStreams(g, m1, first.MemberEpoch), 0), 99))
		second = beat(c, "second gets it", 1, kit.BeatStreams(g, m2, second.MemberEpoch))
		beat(c, "second knows all", 1, knows(kit.BeatStreams(g, m2, second.MemberEpoch), second.EndpointInformationEpoch))
	})
	l.Each("STRM/missing_tags", "STRM-12", diff.Range(0, 1), func(t *diff.T, v int16) {
		c := t.Dial()
		g := kit.StreamsGroup(t, c, "g", "streams.rack.aware.assignment.tags", "zone,cluster")
		r := kit.JoinStreams(g, t.UUID("m1"), kit.Reads(kit.SettledTopic(t, c, "t", 1).Name))
		r.ClientTags = []kmsg.StreamsGroupHeartbeatRequestClientTag{{Key: "zone", Value: "a"}}
		beat(c, "join", v, r)
	})
	l.Add("STRM/settings", "STRM-06 CFGG-04", func(t *diff.T) {
		c := t.Dial()
		g := kit.StreamsGroup(t, c, "g", "streams.heartbeat.interval.ms", "7000", "streams.acceptable.recovery.lag", "77",
			"streams.task.offset.interval.ms", "66000")
		beat(c, "join", 1, kit.JoinStreams(g, t.UUID("m1"), kit.Reads(kit.SettledTopic(t, c, "t", 1).Name)))
	})
}

// streamsAdmin covers admin requests for streams groups.
func streamsAdmin(l *diff.List) {
	l.Each("STRM/describe/others", "STRM-12", diff.Range(0, 1), func(t *diff.T, v int16) {
		c := t.Dial()
		classic := kit.JoinAndSync(t, c, t.Name("classic"))
		describeStreams(c, "describe a missing group", v, t.Name("missing"))
		describeStreams(c, "describe a classic group", v, classic.Group)
		describeStreams(c, "describe no group", v, "")
	})
	l.Add("STRM/topology_description", "STRM-12", func(t *diff.T) {
		c := t.Dial()
		r := kmsg.NewPtrStreamsGroupTopologyDescriptionUpdateRequest()
		r.Group, r.MemberID = t.Name("g"), t.UUID("m1")
		diff.Do(c, "update", 0, r)
	})
	l.Add("STRM/seen_by_other_apis", "CGRP-42 CGRP-43 CGRP-44", func(t *diff.T) {
		c := t.Dial()
		topic := kit.SettledTopic(t, c, "t", 1)
		g, m := kit.StreamsGroup(t, c, "g"), t.UUID("m1")
		beat(c, "join", 1, kit.JoinStreams(g, m, kit.Reads(topic.Name)))
		diff.Do(c, "describe as classic", 6, kit.DescribeGroup(g))
		diff.Do(c, "describe as consumer group", 1, describe848(g))
		list := kmsg.NewPtrListGroupsRequest()
		diff.Do(c, "list", 5, list, diff.Own("Groups"))
		list.TypesFilter, list.StatesFilter = []string{"streams"}, []string{"Stable"}
		diff.Do(c, "list stable streams groups", 5, list, diff.Own("Groups"))
		diff.Do(c, "classic member joins", 5, kit.Join(g, ""))
		diff.Do(c, "consumer joins", 1, kit.Join848(g, t.UUID("m2"), topic.Name))
		remove := deleteGroups(g)
		diff.Do(c, "delete too early", 2, remove)
		beat(c, "leave", 1, kit.BeatStreams(g, m, -1))
		diff.Do(c, "delete", 2, remove)
		describeStreams(c, "describe", 1, g)
	})
	l.Each("STRM/commit", "STRM-05", diff.Versions(8, 9, 10), func(t *diff.T, v int16) {
		c := t.Dial()
		topic := kit.SettledTopic(t, c, "t", 1)
		g := kit.StreamsGroup(t, c, "g")
		e := beat(c, "join", 1, kit.JoinStreams(g, t.UUID("m1"), kit.Reads(topic.Name))).MemberEpoch
		m := kit.Member{Group: g, ID: t.UUID("m1"), Generation: e}
		diff.Do(c, "current epoch", v, kit.CommitAs(m, topic, 0, 1))
		m.Generation = e + 1
		diff.Do(c, "epoch ahead", v, kit.CommitAs(m, topic, 0, 2))
		m.Generation = e - 1
		diff.Do(c, "epoch behind", v, kit.CommitAs(m, topic, 0, 3))
		m.Generation, m.ID = e, t.UUID("m2")
		diff.Do(c, "unknown member", v, kit.CommitAs(m, topic, 0, 4))
		diff.Do(c, "as nobody", v, kit.Commit(m.Group, topic, 0, 5))
		diff.Do(c, "fetch", v, kit.Committed(m.Group, topic, 0))
		ahead := kit.Committed(m.Group, topic, 0)
		ahead.Groups[0].MemberID, ahead.Groups[0].MemberEpoch = new(t.UUID("m1")), e+1
		diff.Do(c, "fetch with a wrong epoch", v, ahead)
		remove := kmsg.NewPtrOffsetDeleteRequest()
		remove.Group = g
		remove.Topics = []kmsg.OffsetDeleteRequestTopic{{Topic: topic.Name,
			Partitions: []kmsg.OffsetDeleteRequestTopicPartition{{Partition: 0}}}}
		diff.Do(c, "delete the offset", 0, remove)
	})
	l.Add("STRM/takes_an_empty_classic_group", "STRM-11", func(t *diff.T) {
		c := t.Dial()
		topic := kit.SettledTopic(t, c, "t", 1)
		g := kit.StreamsGroup(t, c, "g")
		m := kit.JoinAndSync(t, c, g)
		diff.Do(c, "commit", 7, kit.CommitAs(m, topic, 0, 11))
		beat(c, "too early", 1, kit.JoinStreams(g, t.UUID("m1"), kit.Reads(topic.Name)))
		t.Quiet(func() { diff.Do(c, "leave", 3, kit.Leave(m)) })
		beat(c, "join", 1, kit.JoinStreams(g, t.UUID("m1"), kit.Reads(topic.Name)))
		describeStreams(c, "describe", 1, g)
		diff.Do(c, "offsets survive", 8, kit.Committed(g, topic, 0))
		beat(c, "leave", 1, kit.BeatStreams(g, t.UUID("m1"), -1))
		back := kit.JoinAndSync(t, c, g)
		diff.Do(c, "classic again", 6, kit.DescribeGroup(back.Group))
		diff.Do(c, "offsets survive again", 8, kit.Committed(g, topic, 0))
	})
}
