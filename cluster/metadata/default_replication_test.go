package metadata

import (
	"strconv"
	"testing"

	"github.com/kbroker/kbroker/internal/config"
)

// formatted returns a cluster of this many brokers with the min.insync.replicas that it was formatted with.
func formatted(t testing.TB, brokers int, minISR string, more ...Record) *Image {
	t.Helper()
	return adminImage(t, brokers,
		append([]Record{ConfigRecord{Resource: clusterDefaults, Key: MinInsyncReplicas, Value: &minISR}}, more...)...)
}

func minISROf(img *Image, static *config.Static, topic string) int {
	return MinInSyncReplicasOf(img.Layers(static, 1, topic))
}

func TestCreateTopics_META_07_24_default_replicas_go_with_the_brokers(t *testing.T) {
	for brokers, want := range map[int][2]int{1: {1, 1}, 2: {2, 1}, 3: {3, 2}, 5: {3, 2}} {
		t.Run(strconv.Itoa(brokers), func(t *testing.T) {
			img := formatted(t, brokers, strconv.Itoa(InitialMinISR(brokers, nil)))
			got, next := decide[[]CreatedTopic](t, img, CreateTopics{Topics: []NewTopic{newTopic("t", 1, -1)}})
			if got[0].Err != nil || int(got[0].Replicas) != want[0] || len(got[0].Configs) != 0 ||
				minISROf(next, nil, "t") != want[1] {
				t.Errorf("%+v, min.insync.replicas %d; want %v", got[0], minISROf(next, nil, "t"), want)
			}
		})
	}
}

// Topics that are created while a broker restarts get replicas on it, too.
func TestCreateTopics_default_replicas_count_who_is_away(t *testing.T) {
	img := formatted(t, 3, "2", BrokerRecord{BrokerInfo{ID: 2, Epoch: 1, Fenced: true}})
	clamped := newTopic("asked", 1, 3)
	clamped.ClampReplicas = true
	_, next := decide[[]CreatedTopic](t, img, CreateTopics{Topics: []NewTopic{newTopic("default", 1, -1), clamped}})
	for _, name := range []string{"default", "asked"} {
		if p := next.Topic(name).Partitions[0]; len(p.Replicas) != 3 || len(p.ISR) != 2 || p.Leader == 2 {
			t.Errorf("%s: %+v", name, p)
		}
	}
}

func TestCreateTopics_a_cordon_does_not_lower_the_replication_factor(t *testing.T) {
	all := "*"
	img := formatted(t, 3, "2", ConfigRecord{Resource: ConfigResource{ResourceBroker, "3"}, Key: "cordoned.log.dirs",
		Value: &all})
	clamped := newTopic("clamped", 1, 3)
	clamped.ClampReplicas = true
	got, _ := decide[[]CreatedTopic](t, img,
		CreateTopics{Topics: []NewTopic{newTopic("default", 1, -1), clamped, newTopic("two", 1, 2)}})
	if got[0].Err == nil || got[1].Err == nil || got[2].Err != nil {
		t.Errorf("%+v", got)
	}
}

func TestMinISR_grows_with_the_cluster(t *testing.T) {
	own := func(topic, value string) Record {
		return ConfigRecord{Resource: ConfigResource{ResourceTopic, topic}, Key: MinInsyncReplicas, Value: &value}
	}
	topic := func(name string, id byte, replicas ...int32) []Record {
		return []Record{TopicRecord{Name: name, ID: TopicID{id}},
			PartitionRecord{TopicID: TopicID{id}, PartitionInfo: PartitionInfo{Replicas: replicas, ISR: replicas,
				Leader: replicas[0]}}}
	}
	for name, c := range map[string]struct {
		minISR string
		static *config.Static
		before []Record
		// The expected min.insync.replicas: cluster is the cluster's setting afterwards, old that of topic "old", made
		// that of a new topic.
		cluster   string
		old, made int
	}{
		// with one replica, min.insync.replicas counts as 1: PROD-24
		"old topics with one replica":            {"1", nil, topic("old", 1, 1), "2", 2, 2},
		"an old topic with three stays as it is": {"1", nil, topic("old", 1, 1, 2, 3), "1", 1, 2},
		"an old topic that has a setting of its own": {"1", nil, append(topic("old", 1, 1, 2, 3), own("old", "1")), "2", 1,
			2},
		"started with 1": {"1", staticOf(t, MinInsyncReplicas, "1"), topic("old", 1, 1), "1", 1,
			1},
		"started with 3": {"1", staticOf(t, MinInsyncReplicas, "3"), topic("old", 1, 1), "3", 3,
			3},
		"chosen at run time": {"3", nil, topic("old", 1, 1, 2, 3), "3", 3, 3},
	} {
		t.Run(name, func(t *testing.T) {
			img := formatted(t, 3, c.minISR, c.before...)
			_, made := decideOn[[]CreatedTopic](t, img, c.static,
				CreateTopics{Topics: []NewTopic{newTopic("new", 1, 3), newTopic("one", 1, 1)}})
			_, looked := decideOn[topicGrowth](t, img, c.static, GrowInternalTopics{})
			_, both := decideOn[[]CreatedTopic](t, looked, c.static,
				CreateTopics{Topics: []NewTopic{newTopic("new", 1, 3), newTopic("one", 1, 1)}})
			for _, img := range []*Image{made, both} {
				if got := minISROf(img, c.static, "new"); got != c.made {
					t.Errorf("a new topic has %d, want %d", got, c.made)
				}
				if len(img.Configs(ConfigResource{ResourceTopic, "one"})) > 0 {
					t.Error("a topic with one replica has settings")
				}
				if got := minISROf(img, c.static, "old"); got != c.old {
					t.Errorf("the old topic has %d, want %d", got, c.old)
				}
			}
			if got := looked.Configs(clusterDefaults)[MinInsyncReplicas]; got != c.cluster {
				t.Errorf("the cluster has %s, want %s", got, c.cluster)
			}
		})
	}
}

