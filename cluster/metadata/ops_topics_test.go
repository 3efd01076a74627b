package metadata

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp/cmpopts"
	"github.com/twmb/franz-go/pkg/kerr"
	"pgregory.net/rapid"

	"github.com/kbroker/kbroker/internal/testutil/expect"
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

func TestCreateTopics_META_24_25_26_27_28_29_rejects_invalid_topics(t *testing.T) {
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
			checkAPIError(t, "CreateTopics", got[0].Err, c.kafka, c.text)
			want := 0
			if c.kafka == nil {
				want = 1
			}
			expect.Equal(t, "created topics", next.NumTopics()-img.NumTopics(), want)
		})
	}
}

func TestCreateTopics_META_27_same_name_twice_has_one_row(t *testing.T) {
	op := CreateTopics{Topics: []NewTopic{newTopic("t", 1, 1), newTopic("u", 1, 1), newTopic("t", 2, 1)}}
	got, next := decide[[]CreatedTopic](t, adminImage(t, 1), op)

	expect.RequireEqual(t, "rows", len(got), 2)
	expect.RequireEqual(t, "topics of the rows", []string{got[0].Name, got[1].Name}, []string{"t", "u"})
	checkAPIError(t, "the repeated topic", got[0].Err, kerr.InvalidRequest, "Duplicate topic name.")
	checkAPIError(t, "the other topic", got[1].Err, nil, "")
	expect.Equal(t, "created topics", next.TopicNames(), []string{"u"})
}

// As measured on Kafka: names collide only with existing topics.
func TestCreateTopics_META_26_colliding_names_of_one_request_are_both_created(t *testing.T) {
	_, next := decide[[]CreatedTopic](t, adminImage(t, 1),
		CreateTopics{Topics: []NewTopic{newTopic("a.b", 1, 1), newTopic("a_b", 1, 1)}})
	expect.Equal(t, "created topics", next.NumTopics(), 2)
}

func TestCreateTopics_META_24_31_applies_defaults_and_stores_only_given_configs(t *testing.T) {
	static := staticOf(t, "num.partitions", "3", "default.replication.factor", "2")
	got, next := decideOn[[]CreatedTopic](t, adminImage(t, 2), static,
		CreateTopics{Topics: []NewTopic{newTopic("t", -1, -1, "retention.ms", "5")}})

	configs := map[string]string{"retention.ms": "5"}
	expect.RequireEqual(t, "response", got[0], CreatedTopic{Name: "t", Partitions: 3, Replicas: 2, Configs: configs},
		cmpopts.IgnoreFields(CreatedTopic{}, "ID"))

	topic := next.Topic("t")
	expect.Equal(t, "topic ID in the image", topic.ID, got[0].ID)
	expect.Equal(t, "partitions in the image", len(topic.Partitions), 3)
	for n, p := range topic.Partitions {
		if p.Leader < 0 || p.Leader != p.Replicas[0] {
			t.Errorf("leader of partition %d: got %d, want the first of the replicas %v", n, p.Leader, p.Replicas)
		}
		expect.Equal(t, fmt.Sprint("ISR of partition ", n), p.ISR, p.Replicas)
		expect.Equal(t, fmt.Sprint("leader epoch of partition ", n), p.LeaderEpoch, 0)
	}
	// CFGAPI-03: defaults aren't copied.
	expect.Equal(t, "stored configs", next.Configs(ConfigResource{ResourceTopic, "t"}), configs)
}

func TestCreateTopics_META_30_validate_only_creates_nothing(t *testing.T) {
	img := adminImage(t, 1)
	got, next := decide[[]CreatedTopic](t, img,
		CreateTopics{ValidateOnly: true, Topics: []NewTopic{newTopic("t", 3, 1), newTopic("bad name", 1, 1)}})
	expect.Equal(t, "created topics", next.NumTopics(), 0)
	checkAPIError(t, "the valid topic", got[0].Err, nil, "")
	expect.Equal(t, "partitions of the valid topic", got[0].Partitions, 3)
	checkAPIError(t, "the invalid topic", got[1].Err, kerr.InvalidTopicException, "")
}

