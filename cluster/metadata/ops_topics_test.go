package metadata

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"pgregory.net/rapid"
)

func newTopic(name string, partitions int32, replicas int16, settings ...string) NewTopic {
	t := NewTopic{Name: name, Partitions: partitions, ReplicationFactor: replicas}
	for i := 0; i+1 < len(settings); i += 2 {
		t.Configs = append(t.Configs, ConfigValue{settings[i], new(settings[i+1])})
	}
	return t
}

func assigned(name string, partitions ...[]int32) NewTopic {
	t := NewTopic{Name: name, Partitions: -1, ReplicationFactor: -1}
	for n, replicas := range partitions {
		t.Assignment = append(t.Assignment, ReplicaAssignment{int32(n), replicas})
	}
	return t
}

func TestCreateTopics_META_24_25_26_27_28_29_rejections(t *testing.T) {
	img := adminImage(t, 2, topicRecords("there", 1, 2)...)
	img, _ = mustApply(t, img, topicRecords("my.topic", 2, 1)...)
	withRF := assigned("t", []int32{1})
	withRF.ReplicationFactor = 1
	withCount := assigned("t", []int32{1})
	withCount.Partitions = 1
	gap := assigned("t", []int32{1}, []int32{1})
	gap.Assignment[1].Partition = 2
	twice := assigned("t", []int32{1}, []int32{1})
	twice.Assignment[1].Partition = 0
	null := newTopic("t", 1, 1)
	null.Configs = []ConfigValue{{Key: "retention.ms"}}
	for name, c := range map[string]struct {
		topic NewTopic
		kafka *kerr.Error
		text  string
	}{
		"empty name": {newTopic("", 1, 1), kerr.InvalidTopicException,
			"Topic name is invalid: the empty string is not allowed"},
		"dot": {newTopic(".", 1, 1), kerr.InvalidTopicException,
			"Topic name is invalid: '.' is not allowed"},
		"slash": {newTopic("a/b", 1, 1), kerr.InvalidTopicException,
			"Topic name is invalid: 'a/b' contains one or more characters other than ASCII alphanumerics, '.', '_' and '-'"},
		"too long": {newTopic(strings.Repeat("x", 250), 1, 1), kerr.InvalidTopicException, ""},
		"longest":  {newTopic(strings.Repeat("x", 249), 1, 1), nil, ""},
		"exists":   {newTopic("there", 1, 1), kerr.TopicAlreadyExists, "Topic 'there' already exists."},
		"collides": {newTopic("my_topic", 1, 1), kerr.InvalidTopicException,
			"Topic 'my_topic' collides with existing topic: my.topic"},
		"cluster metadata": {newTopic(ClusterMetadataTopic, 1, 1), kerr.InvalidRequest,
			"Creation of internal topic __cluster_metadata is prohibited."},
		"no partitions": {newTopic("t", 0, 1), kerr.InvalidPartitions,
			"Number of partitions was set to an invalid non-positive value."},
		"minus two partitions": {newTopic("t", -2, 1), kerr.InvalidPartitions, ""},
		"no replicas": {newTopic("t", 1, 0), kerr.InvalidReplicationFactor,
			"Replication factor must be larger than 0, or -1 to use the default value."},
		"minus two replicas": {newTopic("t", 1, -2), kerr.InvalidReplicationFactor, ""},
		"more replicas than brokers": {newTopic("t", 1, 3), kerr.InvalidReplicationFactor,
			"Unable to replicate the partition 3 time(s): The target replication factor of 3 cannot be reached because only " +
				"2 broker(s) are registered or some brokers have all their log directories cordoned."},
		"unknown setting": {newTopic("t", 1, 1, "no.such.key", "1"), kerr.InvalidConfig,
			"Unknown topic config name: no.such.key"},
		"setting not a number": {newTopic("t", 1, 1, "retention.ms", "soon"), kerr.InvalidConfig,
			"Invalid value soon for configuration retention.ms: Not a number of type LONG"},
		"setting out of range": {newTopic("t", 1, 1, "segment.bytes", "10"), kerr.InvalidConfig,
			"Invalid value 10 for configuration segment.bytes: Value must be at least 1048576"},
		"setting not a choice": {newTopic("t", 1, 1, "cleanup.policy", "vanish"), kerr.InvalidConfig,
			"Invalid value vanish for configuration cleanup.policy: String must be one of: compact, delete"},
		"setting null": {null, kerr.InvalidConfig,
			"Null value not supported for topic configs: retention.ms"},
		"setting too long": {newTopic("t", 1, 1, "leader.replication.throttled.replicas",
			strings.Repeat("x", 32768)), kerr.InvalidConfig, ""},
		"settings that contradict": {newTopic("t", 1, 1, "min.compaction.lag.ms", "10", "max.compaction.lag.ms", "5"),
			kerr.InvalidConfig, "conflict topic config setting min.compaction.lag.ms (10) > max.compaction.lag.ms (5)"},
		"tiered storage": {newTopic("t", 1, 1, "remote.storage.enable", "true"), kerr.InvalidConfig,
			"Tiered Storage functionality is disabled in the broker. Topic cannot be configured with remote log storage."},
		"same setting twice": {newTopic("t", 1, 1, "retention.ms", "5", "retention.ms", "6"), nil, ""},
		"assignment":         {assigned("t", []int32{1, 2}, []int32{2, 1}), nil, ""},
		"assignment and factor": {withRF, kerr.InvalidRequest,
			"A manual partition assignment was specified, but replication factor was not set to -1."},
		"assignment and count": {withCount, kerr.InvalidRequest,
			"A manual partition assignment was specified, but numPartitions was not set to -1."},
		"assignment to nobody": {assigned("t", []int32{}), kerr.InvalidReplicaAssignment,
			"The manual partition assignment includes an empty replica list."},
		"assignment to a stranger": {assigned("t", []int32{4711}), kerr.InvalidReplicaAssignment,
			"The manual partition assignment includes broker 4711, but no such broker is registered."},
		"assignment twice to a broker": {assigned("t", []int32{2, 2}), kerr.InvalidReplicaAssignment,
			"The manual partition assignment includes the broker 2 more than once."},
		"assignments of two sizes": {assigned("t", []int32{1}, []int32{1, 2}), kerr.InvalidReplicaAssignment,
			"The manual partition assignment includes a partition with 2 replica(s), but this is not consistent with " +
				"previous partitions, which have 1 replica(s)."},
		"assignment with a gap": {gap, kerr.InvalidReplicaAssignment,
			"partitions should be a consecutive 0-based integer sequence"},
		"assignment of one twice": {twice, kerr.InvalidReplicaAssignment,
			"Found multiple manual partition assignments for partition 0"},
		"too many partitions": {newTopic("t", MaxPartitionsPerRequest+1, 1), kerr.PolicyViolation,
			"Excessively large number of partitions per request."},
		"most partitions": {newTopic("t", MaxPartitionsPerRequest, 1), nil, ""},
	} {
		t.Run(name, func(t *testing.T) {
			got, next := decide[[]CreatedTopic](t, img, CreateTopics{Topics: []NewTopic{c.topic}})
			wantAPIError(t, got[0].Err, c.kafka, c.text)
			if made := next.NumTopics() - img.NumTopics(); (made == 1) != (c.kafka == nil) {
				t.Errorf("%d topics were made", made)
			}
		})
	}
}