func TestMinISR_that_is_set_to_1_at_run_time_stays(t *testing.T) {
	for _, before := range []string{"1", "2"} {
		img := formatted(t, 3, before)
		set := AlterConfigs{Incremental: true,
			Resources: []ConfigAlteration{{Resource: clusterDefaults,
				Changes: []ConfigChange{{Key: MinInsyncReplicas, Value: new("1")}}}}}
		results, img := decide[[]*APIError](t, img, set)
		wantAPIError(t, results[0], nil, "")
		_, img = decide[topicGrowth](t, img, GrowInternalTopics{})
		_, img = decide[[]CreatedTopic](t, img, CreateTopics{Topics: []NewTopic{newTopic("t", 1, 3)}})
		if got := minISROf(img, nil, "t"); got != 1 {
			t.Errorf("it was %s, was set to 1 and is %d", before, got)
		}
	}
}

// __consumer_offsets has no setting of its own at first. If it has several replicas already, it keeps
// min.insync.replicas 1 until it has grown.
func TestMinISR_of_consumer_offsets(t *testing.T) {
	offsets := []Record{TopicRecord{Name: ConsumerOffsetsTopic, ID: TopicID{1}},
		PartitionRecord{TopicID: TopicID{1}, PartitionInfo: PartitionInfo{Replicas: []int32{1, 2}, ISR: []int32{1, 2},
			Leader: 1}}}
	_, img := decide[topicGrowth](t, formatted(t, 3, "1", offsets...), GrowInternalTopics{})
	if cluster, own := img.Configs(clusterDefaults)[MinInsyncReplicas],
		minISROf(img, nil, ConsumerOffsetsTopic); cluster != "2" || own != 1 {
		t.Fatalf("the cluster has %s, __consumer_offsets %d", cluster, own)
	}
	p := img.Topic(ConsumerOffsetsTopic).Partitions[0]
	if len(p.Adding) != 1 {
		t.Fatalf("it doesn't grow: %+v", p)
	}
	in := AlterPartitions{BrokerID: 1, BrokerEpoch: 1, Partitions: []AlterPartition{{
		TopicID: TopicID{1}, LeaderEpoch: p.LeaderEpoch, PartitionEpoch: p.PartitionEpoch, ISR: []ISRMember{{1, -1}, {2, -1},
			{3, -1}},
	}}}
	_, img = decide[[]AlteredPartition](t, img, in)
	if got := minISROf(img, nil, ConsumerOffsetsTopic); got != 2 {
		t.Errorf("with three replicas it has %d", got)
	}
}

// kbroker cluster spread uses validation to find out what a new topic would get.
func TestCreateTopics_validate_only_reports_the_min_isr_that_the_cluster_is_about_to_have(t *testing.T) {
	got, next := decide[[]CreatedTopic](t, formatted(t, 3, "1"),
		CreateTopics{ValidateOnly: true, Topics: []NewTopic{newTopic("t", 1, -1)}})
	if got[0].Replicas != 3 || got[0].Configs[MinInsyncReplicas] != "2" ||
		next.Configs(clusterDefaults)[MinInsyncReplicas] != "1" {
		t.Errorf("%+v", got[0])
	}
}
