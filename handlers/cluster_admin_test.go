package handlers

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp/cmpopts"
	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// change is an operation that commits these records unchanged.
type change []metadata.Record

func (c change) Decide(*metadata.Image, metadata.Env) (metadata.Decision, error) {
	return metadata.Decision{Records: c}, nil
}

func (b *adminBroker) change(records ...metadata.Record) {
	b.t.Helper()
	if _, err := b.node.Do(b.h.Context, change(records)); err != nil {
		b.t.Fatal(err)
	}
}

// moveLeader registers broker 2 and makes it the leader of a partition. replicas determines whether this broker keeps a
// replica.
func (b *adminBroker) moveLeader(topic string, replicas ...int32) {
	b.t.Helper()
	b.elect(topic, 2, replicas...)
}

// elect registers broker 2, and makes leader the leader of a partition; -1 means no leader.
func (b *adminBroker) elect(topic string, leader int32, replicas ...int32) {
	b.t.Helper()
	info := b.node.Image().Topic(topic)
	next := *info.Partitions[0]
	next.Leader, next.LeaderEpoch, next.Replicas, next.ISR = leader, next.LeaderEpoch+1, replicas, []int32{2}
	b.change(metadata.BrokerRecord{BrokerInfo: metadata.BrokerInfo{ID: 2, Epoch: 1,
		Endpoints: []metadata.Endpoint{{Listener: "PLAINTEXT", Host: "other", Port: 1}}}},
		metadata.PartitionRecord{TopicID: info.ID, PartitionInfo: next})
}

func quorumOf(rows ...kmsg.DescribeQuorumRequestTopic) *kmsg.DescribeQuorumRequest {
	req := kmsg.NewPtrDescribeQuorumRequest()
	req.Topics = rows
	return req
}

func quorumRowsOf(topic string, partitions ...int32) kmsg.DescribeQuorumRequestTopic {
	row := kmsg.NewDescribeQuorumRequestTopic()
	row.Topic = topic
	for _, n := range partitions {
		row.Partitions = append(row.Partitions, kmsg.DescribeQuorumRequestTopicPartition{Partition: n})
	}
	return row
}

func TestDescribeQuorum_ADM_06_describes_only_the_metadata_log(t *testing.T) {
	b := startAdmin(t)
	b.create(1, "t")
	for v := int16(0); v <= 2; v++ {
		resp := ask[*kmsg.DescribeQuorumResponse](b, v, quorumOf(quorumRowsOf("__cluster_metadata", 0)))
		want := b.node.Quorum()
		p := resp.Topics[0].Partitions[0]

		what := fmt.Sprintf("DescribeQuorum v%d", v)
		expect.ErrorCode(t, what, resp.ErrorCode, nil)
		expect.ErrorCode(t, what+": partition", p.ErrorCode, nil)
		expect.Equal(t, what+": leader", p.LeaderID, 1)
		expect.Equal(t, what+": leader epoch", p.LeaderEpoch, want.LeaderEpoch)
		expect.Equal(t, what+": high watermark", p.HighWatermark, want.HighWatermark)
		expect.Equal(t, what+": observers", p.Observers, nil, cmpopts.EquateEmpty())

		expect.RequireEqual(t, what+": voters", len(p.CurrentVoters), 1)
		voter := p.CurrentVoters[0]
		expect.Equal(t, what+": voter's ID", voter.ReplicaID, 1)
		expect.Equal(t, what+": voter's log end offset", voter.LogEndOffset, want.LogEndOffset)
		expect.Equal(t, what+": voter's directory ID", voter.ReplicaDirectoryID, [16]byte{})
		if v >= 1 {
			if voter.LastFetchTimestamp < 1 {
				t.Errorf("%s: last fetch timestamp: got %d, want a positive one", what, voter.LastFetchTimestamp)
			}
			expect.Equal(t, what+": last caught-up timestamp", voter.LastCaughtUpTimestamp, voter.LastFetchTimestamp)
		}

		if v < 2 {
			expect.Equal(t, what+": nodes", resp.Nodes, nil, cmpopts.EquateEmpty())
			continue
		}
		expect.RequireEqual(t, what+": nodes", len(resp.Nodes), 1)
		expect.Equal(t, what+": node ID", resp.Nodes[0].NodeID, 1)
		expect.Equal(t, what+": listener", resp.Nodes[0].Listeners[0].Name, "CONTROLLER")
	}

	for name, rows := range map[string][]kmsg.DescribeQuorumRequestTopic{
		"another topic": {quorumRowsOf("t", 0)}, "another partition": {quorumRowsOf("__cluster_metadata", 1)},
		"one too many":      {quorumRowsOf("__cluster_metadata", 0, 1)},
		"another topic too": {quorumRowsOf("__cluster_metadata", 0), quorumRowsOf("t", 0)},
	} {
		resp := ask[*kmsg.DescribeQuorumResponse](b, 2, quorumOf(rows...))
		for _, topic := range resp.Topics {
			for _, p := range topic.Partitions {
				expect.ErrorCode(t, fmt.Sprintf("%s: partition %s-%d", name, topic.Topic, p.Partition), p.ErrorCode,
					kerr.UnknownTopicOrPartition)
			}
		}
		expect.Equal(t, name+": topics", len(resp.Topics), len(rows))
		expect.Equal(t, name+": nodes", resp.Nodes, nil, cmpopts.EquateEmpty())
	}
}

