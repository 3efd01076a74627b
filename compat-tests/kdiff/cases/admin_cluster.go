package cases

import (
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/compat-tests/kdiff/diff"
	"github.com/kbroker/kbroker/compat-tests/kdiff/kit"
)

// adminOfCluster covers what changes the cluster itself: the voters of its metadata, registrations, levels of features.
func adminOfCluster(l *diff.List) {
	raftVoters(l)
	registrations(l)
	featureLevels(l)
	oddPartitionRows(l)
	pagesOfTopics(l)
}

// clusterOf returns the broker's cluster id.
func clusterOf(t *diff.T, c *diff.Conn) *string {
	var id *string
	t.Quiet(func() { id = diff.Do(c, "cluster", 9, kit.Metadata()).ClusterID })
	return id
}

func raftVoters(l *diff.List) {
	wrong := "AAAAAAAAAAAAAAAAAAAAAA"
	clusters := map[string]func(*diff.T, *diff.Conn) *string{
		"null":  func(*diff.T, *diff.Conn) *string { return nil },
		"ours":  clusterOf,
		"wrong": func(*diff.T, *diff.Conn) *string { return &wrong },
		"empty": func(*diff.T, *diff.Conn) *string { return new(string) },
	}
	for name, cluster := range clusters {
		l.Each("ADM/add_raft_voter/"+name, "ADM-07", diff.Range(0, 1), func(t *diff.T, v int16) {
			c := t.Dial()
			req := kmsg.NewPtrAddRaftVoterRequest()
			req.ClusterID, req.TimeoutMillis, req.VoterID, req.VoterDirectoryID = cluster(t, c), 5000, 4711, t.RawUUID("dir")
			req.Listeners = []kmsg.AddRaftVoterRequestListener{{Name: "CONTROLLER", Host: "localhost", Port: 1}}
			diff.Try(c, "new voter", v, req)
			req.VoterID = kit.NodeID(t, c)
			diff.Try(c, "living voter", v, req)
			req.VoterID = -1
			diff.Try(c, "negative", v, req)
			req.VoterID, req.VoterDirectoryID = 4711, [16]byte{}
			diff.Try(c, "no directory", v, req)
			req.VoterDirectoryID, req.Listeners = t.RawUUID("dir"), nil
			diff.Try(c, "no listeners", v, req)
			req.Listeners = []kmsg.AddRaftVoterRequestListener{{Name: "NOBODY", Host: "localhost", Port: 1}}
			diff.Try(c, "another listener", v, req)
			req.TimeoutMillis = 0
			diff.Try(c, "no time", v, req)
		})
		l.Add("ADM/remove_raft_voter/"+name, "ADM-07", func(t *diff.T) {
			c := t.Dial()
			req := kmsg.NewPtrRemoveRaftVoterRequest()
			req.ClusterID, req.VoterID, req.VoterDirectoryID = cluster(t, c), 4711, t.RawUUID("dir")
			diff.Try(c, "unknown voter", 0, req)
			req.VoterID = -1
			diff.Try(c, "negative", 0, req)
			req.VoterID, req.VoterDirectoryID = kit.NodeID(t, c), [16]byte{}
			diff.Try(c, "living voter without directory", 0, req)
			req.VoterDirectoryID = t.RawUUID("dir")
			diff.Try(c, "living voter", 0, req)
		})
	}
}

func registrations(l *diff.List) {
	l.Add("ADM/unregister_controller", "ADM-07", func(t *diff.T) {
		for _, id := range []int32{4711, -1} {
			req := kmsg.NewPtrUnregisterControllerRequest()
			req.ControllerID = id
			diff.Try(t.Dial(), fmt.Sprint(id), 0, req)
		}
	})
	l.AddExclusive("ADM/unregister_the_active_controller", "ADM-07", func(t *diff.T) {
		c := t.Dial()
		req := kmsg.NewPtrUnregisterControllerRequest()
		req.ControllerID = kit.NodeID(t, c)
		diff.Try(c, "unregister", 0, req)
		diff.Try(c, "metadata", 9, kit.Metadata())
	})
}

// feature is one update; kind is the upgrade type, in version 0 true for a downgrade that is allowed.
func feature(name string, level int16, kind int8) kmsg.UpdateFeaturesRequestFeatureUpdate {
	f := kmsg.NewUpdateFeaturesRequestFeatureUpdate()
	f.Feature, f.MaxVersionLevel, f.UpgradeType, f.AllowDowngrade = name, level, kind, kind > 1
	return f
}

