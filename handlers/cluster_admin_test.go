package handlers

import (
	"slices"
	"strings"
	"testing"

	"github.com/kbroker/kbroker/cluster/metadata"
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

func TestDescribeQuorum_ADM_06_the_metadata_log_and_nothing_else(t *testing.T) {
	b := startAdmin(t)
	b.create(1, "t")
	for v := int16(0); v <= 2; v++ {
		resp := ask[*kmsg.DescribeQuorumResponse](b, v, quorumOf(quorumRowsOf("__cluster_metadata", 0)))
		want := b.node.Quorum()
		p := resp.Topics[0].Partitions[0]
		if resp.ErrorCode != 0 || p.ErrorCode != 0 || p.LeaderID != 1 || p.LeaderEpoch != want.LeaderEpoch ||
			p.HighWatermark != want.HighWatermark || len(p.Observers) != 0 {
			t.Errorf("v%d: %+v, want %+v", v, p, want)
		}
		if len(p.CurrentVoters) != 1 || p.CurrentVoters[0].ReplicaID != 1 ||
			p.CurrentVoters[0].LogEndOffset != want.LogEndOffset || p.CurrentVoters[0].ReplicaDirectoryID != [16]byte{} {
			t.Errorf("v%d: voters %+v", v, p.CurrentVoters)
		}
		if v >= 1 && (p.CurrentVoters[0].LastFetchTimestamp < 1 ||
			p.CurrentVoters[0].LastCaughtUpTimestamp != p.CurrentVoters[0].LastFetchTimestamp) {
			t.Errorf("v%d: times %+v", v, p.CurrentVoters[0])
		}
		if v >= 2 && (len(resp.Nodes) != 1 || resp.Nodes[0].NodeID != 1 || resp.Nodes[0].Listeners[0].Name != "CONTROLLER") {
			t.Errorf("v%d: nodes %+v", v, resp.Nodes)
		}
		if v < 2 && len(resp.Nodes) != 0 {
			t.Errorf("v%d has nodes", v)
		}
	}
	for name, rows := range map[string][]kmsg.DescribeQuorumRequestTopic{
		"another topic": {quorumRowsOf("t", 0)}, "another partition": {quorumRowsOf("__cluster_metadata", 1)},
		"one too many":      {quorumRowsOf("__cluster_metadata", 0, 1)},
		"another topic too": {quorumRowsOf("__cluster_metadata", 0), quorumRowsOf("t", 0)},
	} {
		resp := ask[*kmsg.DescribeQuorumResponse](b, 2, quorumOf(rows...))
		for _, topic := range resp.Topics {
			for _, p := range topic.Partitions {
				wantCode(t, name, p.ErrorCode, kerr.UnknownTopicOrPartition.Code)
			}
		}
		if len(resp.Topics) != len(rows) || len(resp.Nodes) != 0 {
			t.Errorf("%s: %+v", name, resp)
		}
	}
}

func TestUnregisterBroker_ADM_07(t *testing.T) {
	b := startAdmin(t)
	b.create(1, "t")
	unregister := func(id int32) *kmsg.UnregisterBrokerResponse {
		req := kmsg.NewPtrUnregisterBrokerRequest()
		req.BrokerID = id
		return ask[*kmsg.UnregisterBrokerResponse](b, 0, req)
	}
	nobody := unregister(4711)
	wantCode(t, "nobody", nobody.ErrorCode, kerr.BrokerIDNotRegistered.Code)
	wantText(t, "nobody", nobody.ErrorMessage, "Broker ID 4711 is not currently registered")
	if us := unregister(1); us.ErrorCode != 0 || us.ErrorMessage != nil {
		t.Errorf("%+v", us)
	}
	md := ask[*kmsg.MetadataResponse](b, 12, metadataOf("t"))
	if p := md.Topics[0].Partitions[0]; len(md.Brokers) != 0 || p.Leader != -1 ||
		p.ErrorCode != kerr.LeaderNotAvailable.Code {
		t.Errorf("%+v", md)
	}
	wantCode(t, "again", unregister(1).ErrorCode, kerr.BrokerIDNotRegistered.Code)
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
		code      int16
		text      string // of AddRaftVoter
	}{
		"good": {&ours, 2, 1, controller, kerr.UnsupportedVersion.Code,
			"Cluster doesn't support adding voter because the kraft.version feature is 0"},
		"any cluster": {nil, 2, 1, controller, kerr.UnsupportedVersion.Code,
			"Cluster doesn't support adding voter because the kraft.version feature is 0"},
		"another cluster": {&wrong, -1, 0, "", kerr.InconsistentClusterID.Code,
			`The given id "another" doesn't match the cluster id "` + ours + `"`},
		"no voter": {&ours, -1, 1, controller, kerr.InvalidRequest.Code,
			"Add voter request didn't include a valid voter"},
		"no directory": {&ours, 2, 0, controller, kerr.InvalidRequest.Code,
			"Add voter request didn't include a valid voter"},
		"another listener": {&ours, 2, 1, "X", kerr.InvalidRequest.Code,
			"Add voter request didn't include the endpoint (Endpoints(endpoints={ListenerName(X)=h/<unresolved>:9})) for the " +
				"default listener ListenerName(CONTROLLER)"},
	} {
		for v := int16(0); v <= 1; v++ {
			add := kmsg.NewPtrAddRaftVoterRequest()
			add.ClusterID, add.VoterID, add.VoterDirectoryID = c.cluster, c.voter, [16]byte{c.directory}
			add.Listeners = []kmsg.AddRaftVoterRequestListener{{Name: c.listener, Host: "h", Port: 9}}
			added := ask[*kmsg.AddRaftVoterResponse](b, v, add)
			wantCode(t, name, added.ErrorCode, c.code)
			wantText(t, name, added.ErrorMessage, c.text)
		}
		if name == "another listener" {
			continue
		}
		remove := kmsg.NewPtrRemoveRaftVoterRequest()
		remove.ClusterID, remove.VoterID, remove.VoterDirectoryID = c.cluster, c.voter, [16]byte{c.directory}
		removed := ask[*kmsg.RemoveRaftVoterResponse](b, 0, remove)
		wantCode(t, name, removed.ErrorCode, c.code)
		wantText(t, name, removed.ErrorMessage,
			strings.NewReplacer("adding", "removing", "Add voter", "Remove voter").Replace(c.text))
	}
	for id, c := range map[int32]struct {
		code int16
		text string
	}{
		1:    {kerr.InvalidRequest.Code, "Controller cannot unregister itself while it is active."},
		4711: {kerr.ControllerIDNotRegistered.Code, "Controller ID 4711 is not currently registered."},
	} {
		req := kmsg.NewPtrUnregisterControllerRequest()
		req.ControllerID = id
		resp := ask[*kmsg.UnregisterControllerResponse](b, 0, req)
		wantCode(t, "controller", resp.ErrorCode, c.code)
		wantText(t, "controller", resp.ErrorMessage, c.text)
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
		if f.MinVersionLevel != f.MaxVersionLevel {
			b.t.Errorf("%+v", f)
		}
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
		if before[name] != level {
			t.Errorf("%s is finalized at %d, want %d", name, before[name], level)
		}
	}
	for v := int16(1); v <= 2; v++ {
		resp := ask[*kmsg.UpdateFeaturesResponse](b, v,
			featuresOf(featureOf("group.version", 0, 2), featureOf("share.version", 1, 3)))
		wantCode(t, "down", resp.ErrorCode, 0)
		if rows := len(resp.Results); v < 2 && rows != 2 || v == 2 && rows != 0 {
			t.Errorf("v%d has %d rows", v, rows)
		}
		after, next := b.levels()
		if _, finalized := after["group.version"]; finalized || after["share.version"] != 1 || next <= epoch {
			t.Errorf("v%d: %v in epoch %d after %d", v, after, next, epoch)
		}
		mixed := ask[*kmsg.UpdateFeaturesResponse](b, v,
			featuresOf(featureOf("group.version", 1, 1), featureOf("no.such", 1, 1)))
		wantCode(t, "good and bad", mixed.ErrorCode, kerr.InvalidUpdateVersion.Code)
		if len(mixed.Results) != 0 {
			t.Errorf("v%d has rows of a refusal", v)
		}
		if unchanged, _ := b.levels(); unchanged["group.version"] != 0 {
			t.Error("a refused update took effect in part")
		}
		try := featuresOf(featureOf("group.version", 1, 1))
		try.ValidateOnly = true
		wantCode(t, "tried", ask[*kmsg.UpdateFeaturesResponse](b, v, try).ErrorCode, 0)
		if unchanged, _ := b.levels(); unchanged["group.version"] != 0 {
			t.Error("what was only tried took effect")
		}
		wantCode(t, "up", ask[*kmsg.UpdateFeaturesResponse](b, v,
			featuresOf(featureOf("group.version", 1, 1), featureOf("share.version", 2, 1))).ErrorCode, 0)
		_, epoch = b.levels()
	}
	allowed := featureOf("share.version", 1, 1)
	allowed.AllowDowngrade = true // Kafka's controllers ignore it
	wantCode(t, "down in version 0", ask[*kmsg.UpdateFeaturesResponse](b, 0, featuresOf(allowed)).ErrorCode,
		kerr.InvalidUpdateVersion.Code)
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
		t.Errorf("EndTxn is advertised up to %d", endTxn)
	}
	wantCode(t, "down", ask[*kmsg.UpdateFeaturesResponse](b, 2,
		featuresOf(featureOf("transaction.version", 1, 2))).ErrorCode, 0)
	if levels, _ := b.levels(); levels["transaction.version"] != 1 {
		t.Errorf("%v", levels)
	}
}