func TestUnregisterBroker_ADM_07_removes_a_registered_broker_and_its_leadership(t *testing.T) {
	b := startAdmin(t)
	b.create(1, "t")
	unregister := func(id int32) *kmsg.UnregisterBrokerResponse {
		req := kmsg.NewPtrUnregisterBrokerRequest()
		req.BrokerID = id
		return ask[*kmsg.UnregisterBrokerResponse](b, 0, req)
	}

	unknown := unregister(4711)
	expect.ErrorCode(t, "unregistering an unknown broker", unknown.ErrorCode, kerr.BrokerIDNotRegistered)
	expect.Equal(t, "its error message", unknown.ErrorMessage, new("Broker ID 4711 is not currently registered"))

	own := unregister(1)
	expect.ErrorCode(t, "unregistering this broker", own.ErrorCode, nil)
	expect.Equal(t, "its error message", own.ErrorMessage, nil)
	md := ask[*kmsg.MetadataResponse](b, 12, metadataOf("t"))
	expect.Equal(t, "brokers in Metadata", md.Brokers, nil, cmpopts.EquateEmpty())
	expect.Equal(t, "leader of t-0", md.Topics[0].Partitions[0].Leader, -1)
	expect.ErrorCode(t, "metadata of t-0", md.Topics[0].Partitions[0].ErrorCode, kerr.LeaderNotAvailable)

	expect.ErrorCode(t, "unregistering this broker again", unregister(1).ErrorCode, kerr.BrokerIDNotRegistered)
}