func TestCreateTopics_META_27_same_name_twice_has_one_row(t *testing.T) {
	op := CreateTopics{Topics: []NewTopic{newTopic("t", 1, 1), newTopic("u", 1, 1), newTopic("t", 2, 1)}}
	got, next := decide[[]CreatedTopic](t, adminImage(t, 1), op)
	if len(got) != 2 || got[0].Name != "t" || got[1].Name != "u" {
		t.Fatalf("rows %+v", got)
	}
	wantAPIError(t, got[0].Err, kerr.InvalidRequest, "Duplicate topic name.")
	wantAPIError(t, got[1].Err, nil, "")
	if next.Topic("t") != nil || next.Topic("u") == nil {
		t.Error("exactly u should have been made")
	}
}

// As measured on Kafka: names collide only with existing topics.
func TestCreateTopics_META_26_colliding_names_of_one_request_are_both_created(t *testing.T) {
	_, next := decide[[]CreatedTopic](t, adminImage(t, 1),
		CreateTopics{Topics: []NewTopic{newTopic("a.b", 1, 1), newTopic("a_b", 1, 1)}})
	if next.NumTopics() != 2 {
		t.Errorf("%d topics", next.NumTopics())
	}
}

func TestCreateTopics_META_24_31_defaults_and_settings(t *testing.T) {
	static := staticOf(t, "num.partitions", "3", "default.replication.factor", "2")
	got, next := decideOn[[]CreatedTopic](t, adminImage(t, 2), static,
		CreateTopics{Topics: []NewTopic{newTopic("t", -1, -1, "retention.ms", "5")}})
	r := got[0]
	if r.Err != nil || r.Partitions != 3 || r.Replicas != 2 || r.Clamped != 0 || r.Configs["retention.ms"] != "5" ||
		len(r.Configs) != 1 {
		t.Fatalf("%+v", r)
	}
	topic := next.Topic("t")
	if topic.ID != r.ID || len(topic.Partitions) != 3 {
		t.Fatalf("%+v", topic)
	}
	for n, p := range topic.Partitions {
		if p.Leader < 0 || p.Leader != p.Replicas[0] || !sameIDs(p.ISR, p.Replicas) || p.LeaderEpoch != 0 {
			t.Errorf("partition %d: %+v", n, p)
		}
	}
	if got := next.Configs(ConfigResource{ResourceTopic, "t"}); len(got) != 1 || got["retention.ms"] != "5" {
		// CFGAPI-03: defaults aren't copied
		t.Errorf("settings %v", got)
	}
}