func featureUpdates(validate bool, updates ...kmsg.UpdateFeaturesRequestFeatureUpdate) *kmsg.UpdateFeaturesRequest {
	req := kmsg.NewPtrUpdateFeaturesRequest()
	req.TimeoutMillis, req.ValidateOnly, req.FeatureUpdates = 5000, validate, updates
	return req
}

func featureLevels(l *diff.List) {
	const up, safe, unsafe = 1, 2, 3
	// Features that are downgraded and upgraded again, with a check of ApiVersions each time. These cases are exclusive.
	levels := map[string][2]int16{
		"transaction.version": {1, 2}, "group.version": {0, 1}, "share.version": {0, 2}, "streams.version": {0, 1},
		"eligible.leader.replicas.version": {0, 1},
	}
	for name, level := range levels {
		l.EachExclusive("ADM/feature_levels/"+name, "ADM-05 AV-09 AV-10", diff.Range(0, 2), func(t *diff.T, v int16) {
			c := t.Dial()
			shown := func(label string) {
				settle(t)
				diff.Do(c, label, 4, software("kdiff", "1.0"), diff.Ignore("covered by AV", "ApiKeys"))
			}
			diff.Do(c, "up to where it is", v, featureUpdates(false, feature(name, level[1], up)))
			diff.Do(c, "down as an upgrade", v, featureUpdates(false, feature(name, level[0], up)))
			shown("as before")
			diff.Do(c, "down", v, featureUpdates(false, feature(name, level[0], safe)))
			shown("lower")
			diff.Do(c, "up", v, featureUpdates(false, feature(name, level[1], up)))
			shown("again")
			diff.Do(c, "unsafely down", v, featureUpdates(false, feature(name, level[0], unsafe)))
			diff.Do(c, "up with a downgrade", v, featureUpdates(false, feature(name, level[1], safe)))
			diff.Do(c, "up with an unsafe downgrade", v, featureUpdates(false, feature(name, level[1], unsafe)))
			diff.Do(c, "good and bad", v,
				featureUpdates(false, feature(name, level[1], up), feature("metadata.version", 99, up)))
			shown("unchanged")
			diff.Do(c, "back", v, featureUpdates(false, feature(name, level[1], up)))
			shown("back")
		})
	}
	l.EachExclusive("ADM/feature_levels_of_several", "ADM-05", diff.Range(0, 2), func(t *diff.T, v int16) {
		c := t.Dial()
		diff.Do(c, "down", v, featureUpdates(false, feature("share.version", 1, safe),
			feature("transaction.version", 1, safe)))
		diff.Do(c, "up", v, featureUpdates(false, feature("share.version", 2, up), feature("transaction.version", 2, up)))
	})
	// Eligible leader replicas need one min.insync.replicas everywhere; it can be set and removed anywhere while they
	// are off.
	l.AddExclusive("ADM/feature_levels_and_min_insync_replicas", "ADM-05 CFGB-17", func(t *diff.T) {
		const key, elr = "min.insync.replicas", "eligible.leader.replicas.version"
		c := t.Dial()
		id := fmt.Sprint(kit.NodeID(t, c))
		topic := kit.NewTopic(t, c, "t", 1)
		shown := func(label string) {
			settle(t)
			diff.Do(c, label+", broker", 4, withSynonyms(describeConfig(kmsg.ConfigResourceTypeBroker, id, key)))
			diff.Do(c, label+", cluster", 4, withSynonyms(describeConfig(kmsg.ConfigResourceTypeBroker, "", key)))
			diff.Do(c, label+", topic", 4, withSynonyms(describeConfig(kmsg.ConfigResourceTypeTopic, topic.Name, key)))
		}
		shown("at first")
		diff.Do(c, "broker's own, refused", 1, alter(kmsg.ConfigResourceTypeBroker, id, opSet, key+"=1"))
		diff.Do(c, "down", 1, featureUpdates(false, feature(elr, 0, safe)))
		diff.Do(c, "broker's own", 1, alter(kmsg.ConfigResourceTypeBroker, id, opSet, key+"=1"))
		diff.Do(c, "cluster's removed", 1, alter(kmsg.ConfigResourceTypeBroker, "", opDelete, key))
		shown("without")
		diff.Do(c, "tried", 1, featureUpdates(true, feature(elr, 1, up)))
		shown("tried")
		diff.Do(c, "up", 1, featureUpdates(false, feature(elr, 1, up)))
		shown("up again")
		diff.Do(c, "down with the cluster's", 1, featureUpdates(false, feature(elr, 0, safe)))
		diff.Do(c, "cluster's set", 1, alter(kmsg.ConfigResourceTypeBroker, "", opSet, key+"=1"))
		diff.Do(c, "topic's own", 1, alter(kmsg.ConfigResourceTypeTopic, topic.Name, opSet, key+"=1"))
		diff.Do(c, "up with the cluster's", 1, featureUpdates(false, feature(elr, 1, up)))
		shown("up with the cluster's")
	})
	// Updates that are rejected, or only validated.
	rejected := map[string][]kmsg.UpdateFeaturesRequestFeatureUpdate{
		"metadata_too_low":     {feature("metadata.version", 6, unsafe)},
		"metadata_lowest":      {feature("metadata.version", 7, safe)},
		"metadata_unsafely":    {feature("metadata.version", 7, unsafe)},
		"metadata_32":          {feature("metadata.version", 32, safe)},
		"metadata_31":          {feature("metadata.version", 31, safe)},
		"metadata_30":          {feature("metadata.version", 30, safe)},
		"metadata_25":          {feature("metadata.version", 25, safe)},
		"metadata_25_unsafely": {feature("metadata.version", 25, unsafe)},
		"metadata_20":          {feature("metadata.version", 20, safe)},
		"metadata_0":           {feature("metadata.version", 0, unsafe)},
		"metadata_same":        {feature("metadata.version", 33, up)},
		"metadata_same_safe":   {feature("metadata.version", 33, safe)},
		"kraft_up":             {feature("kraft.version", 1, up)},
		"kraft_same":           {feature("kraft.version", 0, up)},
		"kraft_too_high":       {feature("kraft.version", 2, up)},
		"kraft_down":           {feature("kraft.version", 0, safe)},
		"kraft_negative":       {feature("kraft.version", -1, safe)},
		"empty_name":           {feature("", 1, up)},
		"unknown_to_zero":      {feature("no.such", 0, safe)},
		"same_level_safe":      {feature("share.version", 2, safe)},
		"type_0":               {feature("share.version", 2, 0)},
		"type_4":               {feature("share.version", 1, 4)},
		"type_negative":        {feature("share.version", 1, -1)},
		"minimum":              {feature("share.version", -1, unsafe)},
		"twice":                {feature("share.version", 1, safe), feature("share.version", 0, safe)},
		"twice_the_same":       {feature("share.version", 2, up), feature("share.version", 2, up)},
		"several": {feature("share.version", 1, safe), feature("transaction.version", 1, safe),
			feature("group.version", 0, safe)},
		"elr_with_metadata_old": {feature("metadata.version", 20, safe),
			feature("eligible.leader.replicas.version", 0, safe)},
	}
	for name, updates := range rejected {
		l.EachExclusive("ADM/feature_tried/"+name, "ADM-05", diff.Range(1, 2), func(t *diff.T, v int16) {
			diff.Try(t.Dial(), "update", v, featureUpdates(true, updates...))
		})
	}
	l.EachExclusive("ADM/feature_timeouts", "ADM-05 META-38", diff.Range(0, 2), func(t *diff.T, v int16) {
		for _, timeout := range []int32{0, -1, 1 << 30} {
			req := featureUpdates(false, feature("share.version", 2, up))
			req.TimeoutMillis = timeout
			diff.Try(t.Dial(), fmt.Sprint(timeout), v, req)
		}
		req := featureUpdates(false)
		diff.Try(t.Dial(), "none", v, req)
		req.TimeoutMillis = 0
		diff.Try(t.Dial(), "none in no time", v, req)
	})
}