func TestRaftVoters_ADM_07_do_not_change(t *testing.T) {
	b := startAdmin(t)
	ours, wrong := b.node.Image().ClusterID, "another"
	const controller = "CONTROLLER"
	for name, c := range map[string]struct {
		cluster   *string
		voter     int32
		directory byte
		listener  string
		code      *kerr.Error
		text      string // of AddRaftVoter
	}{
		"good": {&ours, 2, 1, controller, kerr.UnsupportedVersion,
			"Cluster doesn't support adding voter because the kraft.version feature is 0"},
		"any cluster": {nil, 2, 1, controller, kerr.UnsupportedVersion,
			"Cluster doesn't support adding voter because the kraft.version feature is 0"},
		"another cluster": {&wrong, -1, 0, "", kerr.InconsistentClusterID,
			`The given id "another" doesn't match the cluster id "` + ours + `"`},
		"no voter": {&ours, -1, 1, controller, kerr.InvalidRequest,
			"Add voter request didn't include a valid voter"},
		"no directory": {&ours, 2, 0, controller, kerr.InvalidRequest,
			"Add voter request didn't include a valid voter"},
		"another listener": {&ours, 2, 1, "X", kerr.InvalidRequest,
			"Add voter request didn't include the endpoint (Endpoints(endpoints={ListenerName(X)=h/<unresolved>:9})) for the " +
				"default listener ListenerName(CONTROLLER)"},
	} {
		for v := int16(0); v <= 1; v++ {
			add := kmsg.NewPtrAddRaftVoterRequest()
			add.ClusterID, add.VoterID, add.VoterDirectoryID = c.cluster, c.voter, [16]byte{c.directory}
			add.Listeners = []kmsg.AddRaftVoterRequestListener{{Name: c.listener, Host: "h", Port: 9}}
			added := ask[*kmsg.AddRaftVoterResponse](b, v, add)
			expect.ErrorCode(t, fmt.Sprintf("AddRaftVoter v%d, %s", v, name), added.ErrorCode, c.code)
			expect.Equal(t, fmt.Sprintf("AddRaftVoter v%d, %s: error message", v, name), added.ErrorMessage, new(c.text))
		}
		if name == "another listener" {
			continue
		}

		remove := kmsg.NewPtrRemoveRaftVoterRequest()
		remove.ClusterID, remove.VoterID, remove.VoterDirectoryID = c.cluster, c.voter, [16]byte{c.directory}
		removed := ask[*kmsg.RemoveRaftVoterResponse](b, 0, remove)
		expect.ErrorCode(t, "RemoveRaftVoter, "+name, removed.ErrorCode, c.code)
		expect.Equal(t, "RemoveRaftVoter, "+name+": error message", removed.ErrorMessage,
			new(strings.NewReplacer("adding", "removing", "Add voter", "Remove voter").Replace(c.text)))
	}

	for id, c := range map[int32]struct {
		code *kerr.Error
		text string
	}{
		1:    {kerr.InvalidRequest, "Controller cannot unregister itself while it is active."},
		4711: {kerr.ControllerIDNotRegistered, "Controller ID 4711 is not currently registered."},
	} {
		req := kmsg.NewPtrUnregisterControllerRequest()
		req.ControllerID = id
		resp := ask[*kmsg.UnregisterControllerResponse](b, 0, req)
		expect.ErrorCode(t, fmt.Sprintf("UnregisterController of node %d", id), resp.ErrorCode, c.code)
		expect.Equal(t, fmt.Sprintf("UnregisterController of node %d: error message", id), resp.ErrorMessage, new(c.text))
	}
}

func featuresOf(updates ...kmsg.UpdateFeaturesRequestFeatureUpdate) *kmsg.UpdateFeaturesRequest {
	req := kmsg.NewPtrUpdateFeaturesRequest()
	req.TimeoutMillis, req.FeatureUpdates = 5000, updates
	return req
}

func featureOf(name string, level int16, kind int8) kmsg.UpdateFeaturesRequestFeatureUpdate {
	u := kmsg.NewUpdateFeaturesRequestFeatureUpdate()
	u.Feature, u.MaxVersionLevel, u.UpgradeType = name, level, kind
	return u
}

// levels returns the finalized features that ApiVersions shows, and their epoch.
func (b *adminBroker) levels() (map[string]int16, int64) {
	b.t.Helper()
	resp := ask[*kmsg.ApiVersionsResponse](b, 4, apiVersionsOf("test", "1"))
	levels := map[string]int16{}
	for _, f := range resp.FinalizedFeatures {
		expect.Equal(b.t, "lowest finalized level of "+f.Name, f.MinVersionLevel, f.MaxVersionLevel)
		levels[f.Name] = f.MaxVersionLevel
	}
	return levels, resp.FinalizedFeaturesEpoch
}