func TestApiVersions_AV_17_nothing_unstable_is_served(t *testing.T) {
	shown := func(settings ...string) *kmsg.ApiVersionsResponse {
		return ask[*kmsg.ApiVersionsResponse](startAdmin(t, settings...), 4, apiVersionsOf("test", "1"))
	}
	stable, requested := shown(), shown("unstable.api.versions.enable", "true", "unstable.feature.versions.enable", "true")
	if !slices.EqualFunc(stable.ApiKeys, requested.ApiKeys, func(a, b kmsg.ApiVersionsResponseApiKey) bool {
		return a.ApiKey == b.ApiKey && a.MaxVersion == b.MaxVersion
	}) {
		t.Error("other versions")
	}
	if !slices.EqualFunc(stable.SupportedFeatures, requested.SupportedFeatures,
		func(a, b kmsg.ApiVersionsResponseSupportedFeature) bool {
			return a.Name == b.Name && a.MaxVersion == b.MaxVersion
		}) {
		t.Error("other features")
	}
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
		wantCode(t, "produce", ask[*kmsg.ProduceResponse](b, 9, req).Topics[0].Partitions[0].ErrorCode,
			kerr.NotLeaderForPartition.Code)
		after := ask[*kmsg.MetadataResponse](b, 12, metadataOf("t")).Topics[0].Partitions[0]
		if after.Leader != leader || after.LeaderEpoch <= before.LeaderEpoch {
			t.Errorf("%+v, then %+v", before, after)
		}
	}
}