func TestCreateTopics_META_25_replicas_are_clamped_where_wanted(t *testing.T) {
	topic := newTopic("t", 1, 3)
	topic.ClampReplicas = true
	got, next := decide[[]CreatedTopic](t, adminImage(t, 1), CreateTopics{Topics: []NewTopic{topic}})
	checkAPIError(t, "CreateTopics", got[0].Err, nil, "")
	expect.Equal(t, "replication factor before clamping", got[0].Clamped, 3)
	expect.RequireEqual(t, "replication factor", got[0].Replicas, 1)
	expect.Equal(t, "replicas", next.Topic("t").Partitions[0].Replicas, []int32{1})
}

func TestCreateTopics_META_35_bounds_partitions_per_request_and_per_cluster(t *testing.T) {
	img := adminImage(t, 1)
	got, _ := decide[[]CreatedTopic](t, img,
		CreateTopics{Topics: []NewTopic{newTopic("t", 6000, 1), newTopic("u", 6000, 1)}})
	for _, r := range got {
		checkAPIError(t, "topic "+r.Name+" of too large a request", r.Err, kerr.PolicyViolation,
			"Excessively large number of partitions per request.")
	}

	_, img = decide[[]CreatedTopic](t, img, CreateTopics{Topics: []NewTopic{newTopic("t1", MaxPartitionsPerRequest, 1)}})
	expect.RequireEqual(t, "partitions after the largest request", img.NumPartitions(), MaxPartitionsPerRequest)

	full := Image{Index: img.Index, brokers: img.brokers, topicsByName: img.topicsByName, topicsByID: img.topicsByID,
		partitions: MaxPartitionsPerCluster}
	got, _ = decide[[]CreatedTopic](t, &full, CreateTopics{Topics: []NewTopic{newTopic("more", 1, 1)}})
	checkAPIError(t, "CreateTopics at the cluster's limit", got[0].Err, kerr.InvalidPartitions,
		"The cluster would have 200001 partitions; the limit is 200000.")
	grown, _ := decide[[]GrownTopic](t, &full,
		CreatePartitions{Topics: []MorePartitions{{Topic: "t1", Total: MaxPartitionsPerRequest + 1}}})
	checkAPIError(t, "CreatePartitions at the cluster's limit", grown[0].Err, kerr.InvalidPartitions, "")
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
		expect.RequireEqual(t, "InternalTopic knows "+name, ok, true)
		expect.RequireEqual(t, "IsInternalTopic of "+name, IsInternalTopic(name), true)

		got, next := decideOn[[]CreatedTopic](t, img, static, CreateTopics{Topics: []NewTopic{topic}})
		if !checkAPIError(t, "creating "+name, got[0].Err, nil, "") {
			continue
		}
		expect.Equal(t, "partitions of "+name, len(next.Topic(name).Partitions), want.partitions)
		expect.Equal(t, "replication factor of "+name, got[0].Replicas, 1)
		expect.Equal(t, "replication factor before clamping of "+name, got[0].Clamped, 3)
		expect.Equal(t, "configs of "+name, next.Configs(ConfigResource{ResourceTopic, name}), want.settings)
	}

	_, ok := InternalTopic("t", static, img)
	expect.Equal(t, "InternalTopic knows t", ok, false)
}