func TestUpdateFeatures_ADM_05_AV_09_AV_10_ApiVersions_shows_the_levels(t *testing.T) {
	b := startAdmin(t)
	before, epoch := b.levels()
	want := map[string]int16{"metadata.version": 33, "transaction.version": 2, "group.version": 1,
		"eligible.leader.replicas.version": 1, "share.version": 2, "streams.version": 1}
	for name, level := range want {
		expect.Equal(t, "initial level of "+name, before[name], level)
	}

	for v := int16(1); v <= 2; v++ {
		what := fmt.Sprintf("UpdateFeatures v%d", v)
		update := func(req *kmsg.UpdateFeaturesRequest) *kmsg.UpdateFeaturesResponse {
			return ask[*kmsg.UpdateFeaturesResponse](b, v, req)
		}

		down := update(featuresOf(featureOf("group.version", 0, 2), featureOf("share.version", 1, 3)))
		expect.ErrorCode(t, what+", downgrade", down.ErrorCode, nil)
		wantResults := 2
		if v >= 2 {
			wantResults = 0
		}
		expect.Equal(t, what+", downgrade: results", len(down.Results), wantResults)
		after, next := b.levels()
		_, finalized := after["group.version"]
		expect.Equal(t, what+", downgrade: group.version is finalized", finalized, false)
		expect.Equal(t, what+", downgrade: level of share.version", after["share.version"], 1)
		if next <= epoch {
			t.Errorf("%s, downgrade: finalized features epoch: got %d, want more than %d", what, next, epoch)
		}

		mixed := update(featuresOf(featureOf("group.version", 1, 1), featureOf("no.such", 1, 1)))
		expect.ErrorCode(t, what+", one unknown feature", mixed.ErrorCode, kerr.InvalidUpdateVersion)
		expect.Equal(t, what+", one unknown feature: results", mixed.Results, nil, cmpopts.EquateEmpty())
		after, _ = b.levels()
		expect.Equal(t, what+", one unknown feature: level of group.version", after["group.version"], 0)

		validate := featuresOf(featureOf("group.version", 1, 1))
		validate.ValidateOnly = true
		expect.ErrorCode(t, what+", validate only", update(validate).ErrorCode, nil)
		after, _ = b.levels()
		expect.Equal(t, what+", validate only: level of group.version", after["group.version"], 0)

		up := update(featuresOf(featureOf("group.version", 1, 1), featureOf("share.version", 2, 1)))
		expect.ErrorCode(t, what+", upgrade", up.ErrorCode, nil)
		_, epoch = b.levels()
	}

	allowed := featureOf("share.version", 1, 1)
	allowed.AllowDowngrade = true // Kafka's controllers ignore it
	resp := ask[*kmsg.UpdateFeaturesResponse](b, 0, featuresOf(allowed))
	expect.ErrorCode(t, "UpdateFeatures v0, downgrade", resp.ErrorCode, kerr.InvalidUpdateVersion)
}

// Clients choose a protocol by the finalized feature level and the API versions, so a level must not imply versions
// that aren't supported.
func TestApiVersions_AV_11_transactions_of_level_2_need_EndTxn_v5(t *testing.T) {
	b := startAdmin(t)
	endTxn := int16(-1)
	for _, k := range ask[*kmsg.ApiVersionsResponse](b, 4, apiVersionsOf("test", "1")).ApiKeys {
		if k.ApiKey == int16(kmsg.EndTxn) {
			endTxn = k.MaxVersion
		}
	}
	if endTxn >= 0 && endTxn < 5 {
		t.Errorf("highest version of EndTxn: got %d, want at least 5", endTxn)
	}

	resp := ask[*kmsg.UpdateFeaturesResponse](b, 2, featuresOf(featureOf("transaction.version", 1, 2)))
	expect.ErrorCode(t, "downgrade of transaction.version", resp.ErrorCode, nil)
	levels, _ := b.levels()
	expect.Equal(t, "level of transaction.version", levels["transaction.version"], 1)
}

func TestApiVersions_AV_17_nothing_unstable_is_served(t *testing.T) {
	shown := func(settings ...string) *kmsg.ApiVersionsResponse {
		return ask[*kmsg.ApiVersionsResponse](startAdmin(t, settings...), 4, apiVersionsOf("test", "1"))
	}
	stable, requested := shown(), shown("unstable.api.versions.enable", "true", "unstable.feature.versions.enable", "true")
	expect.Equal(t, "API keys with unstable versions enabled", requested.ApiKeys, stable.ApiKeys)
	expect.Equal(t, "supported features with unstable versions enabled", requested.SupportedFeatures,
		stable.SupportedFeatures)
}