func TestCreateTopics_META_30_validate_only_creates_nothing(t *testing.T) {
	img := adminImage(t, 1)
	got, next := decide[[]CreatedTopic](t, img,
		CreateTopics{ValidateOnly: true, Topics: []NewTopic{newTopic("t", 3, 1), newTopic("bad name", 1, 1)}})
	if next.NumTopics() != 0 || got[0].Partitions != 3 || got[0].Err != nil || got[1].Err == nil {
		t.Errorf("%d topics, rows %+v", next.NumTopics(), got)
	}
}

func TestCreateTopics_META_25_replicas_are_clamped_where_wanted(t *testing.T) {
	topic := newTopic("t", 1, 3)
	topic.ClampReplicas = true
	got, next := decide[[]CreatedTopic](t, adminImage(t, 1), CreateTopics{Topics: []NewTopic{topic}})
	if got[0].Err != nil || got[0].Clamped != 3 || got[0].Replicas != 1 ||
		len(next.Topic("t").Partitions[0].Replicas) != 1 {
		t.Errorf("%+v", got[0])
	}
}

func TestCreateTopics_META_35_bounds(t *testing.T) {
	img := adminImage(t, 1)
	got, _ := decide[[]CreatedTopic](t, img,
		CreateTopics{Topics: []NewTopic{newTopic("t", 6000, 1), newTopic("u", 6000, 1)}})
	for _, r := range got {
		wantAPIError(t, r.Err, kerr.PolicyViolation, "Excessively large number of partitions per request.")
	}
	_, img = decide[[]CreatedTopic](t, img, CreateTopics{Topics: []NewTopic{newTopic("t1", MaxPartitionsPerRequest, 1)}})
	if img.NumPartitions() != MaxPartitionsPerRequest {
		t.Fatalf("%d partitions", img.NumPartitions())
	}
	full := Image{Index: img.Index, brokers: img.brokers, topicsByName: img.topicsByName, topicsByID: img.topicsByID,
		partitions: MaxPartitionsPerCluster}
	got, _ = decide[[]CreatedTopic](t, &full, CreateTopics{Topics: []NewTopic{newTopic("more", 1, 1)}})
	wantAPIError(t, got[0].Err, kerr.InvalidPartitions,
		"The cluster would have 200001 partitions; the limit is 200000.")
	grown, _ := decide[[]GrownTopic](t, &full,
		CreatePartitions{Topics: []MorePartitions{{Topic: "t1", Total: MaxPartitionsPerRequest + 1}}})
	wantAPIError(t, grown[0].Err, kerr.InvalidPartitions, "")
}