// With two replicas that both have to be in sync, the next broker that stops would stop all groups.
func TestInternalTopic_has_replicas_on_brokers_that_are_down(t *testing.T) {
	img, static := adminImage(t, 3), staticOf(t)
	img.brokers[3].Fenced = true
	for _, name := range []string{ConsumerOffsetsTopic, TransactionStateTopic, ShareGroupStateTopic} {
		topic, _ := InternalTopic(name, static, img)
		_, next := decideOn[[]CreatedTopic](t, img, static, CreateTopics{Topics: []NewTopic{topic}})
		for n, p := range next.Topic(name).Partitions {
			checkPlacedOnFencedBroker(t, fmt.Sprintf("%s-%d", name, n), p, 3)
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
			t.Fatalf("newPlacement: got the error %q, want none", rejected)
		}
		checkSpread := func(what string, ids []int32) {
			t.Helper()
			distinct := len(slices.Compact(slices.Sorted(slices.Values(ids))))
			if len(ids) != replicas || distinct != replicas {
				t.Fatalf("%s: got %v, want %d different brokers", what, ids, replicas)
			}
			used := map[string]bool{}
			for _, id := range ids {
				used[*img.brokers[id].Rack] = true
			}
			if want := min(replicas, len(seen)); len(used) < want {
				t.Fatalf("racks of the %s %v: got %d, want %d", what, ids, len(used), want)
			}
		}

		start := rapid.IntRange(0, 1000).Draw(t, "start")
		leads := map[int32]int{}
		for n := range brokers * 4 {
			placed := p.place(start+n, replicas)
			checkSpread("placed replicas", placed)
			leads[placed[0]]++

			has := placed[:rapid.IntRange(1, replicas).Draw(t, "has")]
			grown := p.grown(start+n, has, replicas)
			checkSpread("grown replicas", grown)
			if !containsIDs(grown, has) {
				t.Fatalf("grown replicas: got %v, want them to include %v", grown, has)
			}
		}
		for id, n := range leads {
			expect.RequireEqual(t, fmt.Sprintf("partitions that broker %d leads, of %d", id, brokers*4), n, 4)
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
		expect.Equal(t, fmt.Sprint("partitions with the replicas ", pair), n, 2)
	}
	expect.Equal(t, "different pairs of leader and follower", len(pairs), 4*3)
}

func TestPlacement_REPL_11_brokers_that_stop_come_last_and_have_nothing_in_sync(t *testing.T) {
	img := adminImage(t, 3)
	stopping := *img.Broker(1)
	stopping.Draining = true
	img, _ = mustApply(t, img, BrokerRecord{stopping})

	got, next := decide[[]CreatedTopic](t, img, CreateTopics{Topics: []NewTopic{newTopic("t", 6, 3)}})
	checkAPIError(t, "three replicas with a draining broker", got[0].Err, nil, "")
	for n, p := range next.Topic("t").Partitions {
		expect.Equal(t, fmt.Sprint("last replica of partition ", n), p.Replicas[2], 1)
		expect.Equal(t, fmt.Sprint("sorted ISR of partition ", n), slices.Sorted(slices.Values(p.ISR)), []int32{2, 3})
		if p.Leader == 1 {
			t.Errorf("leader of partition %d: got the draining broker 1, want another", n)
		}
	}

	cordoned := ConfigRecord{ConfigResource{ResourceBroker, "2"}, "cordoned.log.dirs", new("*")}
	img, _ = mustApply(t, img, cordoned)
	got, _ = decide[[]CreatedTopic](t, img, CreateTopics{Topics: []NewTopic{newTopic("t", 1, 3)}})
	checkAPIError(t, "three replicas with a cordoned broker", got[0].Err, kerr.InvalidReplicationFactor, "")
	got, next = decide[[]CreatedTopic](t, img, CreateTopics{Topics: []NewTopic{newTopic("t", 1, 2)}})
	checkAPIError(t, "two replicas with a cordoned broker", got[0].Err, nil, "")
	expect.Equal(t, "replicas with a cordoned broker", next.Topic("t").Partitions[0].Replicas, []int32{3, 1})
}

func TestPlacement_fenced_brokers_come_last(t *testing.T) {
	img := &Image{brokers: map[int32]*BrokerInfo{1: {ID: 1, Fenced: true}, 2: {ID: 2}}}
	p, rejected := newPlacement(img, 2, noneCordoned)
	if rejected != nil {
		t.Fatalf("newPlacement: got the error %q, want none", rejected)
	}
	placed := p.place(0, 2)
	info, ok := newPartition(img, placed)
	expect.Equal(t, "replicas", placed, []int32{2, 1})
	expect.Equal(t, "newPartition has found a leader", ok, true)
	expect.Equal(t, "ISR", info.ISR, []int32{2})
	expect.Equal(t, "leader", info.Leader, 2)

	img.brokers[2].Fenced = true
	if _, rejected := newPlacement(img, 1, noneCordoned); rejected == nil {
		t.Error("newPlacement with all brokers fenced: got no error, want one")
	}
}

func TestDeleteTopics_META_27_33_deletes_by_name_or_ID_and_rejects_duplicates(t *testing.T) {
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
				t.Fatalf("rows: got %d, want %d: %+v", len(got), len(c.rows), got)
			}
			for i, want := range c.rows {
				var wantName *string
				if want.name != "" {
					wantName = &want.name
				}
				expect.Equal(t, fmt.Sprint("name in row ", i), got[i].Name, wantName)
				expect.Equal(t, fmt.Sprint("topic ID in row ", i), got[i].ID, want.id)
				checkAPIError(t, fmt.Sprint("row ", i), got[i].Err, want.kafka, want.text)
			}
			expect.Equal(t, "topics left", next.NumTopics(), c.left)
		})
	}
}