func TestMetadata_META_11_names_the_new_leader_after_NOT_LEADER(t *testing.T) {
	b := startAdmin(t)
	b.create(1, "t")
	b.fill("t", 1)
	req := kmsg.NewPtrProduceRequest()
	req.Acks, req.TimeoutMillis = 1, 1000
	row := kmsg.NewProduceRequestTopic()
	p := kmsg.NewProduceRequestTopicPartition()
	p.Records = values([]byte("x"))
	row.Topic, row.Partitions = "t", append(row.Partitions, p)
	req.Topics = append(req.Topics, row)

	for _, leader := range []int32{-1, 2} { // REPL-15: the same code as while there is no leader
		before := ask[*kmsg.MetadataResponse](b, 12, metadataOf("t")).Topics[0].Partitions[0]
		b.elect("t", leader, 2, 1)

		what := fmt.Sprintf("after the election of %d", leader)
		produced := ask[*kmsg.ProduceResponse](b, 9, req).Topics[0].Partitions[0]
		expect.ErrorCode(t, "Produce "+what, produced.ErrorCode, kerr.NotLeaderForPartition)
		after := ask[*kmsg.MetadataResponse](b, 12, metadataOf("t")).Topics[0].Partitions[0]
		expect.Equal(t, "leader "+what, after.Leader, leader)
		if after.LeaderEpoch <= before.LeaderEpoch {
			t.Errorf("leader epoch %s: got %d, want more than %d", what, after.LeaderEpoch, before.LeaderEpoch)
		}
	}
}

func TestMetadata_META_20_an_unknown_topic_is_no_error_of_the_whole_request(t *testing.T) {
	b := startAdmin(t)
	b.create(1, "t")
	md := ask[*kmsg.MetadataResponse](b, 13, metadataOf("t", "missing"))
	expect.ErrorCode(t, "Metadata v13", md.ErrorCode, nil)
	expect.ErrorCode(t, "the existing topic", md.Topics[0].ErrorCode, nil)
	expect.ErrorCode(t, "the missing topic", md.Topics[1].ErrorCode, kerr.UnknownTopicOrPartition)
}

// Operators can't define policies. But Kafka reports one of its own limits as a policy violation, and so does this
// broker.
func TestCreateTopics_META_37_POLICY_VIOLATION_has_its_message(t *testing.T) {
	b := startAdmin(t)
	req := kmsg.NewPtrCreateTopicsRequest()
	req.TimeoutMillis = 5000
	req.Topics = append(req.Topics, newTopicRow("t", metadata.MaxPartitionsPerRequest+1))
	row := ask[*kmsg.CreateTopicsResponse](b, 7, req).Topics[0]
	expect.ErrorCode(t, "CreateTopics with too many partitions", row.ErrorCode, kerr.PolicyViolation)
	expect.Equal(t, "error message", row.ErrorMessage, new("Excessively large number of partitions per request."))
}

func TestDescribeProducers_ADM_08_every_broker_responds_for_itself(t *testing.T) {
	b := startAdmin(t)
	b.create(1, "here")
	b.change(metadata.BrokerRecord{BrokerInfo: metadata.BrokerInfo{ID: 2, Epoch: 1}},
		metadata.TopicRecord{Name: "there", ID: metadata.TopicID{1}},
		metadata.PartitionRecord{TopicID: metadata.TopicID{1},
			PartitionInfo: metadata.PartitionInfo{Replicas: []int32{2}, ISR: []int32{2}, Leader: 2}})
	req := kmsg.NewPtrDescribeProducersRequest()
	for _, name := range []string{"here", "there", "missing"} {
		req.Topics = append(req.Topics, kmsg.DescribeProducersRequestTopic{Topic: name, Partitions: []int32{0}})
	}
	rows := ask[*kmsg.DescribeProducersResponse](b, 0, req).Topics
	for i, code := range []*kerr.Error{nil, kerr.NotLeaderForPartition, kerr.UnknownTopicOrPartition} {
		expect.ErrorCode(t, "DescribeProducers of topic "+rows[i].Topic, rows[i].Partitions[0].ErrorCode, code)
	}
}