func TestInternalTopics_META_07_15_have_their_own_settings(t *testing.T) {
	img := adminImage(t, 1)
	static := staticOf(t, "offsets.topic.num.partitions", "7", "offsets.topic.segment.bytes", "2000000",
		"transaction.state.log.segment.bytes", "2000")
	for name, want := range map[string]struct {
		partitions int
		settings   map[string]string
	}{
		ConsumerOffsetsTopic: {7, map[string]string{"cleanup.policy": "compact", "compression.type": "producer",
			"segment.bytes": "2000000"}},
		TransactionStateTopic: {50, map[string]string{"cleanup.policy": "compact", "compression.type": "uncompressed",
			"segment.bytes": "1048576", "min.insync.replicas": "1", "unclean.leader.election.enable": "false"}},
		ShareGroupStateTopic: {50, map[string]string{"cleanup.policy": "delete", "compression.type": "producer",
			"segment.bytes": "104857600", "min.insync.replicas": "1", "retention.ms": "-1"}},
	} {
		topic, ok := InternalTopic(name, static, img)
		if !ok || !IsInternalTopic(name) {
			t.Fatalf("%s isn't internal", name)
		}
		got, next := decideOn[[]CreatedTopic](t, img, static, CreateTopics{Topics: []NewTopic{topic}})
		if got[0].Err != nil || len(next.Topic(name).Partitions) != want.partitions || got[0].Replicas != 1 ||
			got[0].Clamped != 3 {
			t.Errorf("%s: %+v", name, got[0])
		}
		if settings := next.Configs(ConfigResource{ResourceTopic, name}); fmt.Sprint(settings) != fmt.Sprint(want.settings) {
			t.Errorf("%s has %v, want %v", name, settings, want.settings)
		}
	}
	if _, ok := InternalTopic("t", static, img); ok {
		t.Error("t is no internal topic")
	}
}

// With two replicas that both have to be in sync, the next broker that stops would stop all groups.
func TestInternalTopic_has_replicas_on_brokers_that_are_down(t *testing.T) {
	img, static := adminImage(t, 3), staticOf(t)
	img.brokers[3].Fenced = true
	for _, name := range []string{ConsumerOffsetsTopic, TransactionStateTopic, ShareGroupStateTopic} {
		topic, _ := InternalTopic(name, static, img)
		_, next := decideOn[[]CreatedTopic](t, img, static, CreateTopics{Topics: []NewTopic{topic}})
		for n, p := range next.Topic(name).Partitions {
			if len(p.Replicas) != 3 || len(p.ISR) != 2 || p.Leader == 3 {
				t.Fatalf("%s-%d: %+v", name, n, p)
			}
		}
	}
}

func noneCordoned(int32) bool { return false }