func TestDeleteTopics_META_14_34_name_and_settings_are_free_again(t *testing.T) {
	img := adminImage(t, 1)
	_, img = decide[[]CreatedTopic](t, img, CreateTopics{Topics: []NewTopic{newTopic("a.b", 1, 1, "retention.ms", "5")}})
	_, img = decide[[]DeletedTopic](t, img, DeleteTopics{Topics: []TopicRef{{Name: new("a.b")}}})
	got, img := decide[[]CreatedTopic](t, img, CreateTopics{Topics: []NewTopic{newTopic("a_b", 1, 1)}})
	checkAPIError(t, "creating a_b after the deletion of a.b", got[0].Err, nil, "")
	expect.Equal(t, "configs of the deleted topic", img.Configs(ConfigResource{ResourceTopic, "a.b"}), nil,
		cmpopts.EquateEmpty())
}

func TestCreatePartitions_META_35_accepts_only_a_valid_increase(t *testing.T) {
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
			checkAPIError(t, "CreatePartitions", got[0].Err, c.kafka, c.text)
			want := 2
			if c.kafka == nil {
				want = int(c.grow.Total)
			}
			expect.Equal(t, "partitions", len(next.Topic("t").Partitions), want)
		})
	}
	// The number of partitions decides where a coordinator finds its data.
	t.Run("internal topics don't grow", func(t *testing.T) {
		for _, name := range []string{ConsumerOffsetsTopic, TransactionStateTopic, ShareGroupStateTopic} {
			img := adminImage(t, 2, topicRecords(name, 1, 2)...)
			got, next := decide[[]GrownTopic](t, img, CreatePartitions{Topics: []MorePartitions{{name, 3, nil}}})
			checkAPIError(t, "CreatePartitions for "+name, got[0].Err, kerr.InvalidRequest, "")
			expect.Equal(t, "partitions of "+name, len(next.Topic(name).Partitions), 2)
		}
	})
	t.Run("validating adds none", func(t *testing.T) {
		got, next := decide[[]GrownTopic](t, img,
			CreatePartitions{ValidateOnly: true, Topics: []MorePartitions{{"t", 5, nil}}})
		checkAPIError(t, "CreatePartitions", got[0].Err, nil, "")
		expect.Equal(t, "partitions", len(next.Topic("t").Partitions), 2)
	})
	t.Run("twice", func(t *testing.T) {
		got, _ := decide[[]GrownTopic](t, img, CreatePartitions{Topics: []MorePartitions{{"t", 5, nil}, {"t", 6, nil}}})
		expect.RequireEqual(t, "rows", len(got), 1)
		checkAPIError(t, "CreatePartitions", got[0].Err, kerr.InvalidRequest, "Duplicate topic name.")
	})
}

func TestUpdateFeatures_ADM_05_one_invalid_update_fails_all(t *testing.T) {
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
				expect.ErrorIs(t, "UpdateFeatures", err, nil)
				return
			}
			checkRejection(t, "UpdateFeatures", err, kerr.InvalidUpdateVersion, all+c.text)
			expect.Equal(t, "records", d.Records, nil)
		})
	}
}
