package metadata

import (
	"strconv"
	"testing"

	"github.com/google/go-cmp/cmp/cmpopts"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/kbroker/kbroker/internal/config"
	"github.com/kbroker/kbroker/internal/testutil/expect"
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

func TestCreateTopics_META_07_24_default_replicas_depend_on_the_number_of_brokers(t *testing.T) {
	for brokers, want := range map[int]struct{ replicas, minISR int }{1: {1, 1}, 2: {2, 1}, 3: {3, 2}, 5: {3, 2}} {
		t.Run(strconv.Itoa(brokers), func(t *testing.T) {
			img := formatted(t, brokers, strconv.Itoa(InitialMinISR(brokers, nil)))
			got, next := decide[[]CreatedTopic](t, img, CreateTopics{Topics: []NewTopic{newTopic("t", 1, -1)}})
			checkAPIError(t, "CreateTopics", got[0].Err, nil, "")
			expect.Equal(t, "replication factor", int(got[0].Replicas), want.replicas)
			expect.Equal(t, "the topic's own configs", got[0].Configs, nil, cmpopts.EquateEmpty())
			expect.Equal(t, "min.insync.replicas", minISROf(next, nil, "t"), want.minISR)
		})
	}
}

// Topics that are created while a broker restarts get replicas on it, too.
func TestCreateTopics_default_replicas_include_fenced_brokers(t *testing.T) {
	img := formatted(t, 3, "2", BrokerRecord{BrokerInfo{ID: 2, Epoch: 1, Fenced: true}})
	clamped := newTopic("asked", 1, 3)
	clamped.ClampReplicas = true
	_, next := decide[[]CreatedTopic](t, img, CreateTopics{Topics: []NewTopic{newTopic("default", 1, -1), clamped}})
	for _, name := range []string{"default", "asked"} {
		checkPlacedOnFencedBroker(t, "topic "+name, next.Topic(name).Partitions[0], 2)
	}
}

// checkPlacedOnFencedBroker checks a new partition of a cluster of three brokers, one of which is fenced.
func checkPlacedOnFencedBroker(t *testing.T, name string, p *PartitionInfo, fenced int32) {
	t.Helper()
	name += " (" + textOf(p) + ")"
	expect.RequireEqual(t, "replicas of "+name, len(p.Replicas), 3)
	expect.RequireEqual(t, "ISR size of "+name, len(p.ISR), 2)
	if p.Leader == fenced {
		t.Fatalf("leader of %s: got the fenced broker %d, want another", name, fenced)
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
	checkAPIError(t, "topic with the default replication factor", got[0].Err, kerr.InvalidReplicationFactor, "")
	checkAPIError(t, "topic with a clamped replication factor", got[1].Err, kerr.InvalidReplicationFactor, "")
	checkAPIError(t, "topic with two replicas", got[2].Err, nil, "")
}

func TestRegisterBroker_only_the_first_broker_replaces_an_assumed_min_ISR(t *testing.T) {
	assumed := ConfigRecord{Resource: clusterChoices, Key: MinInsyncReplicas, Value: new("1")}
	for name, c := range map[string]struct {
		img      *Image
		explicit int
		want     string
	}{
		"the first broker sets 2":    {formatted(t, 0, "1", assumed), 2, "2"},
		"the first broker sets none": {formatted(t, 0, "1", assumed), 0, "1"},
		"a broker has registered":    {formatted(t, 1, "1", assumed), 2, "1"},
		"a topic exists":             {formatted(t, 0, "1", assumed, TopicRecord{Name: "t", ID: TopicID{1}}), 2, "1"},
		"the controller has set 1":   {formatted(t, 0, "1"), 2, "1"},
		"it was replaced before":     {formatted(t, 0, "2", assumed), 3, "2"},
	} {
		_, next := decide[BrokerRegistration](t, c.img,
			RegisterBroker{Broker: BrokerInfo{ID: 9, Directory: DirectoryID{9}}, MinISR: c.explicit})
		expect.Equal(t, "the cluster's value if "+name, next.Configs(clusterDefaults)[MinInsyncReplicas], c.want)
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

			for when, img := range map[string]*Image{" without GrowInternalTopics": made, " after GrowInternalTopics": both} {
				expect.Equal(t, "min.insync.replicas of a new topic"+when, minISROf(img, c.static, "new"), c.made)
				expect.Equal(t, "min.insync.replicas of the old topic"+when, minISROf(img, c.static, "old"), c.old)
				expect.Equal(t, "configs of a topic with one replica"+when, img.Configs(ConfigResource{ResourceTopic, "one"}), nil,
					cmpopts.EquateEmpty())
			}
			expect.Equal(t, "min.insync.replicas of the cluster", looked.Configs(clusterDefaults)[MinInsyncReplicas], c.cluster)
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
		checkAPIError(t, "setting min.insync.replicas from "+before+" to 1", results[0], nil, "")

		_, img = decide[topicGrowth](t, img, GrowInternalTopics{})
		_, img = decide[[]CreatedTopic](t, img, CreateTopics{Topics: []NewTopic{newTopic("t", 1, 3)}})
		expect.Equal(t, "min.insync.replicas of a new topic after the change from "+before, minISROf(img, nil, "t"), 1)
	}
}

// __consumer_offsets has no setting of its own at first. If it has several replicas already, it keeps
// min.insync.replicas 1 until it has grown.
func TestMinISR_of_consumer_offsets_rises_only_after_it_has_grown(t *testing.T) {
	offsets := []Record{TopicRecord{Name: ConsumerOffsetsTopic, ID: TopicID{1}},
		PartitionRecord{TopicID: TopicID{1}, PartitionInfo: PartitionInfo{Replicas: []int32{1, 2}, ISR: []int32{1, 2},
			Leader: 1}}}
	_, img := decide[topicGrowth](t, formatted(t, 3, "1", offsets...), GrowInternalTopics{})
	expect.RequireEqual(t, "min.insync.replicas of the cluster", img.Configs(clusterDefaults)[MinInsyncReplicas], "2")
	expect.RequireEqual(t, "min.insync.replicas with two replicas", minISROf(img, nil, ConsumerOffsetsTopic), 1)
	p := img.Topic(ConsumerOffsetsTopic).Partitions[0]
	expect.RequireEqual(t, "replicas being added to "+textOf(p), len(p.Adding), 1)

	in := AlterPartitions{BrokerID: 1, BrokerEpoch: 1, Partitions: []AlterPartition{{
		TopicID: TopicID{1}, LeaderEpoch: p.LeaderEpoch, PartitionEpoch: p.PartitionEpoch, ISR: []ISRMember{{1, -1}, {2, -1},
			{3, -1}},
	}}}
	_, img = decide[[]AlteredPartition](t, img, in)
	expect.Equal(t, "min.insync.replicas with three replicas", minISROf(img, nil, ConsumerOffsetsTopic), 2)
}

// kbroker cluster spread uses validation to find out what a new topic would get.
func TestCreateTopics_validate_only_reports_the_min_isr_that_the_cluster_is_about_to_have(t *testing.T) {
	got, next := decide[[]CreatedTopic](t, formatted(t, 3, "1"),
		CreateTopics{ValidateOnly: true, Topics: []NewTopic{newTopic("t", 1, -1)}})
	expect.Equal(t, "reported replication factor", got[0].Replicas, 3)
	expect.Equal(t, "reported min.insync.replicas", got[0].Configs[MinInsyncReplicas], "2")
	expect.Equal(t, "min.insync.replicas of the cluster", next.Configs(clusterDefaults)[MinInsyncReplicas], "1")
}

func TestFormatCluster_a_chosen_min_ISR_is_not_raised(t *testing.T) {
	for chosen, want := range map[bool]int{false: 2, true: 1} {
		d, err := FormatCluster{ClusterID: "a", MinInSyncReplicas: "1", MinISRChosen: chosen}.Decide(&Image{}, adminEnv())
		expect.RequireNoError(t, "FormatCluster", err)
		img := adminImage(t, 3, d.Records[1:]...) // without the cluster ID
		_, next := decide[[]CreatedTopic](t, img, CreateTopics{Topics: []NewTopic{newTopic("t", 1, 3)}})
		expect.Equal(t, "min.insync.replicas if chosen is "+strconv.FormatBool(chosen), minISROf(next, nil, "t"), want)
	}
}