func TestPlacement_REPL_11_spreads_replicas(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		brokers, racks := rapid.IntRange(1, 9).Draw(t, "brokers"), rapid.IntRange(1, 4).Draw(t, "racks")
		img := &Image{brokers: map[int32]*BrokerInfo{}}
		seen := map[string]bool{}
		for id := range brokers {
			rack := fmt.Sprint("r", rapid.IntRange(1, racks).Draw(t, "rack"))
			seen[rack] = true
			img.brokers[int32(id)] = &BrokerInfo{ID: int32(id), Rack: &rack}
		}
		replicas := rapid.IntRange(1, brokers).Draw(t, "replicas")
		p, rejected := newPlacement(img, replicas, noneCordoned)
		if rejected != nil {
			t.Fatal(rejected)
		}
		start := rapid.IntRange(0, 1000).Draw(t, "start")
		leads := map[int32]int{}
		for n := range brokers * 4 {
			placed := p.place(start+n, replicas)
			sorted := slices.Sorted(slices.Values(placed))
			if len(placed) != replicas || len(slices.Compact(sorted)) != replicas {
				t.Fatalf("placed %v", placed)
			}
			used := map[string]bool{}
			for _, id := range placed {
				used[*img.brokers[id].Rack] = true
			}
			if len(used) < min(replicas, len(seen)) {
				t.Fatalf("placed %v in %d racks of %d", placed, len(used), len(seen))
			}
			leads[placed[0]]++

			has := placed[:rapid.IntRange(1, replicas).Draw(t, "has")]
			grown := p.grown(start+n, has, replicas)
			used = map[string]bool{}
			for _, id := range grown {
				used[*img.brokers[id].Rack] = true
			}
			if len(grown) != replicas || len(slices.Compact(slices.Sorted(slices.Values(grown)))) != replicas ||
				!containsIDs(grown, has) || len(used) < min(replicas, len(seen)) {
				t.Fatalf("%v grew to %v in %d racks of %d", has, grown, len(used), len(seen))
			}
		}
		for id, n := range leads {
			if n != 4 {
				t.Fatalf("broker %d leads %d partitions of %d", id, n, brokers*4)
			}
		}
	})
}

func TestPlacement_followers_of_a_leader_are_spread(t *testing.T) {
	img := &Image{brokers: map[int32]*BrokerInfo{}}
	for id := range int32(4) {
		img.brokers[id] = &BrokerInfo{ID: id}
	}
	p, _ := newPlacement(img, 2, noneCordoned)
	pairs := map[[2]int32]int{}
	for n := range 4 * 3 * 2 {
		placed := p.place(n, 2)
		pairs[[2]int32{placed[0], placed[1]}]++
	}
	for pair, n := range pairs {
		if n != 2 {
			t.Errorf("%v are together %d times", pair, n)
		}
	}
	if len(pairs) != 4*3 {
		t.Errorf("%d pairs", len(pairs))
	}
}

func TestPlacement_REPL_11_brokers_that_stop_come_last_and_have_nothing_in_sync(t *testing.T) {
	img := adminImage(t, 3)
	stopping := *img.Broker(1)
	stopping.Draining = true
	img, _ = mustApply(t, img, BrokerRecord{stopping})
	got, next := decide[[]CreatedTopic](t, img, CreateTopics{Topics: []NewTopic{newTopic("t", 6, 3)}})
	wantAPIError(t, got[0].Err, nil, "")
	for _, p := range next.Topic("t").Partitions {
		if p.Replicas[2] != 1 || p.Leader == 1 || slices.Contains(p.ISR, 1) || len(p.ISR) != 2 {
			t.Errorf("%+v", p)
		}
	}
	cordoned := ConfigRecord{ConfigResource{ResourceBroker, "2"}, "cordoned.log.dirs", new("*")}
	img, _ = mustApply(t, img, cordoned)
	got, _ = decide[[]CreatedTopic](t, img, CreateTopics{Topics: []NewTopic{newTopic("t", 1, 3)}})
	wantAPIError(t, got[0].Err, kerr.InvalidReplicationFactor, "")
	got, next = decide[[]CreatedTopic](t, img, CreateTopics{Topics: []NewTopic{newTopic("t", 1, 2)}})
	wantAPIError(t, got[0].Err, nil, "")
	if p := next.Topic("t").Partitions[0]; !sameIDs(p.Replicas, []int32{3, 1}) {
		t.Errorf("%+v", p)
	}
}