func TestMetadata_META_20_v13_has_an_error_for_the_whole(t *testing.T) {
	b := startAdmin(t)
	b.create(1, "t")
	if md := ask[*kmsg.MetadataResponse](b, 13, metadataOf("t", "missing")); md.ErrorCode != 0 ||
		md.Topics[0].ErrorCode != 0 || md.Topics[1].ErrorCode != kerr.UnknownTopicOrPartition.Code {
		t.Errorf("%+v", md)
	}
}

// Operators can't define policies. But Kafka reports one of its own limits as a policy violation, and so does this
// broker.
func TestCreateTopics_META_37_POLICY_VIOLATION_has_its_message(t *testing.T) {
	b := startAdmin(t)
	req := kmsg.NewPtrCreateTopicsRequest()
	req.TimeoutMillis = 5000
	req.Topics = append(req.Topics, newTopicRow("t", metadata.MaxPartitionsPerRequest+1))
	row := ask[*kmsg.CreateTopicsResponse](b, 7, req).Topics[0]
	wantCode(t, "too many", row.ErrorCode, kerr.PolicyViolation.Code)
	wantText(t, "too many", row.ErrorMessage, "Excessively large number of partitions per request.")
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
	for i, code := range []int16{0, kerr.NotLeaderForPartition.Code, kerr.UnknownTopicOrPartition.Code} {
		wantCode(t, rows[i].Topic, rows[i].Partitions[0].ErrorCode, code)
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
	same := func(what string, got []string, rows []int) {
		t.Helper()
		if !slices.Equal(got, names) {
			t.Errorf("%s: rows of %q", what, got)
		}
		for i, n := range rows {
			if n != len(partitions) {
				t.Errorf("%s: %d rows of %q", what, n, got[i])
			}
		}
	}
	var got []string
	var rows []int
	for _, r := range ask[*kmsg.ElectLeadersResponse](b, 2, elect).Topics {
		got, rows = append(got, r.Topic), append(rows, len(r.Partitions))
	}
	same("elect", got, rows)
	got, rows = nil, nil
	for _, r := range ask[*kmsg.AlterPartitionAssignmentsResponse](b, 1, reassign).Topics {
		got, rows = append(got, r.Topic), append(rows, len(r.Partitions))
	}
	same("reassign", got, rows)
	got, rows = nil, nil
	for _, r := range ask[*kmsg.DescribeProducersResponse](b, 0, producers).Topics {
		got, rows = append(got, r.Topic), append(rows, len(r.Partitions))
	}
	same("producers", got, rows)
	got = nil
	for _, r := range ask[*kmsg.CreatePartitionsResponse](b, 3, grow).Topics {
		got = append(got, r.Topic)
	}
	same("grow", got, nil)
	got = nil
	for _, r := range ask[*kmsg.DescribeTopicPartitionsResponse](b, 0, pages).Topics {
		got = append(got, *r.Topic)
	}
	if slices.Sort(names); !slices.Equal(got, names) {
		t.Errorf("pages: rows of %q", got)
	}
	for what, list := range map[string][]string{
		"create": func() (l []string) {
			for _, r := range ask[*kmsg.CreateTopicsResponse](b, 7, create).Topics {
				l = append(l, r.Topic)
			}
			return l
		}(),
		"delete": func() (l []string) {
			for _, r := range ask[*kmsg.DeleteTopicsResponse](b, 6, remove).Topics {
				l = append(l, *r.Topic)
			}
			return l
		}(),
	} {
		if slices.Sort(list); !slices.Equal(list, names) {
			t.Errorf("%s: rows of %q", what, list)
		}
	}
}