// If an entry is missing, Java clients raise "the response did not contain".
func TestAdmin_ADM_10_no_row_is_missing(t *testing.T) {
	b := startAdmin(t)
	b.create(2, "a", "b")
	b.moveLeader("b", 2)
	names := []string{"missing", "a", "b", "bad name", ""}
	partitions := []int32{1, 0, 9, -1}

	elect, reassign, producers := kmsg.NewPtrElectLeadersRequest(), kmsg.NewPtrAlterPartitionAssignmentsRequest(),
		kmsg.NewPtrDescribeProducersRequest()
	create, grow, remove := kmsg.NewPtrCreateTopicsRequest(), kmsg.NewPtrCreatePartitionsRequest(),
		kmsg.NewPtrDeleteTopicsRequest()
	elect.TimeoutMillis, reassign.TimeoutMillis, create.TimeoutMillis, grow.TimeoutMillis, remove.TimeoutMillis = 5000,
		5000, 5000, 5000, 5000
	pages := kmsg.NewPtrDescribeTopicPartitionsRequest()
	for _, name := range names {
		elect.Topics = append(elect.Topics, kmsg.ElectLeadersRequestTopic{Topic: name, Partitions: partitions})
		moved := kmsg.AlterPartitionAssignmentsRequestTopic{Topic: name}
		for _, n := range partitions {
			moved.Partitions = append(moved.Partitions, kmsg.AlterPartitionAssignmentsRequestTopicPartition{Partition: n,
				Replicas: []int32{1}})
		}
		reassign.Topics = append(reassign.Topics, moved)
		producers.Topics = append(producers.Topics, kmsg.DescribeProducersRequestTopic{Topic: name, Partitions: partitions})
		create.Topics = append(create.Topics, newTopicRow(name, 1))
		grow.Topics = append(grow.Topics, kmsg.CreatePartitionsRequestTopic{Topic: name, Count: 1})
		remove.Topics = append(remove.Topics, kmsg.DeleteTopicsRequestTopic{Topic: &name})
		pages.Topics = append(pages.Topics, kmsg.DescribeTopicPartitionsRequestTopic{Topic: name})
	}

	// wantAll checks the topics of a response, and the number of partitions of each.
	wantAll := func(api string, topics []string, counts []int) {
		t.Helper()
		expect.Equal(t, "topics in "+api, topics, names)
		for i, n := range counts {
			expect.Equal(t, fmt.Sprintf("partitions of topic %q in %s", topics[i], api), n, len(partitions))
		}
	}
	var topics []string
	var counts []int
	for _, r := range ask[*kmsg.ElectLeadersResponse](b, 2, elect).Topics {
		topics, counts = append(topics, r.Topic), append(counts, len(r.Partitions))
	}
	wantAll("ElectLeaders", topics, counts)

	topics, counts = nil, nil
	for _, r := range ask[*kmsg.AlterPartitionAssignmentsResponse](b, 1, reassign).Topics {
		topics, counts = append(topics, r.Topic), append(counts, len(r.Partitions))
	}
	wantAll("AlterPartitionReassignments", topics, counts)

	topics, counts = nil, nil
	for _, r := range ask[*kmsg.DescribeProducersResponse](b, 0, producers).Topics {
		topics, counts = append(topics, r.Topic), append(counts, len(r.Partitions))
	}
	wantAll("DescribeProducers", topics, counts)

	topics = nil
	for _, r := range ask[*kmsg.CreatePartitionsResponse](b, 3, grow).Topics {
		topics = append(topics, r.Topic)
	}
	wantAll("CreatePartitions", topics, nil)

	sorted := slices.Sorted(slices.Values(names))
	topics = nil
	for _, r := range ask[*kmsg.DescribeTopicPartitionsResponse](b, 0, pages).Topics {
		topics = append(topics, *r.Topic)
	}
	expect.Equal(t, "topics in DescribeTopicPartitions", topics, sorted)

	topics = nil
	for _, r := range ask[*kmsg.CreateTopicsResponse](b, 7, create).Topics {
		topics = append(topics, r.Topic)
	}
	slices.Sort(topics)
	expect.Equal(t, "topics in CreateTopics, sorted", topics, sorted)

	topics = nil
	for _, r := range ask[*kmsg.DeleteTopicsResponse](b, 6, remove).Topics {
		topics = append(topics, *r.Topic)
	}
	slices.Sort(topics)
	expect.Equal(t, "topics in DeleteTopics, sorted", topics, sorted)
}