func TestPlacement_fenced_brokers_come_last(t *testing.T) {
	img := &Image{brokers: map[int32]*BrokerInfo{1: {ID: 1, Fenced: true}, 2: {ID: 2}}}
	p, rejected := newPlacement(img, 2, noneCordoned)
	if rejected != nil {
		t.Fatal(rejected)
	}
	placed := p.place(0, 2)
	info, ok := newPartition(img, placed)
	if !ok || !sameIDs(placed, []int32{2, 1}) || !sameIDs(info.ISR, []int32{2}) || info.Leader != 2 {
		t.Errorf("placed %v, partition %+v", placed, info)
	}
	img.brokers[2].Fenced = true
	if _, rejected := newPlacement(img, 1, noneCordoned); rejected == nil {
		t.Error("nobody can lead")
	}
}

func TestDeleteTopics_META_27_33(t *testing.T) {
	img := adminImage(t, 1, topicRecords("a", 1, 1)...)
	img, _ = mustApply(t, img, topicRecords("b", 2, 2)...)
	a, b := img.Topic("a").ID, img.Topic("b").ID
	nobody := TopicID{5}
	type row struct {
		name  string
		id    TopicID
		kafka *kerr.Error
		text  string
	}
	for name, c := range map[string]struct {
		topics []TopicRef
		rows   []row
		left   int
	}{
		"by name": {[]TopicRef{{Name: new("a")}}, []row{{"a", a, nil, ""}}, 1},
		"by id":   {[]TopicRef{{ID: b}}, []row{{"b", b, nil, ""}}, 1},
		"unknown name": {[]TopicRef{{Name: new("bad name")}},
			[]row{{"bad name", TopicID{}, kerr.UnknownTopicOrPartition, "This server does not host this topic-partition."}}, 2},
		"unknown id": {[]TopicRef{{ID: nobody}},
			[]row{{"", nobody, kerr.UnknownTopicID, "This server does not host this topic ID."}}, 2},
		"neither": {[]TopicRef{{}},
			[]row{{"", TopicID{}, kerr.InvalidRequest, "Neither topic name nor id were specified."}}, 2},
		"both": {[]TopicRef{{Name: new("a"), ID: a}},
			[]row{{"a", a, kerr.InvalidRequest, "You may not specify both topic name and topic id."}}, 2},
		"name twice": {[]TopicRef{{Name: new("a")}, {Name: new("a")}, {Name: new("b")}},
			[]row{{"a", TopicID{}, kerr.InvalidRequest, "Duplicate topic name."}, {"b", b, nil, ""}}, 1},
		"id three times": {[]TopicRef{{ID: a}, {ID: a}, {ID: a}},
			[]row{{"", a, kerr.InvalidRequest, "Duplicate topic id."}}, 2},
		"name and its id": {[]TopicRef{{Name: new("a")}, {ID: a}},
			[]row{{"a", a, kerr.InvalidRequest, "The provided topic name maps to an ID that was already supplied."}}, 2},
		"id, then its name": {[]TopicRef{{ID: a}, {Name: new("a")}}, []row{{"a", a, kerr.InvalidRequest, ""}}, 2},
		"several":           {[]TopicRef{{Name: new("a")}, {ID: b}}, []row{{"a", a, nil, ""}, {"b", b, nil, ""}}, 0},
		"good beside a miss": {[]TopicRef{{Name: new("x")}, {Name: new("b")}},
			[]row{{"x", TopicID{}, kerr.UnknownTopicOrPartition, ""}, {"b", b, nil, ""}}, 1},
	} {
		t.Run(name, func(t *testing.T) {
			got, next := decide[[]DeletedTopic](t, img, DeleteTopics{Topics: c.topics})
			if len(got) != len(c.rows) {
				t.Fatalf("%d rows, want %d: %+v", len(got), len(c.rows), got)
			}
			for i, want := range c.rows {
				if name := got[i].Name; (name == nil) != (want.name == "") || name != nil && *name != want.name ||
					got[i].ID != want.id {
					t.Errorf("row %d is of %v %x", i, name, got[i].ID)
				}
				wantAPIError(t, got[i].Err, want.kafka, want.text)
			}
			if next.NumTopics() != c.left {
				t.Errorf("%d topics are left, want %d", next.NumTopics(), c.left)
			}
		})
	}
}