func oddPartitionRows(l *diff.List) {
	l.Each("ADM/elect_odd", "REPL-07", diff.Range(0, 2), func(t *diff.T, v int16) {
		c := t.Dial()
		a := kit.NewTopic(t, c, "a", 2)
		elect := func(label string, timeout int32, kind int8, topics ...kmsg.ElectLeadersRequestTopic) {
			req := kmsg.NewPtrElectLeadersRequest()
			req.TimeoutMillis, req.ElectionType, req.Topics = timeout, kind, topics
			diff.Try(c, label, v, req)
		}
		rows := func(name string, partitions ...int32) kmsg.ElectLeadersRequestTopic {
			return kmsg.ElectLeadersRequestTopic{Topic: name, Partitions: partitions}
		}
		elect("no partitions", 5000, 0, rows(a.Name))
		elect("one twice", 5000, 0, rows(a.Name, 0, 0))
		elect("no time", 0, 0, rows(a.Name, 0))
		elect("negative time", -1, 0, rows(a.Name, 0), rows(t.Name("missing"), 0))
		elect("much time", 1<<30, 0, rows(a.Name, 0))
		elect("unclean", 5000, 1, rows(a.Name, 0, 1, 2), rows(t.Name("missing"), 0))
		elect("odd names", 5000, 0, rows("", 0), rows("a/b", 0))
		elect("empty topic list", 5000, 1, []kmsg.ElectLeadersRequestTopic{}...)
		elect("type negative", 5000, -1, rows(a.Name, 0))
	})
	l.Each("ADM/reassign_odd", "REPL-08 ADM-04", diff.Range(0, 1), func(t *diff.T, v int16) {
		c := t.Dial()
		id := kit.NodeID(t, c)
		a := kit.NewTopic(t, c, "a", 2)
		for _, timeout := range []int32{0, -1, 1 << 30} {
			req := reassign(a.Name, id)
			req.TimeoutMillis = timeout
			diff.Try(c, fmt.Sprintf("timeout %d", timeout), v, req)
		}
		diff.Try(c, "negative broker", v, reassign(a.Name, -1))
		diff.Try(c, "negative and known", v, reassign(a.Name, -1, id))
		diff.Try(c, "known and unknown", v, reassign(a.Name, id, 4711))
		diff.Try(c, "unknown twice", v, reassign(a.Name, 4711, 4711))
		none := reassign(a.Name)
		none.Topics[0].Partitions = nil
		diff.Try(c, "no partitions", v, none)
		twice := reassign(a.Name, id)
		twice.Topics = append(twice.Topics, reassign(a.Name).Topics[0])
		diff.Try(c, "topic twice", v, twice)
		diff.Try(c, "cancel for a missing topic", v, reassign(t.Name("missing")))
		diff.Try(c, "empty name", v, reassign("", id))
		for _, keep := range []bool{true, false} {
			req := reassign(a.Name, id, 4711)
			req.AllowReplicationFactorChange = !keep
			diff.Try(c, fmt.Sprintf("another factor, kept %v", keep), v, req)
			req = reassign(a.Name)
			req.AllowReplicationFactorChange = !keep
			diff.Try(c, fmt.Sprintf("cancel, kept %v", keep), v, req)
			req = reassign(a.Name, id)
			req.Topics[0].Partitions[0].Replicas = []int32{}
			req.AllowReplicationFactorChange = !keep
			diff.Try(c, fmt.Sprintf("empty, kept %v", keep), v, req)
		}
		settle(t)
		diff.Do(c, "as before", 9, kit.Metadata(a.Name))
	})
	l.Add("ADM/list_reassignments_timeouts", "ADM-04", func(t *diff.T) {
		c := t.Dial()
		a := kit.NewTopic(t, c, "a", 1)
		for _, timeout := range []int32{0, -1, 1 << 30} {
			req := kmsg.NewPtrListPartitionReassignmentsRequest()
			req.TimeoutMillis = timeout
			diff.Try(c, fmt.Sprintf("all, timeout %d", timeout), 0, req, diff.Own("Topics"))
			req.Topics = []kmsg.ListPartitionReassignmentsRequestTopic{{Topic: a.Name, Partitions: []int32{0, 0}},
				{Topic: a.Name, Partitions: []int32{0}}, {Topic: "a/b", Partitions: []int32{0}},
				{Topic: "", Partitions: []int32{0}}}
			diff.Try(c, fmt.Sprintf("named, timeout %d", timeout), 0, req)
		}
	})
	l.Each("ADM/quorum_of_several", "ADM-06", diff.Range(0, 2), func(t *diff.T, v int16) {
		c := t.Dial()
		ignored := diff.Ignore("the metadata log is the broker's own",
			"Topics[].Partitions[].HighWatermark", "Topics[].Partitions[].CurrentVoters[].LogEndOffset",
			"Topics[].Partitions[].CurrentVoters[].LastFetchTimestamp",
			"Topics[].Partitions[].CurrentVoters[].LastCaughtUpTimestamp")
		row := func(name string, partitions ...int32) kmsg.DescribeQuorumRequestTopic {
			r := kmsg.NewDescribeQuorumRequestTopic()
			r.Topic = name
			for _, p := range partitions {
				r.Partitions = append(r.Partitions, kmsg.DescribeQuorumRequestTopicPartition{Partition: p})
			}
			return r
		}
		const log = "__cluster_metadata"
		requests := map[string][]kmsg.DescribeQuorumRequestTopic{
			"no partitions": {row(log)}, "two partitions": {row(log, 0, 1)}, "twice": {row(log, 0, 0)},
			"two topics":  {row(log, 0), row(t.Name("t"), 0)},
			"other first": {row(t.Name("t"), 0), row(log, 0)}, "topic twice": {row(log, 0), row(log, 0)},
			"empty name": {row("", 0)}, "other with two": {row(t.Name("t"), 0, 1)},
		}
		for _, label := range slices.Sorted(maps.Keys(requests)) {
			req := kmsg.NewPtrDescribeQuorumRequest()
			req.Topics = requests[label]
			diff.Try(c, label, v, req, ignored)
		}
	})
	l.Add("ADM/describe_producers_odd", "TXN-34 ADM-10", func(t *diff.T) {
		c := t.Dial()
		a := kit.NewTopic(t, c, "a", 2)
		kit.Fill(t, c, a, 0, kit.Values(t, "x").From(kit.NewProducer(t, c, ""), 0))
		kit.Fill(t, c, a, 0, kit.Values(t, "y").From(kit.NewProducer(t, c, ""), 0))
		requests := map[string][]kmsg.DescribeProducersRequestTopic{
			"none": {}, "no partitions": {{Topic: a.Name}}, "twice": {{Topic: a.Name, Partitions: []int32{0, 0}}},
			"topic twice": {{Topic: a.Name, Partitions: []int32{0}}, {Topic: a.Name, Partitions: []int32{1}}},
			"negative":    {{Topic: a.Name, Partitions: []int32{-1}}}, "empty name": {{Topic: "", Partitions: []int32{0}}},
			"dots":         {{Topic: "..", Partitions: []int32{0}}},
			"metadata log": {{Topic: "__cluster_metadata", Partitions: []int32{0}}},
		}
		for _, label := range slices.Sorted(maps.Keys(requests)) {
			req := kmsg.NewPtrDescribeProducersRequest()
			req.Topics = requests[label]
			diff.Try(c, label, 0, req)
		}
	})
}