func TestDeleteTopics_META_14_34_name_and_settings_are_free_again(t *testing.T) {
	img := adminImage(t, 1)
	_, img = decide[[]CreatedTopic](t, img, CreateTopics{Topics: []NewTopic{newTopic("a.b", 1, 1, "retention.ms", "5")}})
	_, img = decide[[]DeletedTopic](t, img, DeleteTopics{Topics: []TopicRef{{Name: new("a.b")}}})
	got, img := decide[[]CreatedTopic](t, img, CreateTopics{Topics: []NewTopic{newTopic("a_b", 1, 1)}})
	if got[0].Err != nil || len(img.Configs(ConfigResource{ResourceTopic, "a.b"})) != 0 {
		t.Errorf("%v, settings left %v", got[0].Err, img.Configs(ConfigResource{ResourceTopic, "a.b"}))
	}
}

func TestCreatePartitions_META_35(t *testing.T) {
	img := adminImage(t, 2, topicRecords("t", 1, 2)...)
	replicas := len(img.Topic("t").Partitions[0].Replicas)
	one := make([]int32, replicas)
	for i := range one {
		one[i] = int32(i + 1)
	}
	for name, c := range map[string]struct {
		grow  MorePartitions
		kafka *kerr.Error
		text  string
	}{
		"more": {MorePartitions{"t", 5, nil}, nil, ""},
		"same": {MorePartitions{"t", 2, nil}, kerr.InvalidPartitions, "Topic already has 2 partition(s)."},
		"fewer": {MorePartitions{"t", 1, nil}, kerr.InvalidPartitions,
			"The topic t currently has 2 partition(s); 1 would not be an increase."},
		"negative": {MorePartitions{"t", -1, nil}, kerr.InvalidPartitions,
			"The topic t currently has 2 partition(s); -1 would not be an increase."},
		"missing": {MorePartitions{"x", 3, nil}, kerr.UnknownTopicOrPartition, ""},
		"far too many": {MorePartitions{"t", MaxPartitionsPerRequest + 3, nil}, kerr.PolicyViolation,
			"Excessively large number of additional partitions per request."},
		"assigned": {MorePartitions{"t", 3, [][]int32{one}}, nil, ""},
		"assigned too few": {MorePartitions{"t", 4, [][]int32{one}}, kerr.InvalidReplicaAssignment,
			"Attempted to add 2 additional partition(s), but only 1 assignment(s) were specified."},
		"assigned stranger": {MorePartitions{"t", 3, [][]int32{{999}}}, kerr.InvalidReplicaAssignment,
			"The manual partition assignment includes broker 999, but no such broker is registered."},
	} {
		t.Run(name, func(t *testing.T) {
			got, next := decide[[]GrownTopic](t, img, CreatePartitions{Topics: []MorePartitions{c.grow}})
			wantAPIError(t, got[0].Err, c.kafka, c.text)
			want := 2
			if c.kafka == nil {
				want = int(c.grow.Total)
			}
			if n := len(next.Topic("t").Partitions); n != want {
				t.Errorf("%d partitions, want %d", n, want)
			}
		})
	}
	// The number of partitions decides where a coordinator finds its data.
	t.Run("internal topics don't grow", func(t *testing.T) {
		for _, name := range []string{ConsumerOffsetsTopic, TransactionStateTopic, ShareGroupStateTopic} {
			img := adminImage(t, 2, topicRecords(name, 1, 2)...)
			got, next := decide[[]GrownTopic](t, img, CreatePartitions{Topics: []MorePartitions{{name, 3, nil}}})
			if r := got[0].Err; r == nil || r.Kafka != kerr.InvalidRequest || len(next.Topic(name).Partitions) != 2 {
				t.Errorf("%s: %+v", name, r)
			}
		}
	})
	t.Run("validating adds none", func(t *testing.T) {
		got, next := decide[[]GrownTopic](t, img,
			CreatePartitions{ValidateOnly: true, Topics: []MorePartitions{{"t", 5, nil}}})
		if got[0].Err != nil || len(next.Topic("t").Partitions) != 2 {
			t.Errorf("%+v", got)
		}
	})
	t.Run("twice", func(t *testing.T) {
		got, _ := decide[[]GrownTopic](t, img, CreatePartitions{Topics: []MorePartitions{{"t", 5, nil}, {"t", 6, nil}}})
		if len(got) != 1 {
			t.Fatalf("%d rows", len(got))
		}
		wantAPIError(t, got[0].Err, kerr.InvalidRequest, "Duplicate topic name.")
	})
}

func TestUpdateFeatures_ADM_05(t *testing.T) {
	img := adminImage(t, 1, FeatureRecord{"transaction.version", 2}, FeatureRecord{FeatureMetadataVersion, 33})
	const all = "The update failed for all features since the following feature had an error: "
	for name, c := range map[string]struct {
		update FeatureUpdate
		text   string
	}{
		"same level": {FeatureUpdate{"transaction.version", 2, Upgrade}, ""},
		"downgrade":  {FeatureUpdate{"transaction.version", 1, SafeDowngrade}, ""},
		"downgrade as upgrade": {FeatureUpdate{"transaction.version", 1, Upgrade},
			"Invalid update version 1 for feature transaction.version. Can't downgrade the version of this feature without " +
				"setting the upgrade type to either safe or unsafe downgrade."},
		"too high": {FeatureUpdate{FeatureMetadataVersion, 999, Upgrade},
			"Invalid update version 999 for feature metadata.version. Local controller 1 only supports versions 7-33"},
		"unknown": {FeatureUpdate{"no.such.feature", 1, Upgrade},
			"Invalid update version 1 for feature no.such.feature. Local controller 1 does not support this feature."},
		"unknown to nothing": {FeatureUpdate{"no.such.feature", 0, SafeDowngrade},
			"Invalid update version 0 for feature no.such.feature. Feature no.such.feature not found."},
		"kraft up": {FeatureUpdate{"kraft.version", 1, Upgrade},
			"Invalid update version 1 for feature kraft.version. The voters of this cluster's metadata quorum cannot be " +
				"changed."},
		"up by a downgrade": {FeatureUpdate{"kraft.version", 1, SafeDowngrade},
			"Invalid update version 1 for feature kraft.version. Can't downgrade to a newer version."},
		"negative": {FeatureUpdate{"group.version", -1, Upgrade},
			"Invalid update version -1 for feature group.version. A feature version cannot be less than 0."},
		"unknown type": {FeatureUpdate{"group.version", 1, 7},
			"Invalid update version 1 for feature group.version. The controller does not support the given upgrade type."},
		"metadata down": {FeatureUpdate{FeatureMetadataVersion, 20, SafeDowngrade},
			"Unsupported metadata.version downgrade from 33 to 20. Refusing to perform the requested downgrade because it " +
				"might delete metadata information."},
	} {
		t.Run(name, func(t *testing.T) {
			good := FeatureUpdate{"share.version", 2, Upgrade}
			d, err := UpdateFeatures{Updates: []FeatureUpdate{good, c.update}}.Decide(img, adminEnv())
			if c.text == "" {
				if err != nil {
					t.Error(err)
				}
				return
			}
			if r := apiErrorOf(err); r.Kafka != kerr.InvalidUpdateVersion || r.Message != all+c.text || d.Records != nil {
				t.Errorf("error %v, records %v", err, d.Records)
			}
		})
	}
}