func pagesOfTopics(l *diff.List) {
	l.Add("META/describe_topic_partitions/odd", "META-23", func(t *diff.T) {
		c := t.Dial()
		a, b := kit.NewTopic(t, c, "a", 2), kit.NewTopic(t, c, "b", 3)
		page := func(label string, limit int32, cursor *kmsg.DescribeTopicPartitionsRequestCursor, names ...string) {
			req := describePartitions(limit, names...)
			req.Cursor = cursor
			diff.Try(c, label, 0, req)
		}
		at := func(topic string, partition int32) *kmsg.DescribeTopicPartitionsRequestCursor {
			return &kmsg.DescribeTopicPartitionsRequestCursor{Topic: topic, Partition: partition}
		}
		page("limit beyond the maximum", 1<<30, nil, a.Name, b.Name)
		page("limit negative", -5, nil, a.Name, b.Name)
		page("a name twice", 100, nil, a.Name, a.Name)
		page("exactly full", 5, nil, a.Name, b.Name)
		page("full with the first", 2, nil, a.Name, b.Name)
		page("full before a missing one", 5, nil, a.Name, b.Name, t.Name("c"))
		page("from the end on", 100, at(a.Name, 2), a.Name, b.Name)
		page("beyond the end", 100, at(a.Name, 9), a.Name, b.Name)
		page("from the second", 2, at(b.Name, 0), a.Name, b.Name)
		page("from within", 1, at(b.Name, 1), a.Name, b.Name)
		page("cursor at a missing one", 100, at(t.Name("c"), 0), a.Name, t.Name("c"))
		page("cursor in the middle of the missing", 100, at(t.Name("c"), 4), a.Name, t.Name("c"), t.Name("d"))
	})
	l.Add("META/describe_topic_partitions/creates_nothing", "META-23", func(t *diff.T) {
		c := t.Dial()
		diff.Do(c, "describe", 0, describePartitions(100, t.Name("missing")))
		settle(t)
		diff.Do(c, "again", 0, describePartitions(100, t.Name("missing")))
	})
	l.Each("AV/of_a_known_broker", "AV-16", diff.Versions(5), func(t *diff.T, v int16) {
		c := t.Dial()
		send := func(label string, cluster *string, node int32) {
			req := software("kdiff", "1.0")
			req.ClusterID, req.NodeID = cluster, node
			diff.Try(c, label, v, req, diff.Ignore("covered by other cases", "ApiKeys"))
		}
		ours, wrong, id := clusterOf(t, c), "AAAAAAAAAAAAAAAAAAAAAA", kit.NodeID(t, c)
		send("neither", nil, -1)
		send("ours", ours, id)
		send("another node", ours, 4711)
		send("another cluster", &wrong, id)
		send("cluster only", ours, -1)
		send("node only", nil, id)
		send("empty cluster", new(string), id)
		send("node -2", ours, -2)
	})
}
