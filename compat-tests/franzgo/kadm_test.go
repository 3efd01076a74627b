package franzgo

import (
	"context"
	"errors"
	"os"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/compat-tests/proc"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// kadmNotServed are the methods of kadm.Client that need what this broker doesn't serve yet.
var kadmNotServed = map[string]string{
	"DescribeUserSCRAMs": "SCRAM", "AlterUserSCRAMs": "SCRAM",
	"FindShareCoordinators": "share groups", "DescribeShareGroups": "share groups",
	"DescribeShareGroupOffsets": "share groups", "AlterShareGroupOffsets": "share groups",
	"DeleteShareGroupOffsets": "share groups",
	"DescribeConsumerGroups":  "next-generation groups",
	"Close":                   "closes the client, which isn't kadm's here",
}

// TestKadm_every_method_is_called fails if kadm has a method that no test calls.
func TestKadm_every_method_is_called(t *testing.T) {
	t.Parallel()
	source, err := os.ReadFile("kadm_test.go")
	testkit.Check(t, err)
	methods := reflect.TypeFor[*kadm.Client]()
	for m := range methods.Methods() {
		called := strings.Contains(string(source), "admin."+m.Name+"(")
		if _, notServed := kadmNotServed[m.Name]; called == notServed {
			t.Errorf("kadm.Client.%s: called %v, in the list of what isn't %v", m.Name, called, notServed)
		}
	}
}

type kadmRun struct {
	*testing.T
	ctx   context.Context
	admin *kadm.Client
	cl    *kgo.Client
}

// ok fails the test if the whole call failed.
func (k *kadmRun) ok(what string, err error) {
	k.Helper()
	expect.RequireNoError(k, what, err)
}

// is checks that a row has this error of Kafka's, or none if want is nil.
func (k *kadmRun) is(what string, err error, want *kerr.Error) {
	k.Helper()
	switch {
	case want == nil && err != nil:
		k.Errorf("%s: got %v, want no error", what, err)
	case want != nil && !errors.Is(err, want):
		k.Errorf("%s: %v, want %s", what, err, want.Message)
	}
}

// must returns a call's result, and fails the test if there is an error.
func must[R any](k *kadmRun) func(R, error) R {
	return func(r R, err error) R {
		k.Helper()
		k.ok("call", err)
		return r
	}
}

func topicsSet(topic string, partitions ...int32) (s kadm.TopicsSet) {
	s.Add(topic, partitions...)
	return s
}

func TestKadm(t *testing.T) {
	t.Parallel()
	b := proc.Start(t, "--set", "group.initial.rebalance.delay.ms=0")
	cl := testkit.ClientOf(t, b.Addr)
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	admin := kadm.NewClient(cl)
	admin.SetTimeoutMillis(10_000)
	run := func(name string, test func(*kadmRun)) {
		t.Run(name, func(t *testing.T) { test(&kadmRun{T: t, ctx: ctx, admin: admin, cl: cl}) })
	}
	run("META_24 topics are made, grown and deleted", kadmTopics)
	run("META_02 the cluster describes itself", kadmCluster)
	run("CFGAPI settings", kadmConfigs)
	run("LOFF offsets of logs", kadmOffsets)
	run("CGRP_42 groups and their offsets", kadmGroups)
	run("ADM_01 log directories", kadmLogDirs)
	run("ADM_04_05_08 partitions, producers and features", kadmPartitions)
	run("TXN_32 to 36 transactions", kadmTransactions)
	run("QUOTA_11 quotas", kadmQuotas)
	run("ACL_11 DTOK_02 what needs security is refused", kadmSecurity)
}

func kadmTopics(k *kadmRun) {
	admin, ctx := k.admin, k.ctx
	k.is("validated", must[kadm.CreateTopicResponses](k)(admin.ValidateCreateTopics(ctx, 3, 1, nil,
		"topics-v"))["topics-v"].Err, nil)
	if td := must[kadm.TopicDetails](k)(admin.ListTopics(ctx, "topics-v")); !errors.Is(td["topics-v"].Err,
		kerr.UnknownTopicOrPartition) {
		k.Errorf("validating made it: %+v", td)
	}
	made := must[kadm.CreateTopicResponse](k)(admin.CreateTopic(ctx, 3, 1,
		map[string]*string{"retention.ms": new("1000000")}, "topics-a"))
	if made.NumPartitions != 3 || made.ReplicationFactor != 1 || *made.Configs["retention.ms"].Value != "1000000" ||
		made.Configs["retention.ms"].Source != kmsg.ConfigSourceDynamicTopicConfig {
		k.Errorf("CreateTopic: got %+v, want 3 partitions, 1 replica and the topic's own retention.ms=1000000", made)
	}
	again := must[kadm.CreateTopicResponses](k)(admin.CreateTopics(ctx, 1, 1, nil, "topics-a", "topics-b", "bad name"))
	k.is("there already", again["topics-a"].Err, kerr.TopicAlreadyExists)
	k.is("new", again["topics-b"].Err, nil)
	k.is("bad name", again["bad name"].Err, kerr.InvalidTopicException)
	expect.Equal(k, "the message for an existing topic", again["topics-a"].ErrMessage, "Topic 'topics-a' already exists.")
	k.is("try to grow", must[kadm.CreatePartitionsResponses](k)(admin.ValidateCreatePartitions(ctx, 2,
		"topics-a"))["topics-a"].Err, nil)
	k.is("try to shrink", must[kadm.CreatePartitionsResponses](k)(admin.ValidateUpdatePartitions(ctx, 1,
		"topics-a"))["topics-a"].Err, kerr.InvalidPartitions)
	k.is("grow", must[kadm.CreatePartitionsResponses](k)(admin.CreatePartitions(ctx, 2, "topics-a"))["topics-a"].Err, nil)
	k.is("grow to", must[kadm.CreatePartitionsResponses](k)(admin.UpdatePartitions(ctx, 4, "topics-b"))["topics-b"].Err,
		nil)
	listed := must[kadm.TopicDetails](k)(admin.ListTopics(ctx))
	if len(listed["topics-a"].Partitions) != 5 || len(listed["topics-b"].Partitions) != 4 ||
		listed["topics-a"].ID != made.ID {
		k.Errorf("ListTopics: got %+v, want topics-a with its ID and 5 partitions, and topics-b with 4", listed)
	}
	if _, err := admin.ListTopicsWithInternal(ctx); err != nil {
		k.Error(err)
	}
	deleted := must[kadm.DeleteTopicResponses](k)(admin.DeleteTopics(ctx, "topics-a", "missing"))
	k.is("delete", deleted["topics-a"].Err, nil)
	k.is("delete what isn't there", deleted["missing"].Err, kerr.UnknownTopicOrPartition)
	k.is("delete one", must[kadm.DeleteTopicResponse](k)(admin.DeleteTopic(ctx, "topics-b")).Err, nil)
}

func kadmCluster(k *kadmRun) {
	admin, ctx := k.admin, k.ctx
	k.ok("create", must[kadm.CreateTopicResponse](k)(admin.CreateTopic(ctx, 1, 1, nil, "cluster")).Err)
	brokers := must[kadm.BrokerDetails](k)(admin.ListBrokers(ctx))
	own, all := must[kadm.Metadata](k)(admin.BrokerMetadata(ctx)), must[kadm.Metadata](k)(admin.Metadata(ctx, "cluster"))
	if len(brokers) != 1 || len(own.Brokers) != 1 || len(own.Cluster) != 22 || own.Cluster != all.Cluster ||
		own.Controller != brokers[0].NodeID || len(own.Topics) != 0 || len(all.Topics["cluster"].Partitions) != 1 {
		k.Errorf("want the same broker, controller and cluster ID, and only the requested topics; got\nListBrokers: "+
			"%+v\nBrokerMetadata: %+v\nMetadata: %+v", brokers, own, all)
	}
	versions := must[kadm.BrokersApiVersions](k)(admin.ApiVersions(ctx))
	served := versions[brokers[0].NodeID]
	if low, high, ok := served.KeyVersions(int16(kmsg.UpdateFeatures)); served.Err != nil || !ok || low != 0 || high != 2 {
		k.Errorf("ApiVersions: got %+v, want UpdateFeatures v0 to v2", served)
	}
}

func kadmConfigs(k *kadmRun) {
	admin, ctx := k.admin, k.ctx
	k.ok("create", must[kadm.CreateTopicResponse](k)(admin.CreateTopic(ctx, 1, 1, nil, "configs")).Err)
	show := func() (string, kmsg.ConfigSource) {
		k.Helper()
		r, err := must[kadm.ResourceConfigs](k)(admin.DescribeTopicConfigs(ctx, "configs")).On("configs", nil)
		k.ok("describe", err)
		for _, c := range r.Configs {
			if c.Key == "max.message.bytes" {
				return c.MaybeValue(), c.Source
			}
		}
		k.Fatal("no such setting")
		return "", 0
	}
	alter := func(what string, rs kadm.AlterConfigsResponses, err error, want *kerr.Error) {
		k.Helper()
		k.ok(what, err)
		if len(rs) != 1 {
			k.Fatalf("%s: got %+v, want one result", what, rs)
		}
		if want == nil {
			k.ok(what, rs[0].Err)
		} else {
			k.is(what, rs[0].Err, want)
		}
	}
	set := []kadm.AlterConfig{{Op: kadm.SetConfig, Name: "max.message.bytes", Value: new("5000")}}
	bad := []kadm.AlterConfig{{Op: kadm.SetConfig, Name: "max.message.bytes", Value: new("many")}}
	rs, err := admin.ValidateAlterTopicConfigs(ctx, set, "configs")
	alter("try", rs, err, nil)
	rs, err = admin.ValidateAlterTopicConfigs(ctx, bad, "configs")
	alter("try wrong", rs, err, kerr.InvalidConfig)
	if v, source := show(); v != "1048588" || source != kmsg.ConfigSourceDefaultConfig {
		k.Errorf("trying changed it: %s from %v", v, source)
	}
	rs, err = admin.AlterTopicConfigs(ctx, set, "configs")
	alter("set", rs, err, nil)
	if v, source := show(); v != "5000" || source != kmsg.ConfigSourceDynamicTopicConfig {
		k.Errorf("%s from %v", v, source)
	}
	state := []kadm.AlterConfig{{Name: "retention.ms", Value: new("7000000")}}
	rs, err = admin.ValidateAlterTopicConfigsState(ctx, state, "configs")
	alter("try the whole", rs, err, nil)
	rs, err = admin.AlterTopicConfigsState(ctx, state, "configs")
	alter("the whole", rs, err, nil)
	if v, source := show(); source != kmsg.ConfigSourceDefaultConfig {
		k.Errorf("%s from %v after all was replaced", v, source)
	}
	broker := []kadm.AlterConfig{{Op: kadm.SetConfig, Name: "log.cleaner.backoff.ms", Value: new("20000")}}
	rs, err = admin.ValidateAlterBrokerConfigs(ctx, broker, 1)
	alter("try broker", rs, err, nil)
	rs, err = admin.AlterBrokerConfigs(ctx, broker, 1)
	alter("broker", rs, err, nil)
	described, err := must[kadm.ResourceConfigs](k)(admin.DescribeBrokerConfigs(ctx, 1)).On("1", nil)
	k.ok("describe broker", err)
	if i := slices.IndexFunc(described.Configs,
		func(c kadm.Config) bool { return c.Key == "log.cleaner.backoff.ms" }); i < 0 ||
		described.Configs[i].MaybeValue() != "20000" || described.Configs[i].Source != kmsg.ConfigSourceDynamicBrokerConfig {
		k.Errorf("the broker's setting isn't shown as its own (at %d of %d)", i, len(described.Configs))
	}
	rs, err = admin.ValidateAlterBrokerConfigsState(ctx, nil, 1)
	alter("try broker as a whole", rs, err, nil)
	rs, err = admin.AlterBrokerConfigsState(ctx, nil, 1)
	alter("broker as a whole", rs, err, nil)
	resources := must[kadm.ListedConfigResources](k)(admin.ListConfigResources(ctx))
	if resources.Err != nil || !slices.Contains(resources.Names(), "configs") {
		k.Errorf("ListConfigResources: got %+v, want \"configs\" among them", resources)
	}
}

// filled creates a topic with one partition and n records, whose timestamps are a second apart.
func (k *kadmRun) filled(topic string, records int) (first time.Time) {
	k.Helper()
	k.ok("create", must[kadm.CreateTopicResponse](k)(k.admin.CreateTopic(k.ctx, 1, 1, nil, topic)).Err)
	first = time.UnixMilli(time.Now().UnixMilli() - 1_000_000)
	for n := range records {
		k.ok("produce", k.cl.ProduceSync(k.ctx,
			&kgo.Record{Topic: topic, Value: []byte("v"), Timestamp: first.Add(time.Duration(n) * time.Second)}).FirstErr())
	}
	return first
}

func kadmOffsets(k *kadmRun) {
	admin, ctx := k.admin, k.ctx
	first := k.filled("offsets", 10)
	at := func(what string, listed kadm.ListedOffsets, err error, want int64) {
		k.Helper()
		k.ok(what, err)
		if o, ok := listed.Lookup("offsets", 0); !ok || o.Err != nil || o.Offset != want {
			k.Errorf("%s: %+v, want %d", what, o, want)
		}
	}
	removed := must[kadm.DeleteRecordsResponses](k)(admin.DeleteRecords(ctx,
		kadm.Offsets{"offsets": {0: {Topic: "offsets", At: 3}}}))
	if r := removed["offsets"][0]; r.Err != nil || r.LowWatermark != 3 {
		k.Errorf("DeleteRecords: got %+v, want low watermark 3", r)
	}
	listed, err := admin.ListStartOffsets(ctx, "offsets")
	at("start", listed, err, 3)
	listed, err = admin.ListEndOffsets(ctx, "offsets")
	at("end", listed, err, 10)
	listed, err = admin.ListCommittedOffsets(ctx, "offsets")
	at("committed", listed, err, 10)
	listed, err = admin.ListLocalLogStartOffsets(ctx, "offsets")
	at("local start", listed, err, 3)
	listed, err = admin.ListLatestRemoteOffsets(ctx, "offsets")
	at("remote", listed, err, -1)
	listed, err = admin.ListMaxTimestampOffsets(ctx, "offsets")
	at("largest time", listed, err, 9)
	listed, err = admin.ListOffsetsAfterMilli(ctx, first.Add(5500*time.Millisecond).UnixMilli(), "offsets")
	at("by time", listed, err, 6)
	var request kadm.OffsetForLeaderEpochRequest
	request.Add("offsets", 0, 0)
	for what, ask := range map[string]func() (kadm.OffsetsForLeaderEpochs, error){
		"by epoch": func() (kadm.OffsetsForLeaderEpochs, error) { return admin.OffsetForLeaderEpoch(ctx, request) },
		//nolint:staticcheck // kadm's whole API
		"by epoch, mistyped": func() (kadm.OffsetsForLeaderEpochs, error) { return admin.OffetForLeaderEpoch(ctx, request) },
	} {
		ends, err := ask()
		k.ok(what, err)
		if e := ends["offsets"][0]; e.Err != nil || e.EndOffset != 10 || e.LeaderEpoch != 0 {
			k.Errorf("%s: got %+v, want end offset 10 in leader epoch 0", what, e)
		}
	}
}

func kadmGroups(k *kadmRun) {
	admin, ctx := k.admin, k.ctx
	k.filled("groups", 10)
	offsets := kadm.Offsets{}
	offsets.Add(kadm.Offset{Topic: "groups", At: 4, LeaderEpoch: -1, Metadata: "here"})
	k.is("commit", must[kadm.OffsetResponses](k)(admin.CommitOffsets(ctx, "g", offsets))["groups"][0].Err, nil)
	k.ok("commit all", admin.CommitAllOffsets(ctx, "g2", offsets))
	check := func(what string, rs kadm.OffsetResponses, err error) {
		k.Helper()
		k.ok(what, err)
		if o := rs["groups"][0]; o.Err != nil || o.At != 4 || o.Metadata != "here" {
			k.Errorf("%s: got %+v, want offset 4 with the metadata \"here\"", what, o)
		}
	}
	rs, err := admin.FetchOffsets(ctx, "g")
	check("fetch", rs, err)
	rs, err = admin.FetchOffsetsForTopics(ctx, "g", "groups")
	check("fetch of topics", rs, err)
	for group, r := range admin.FetchManyOffsets(ctx, "g", "g2") {
		check("fetch of "+group, r.Fetched, r.Err)
	}
	id := must[kadm.TopicDetails](k)(admin.ListTopics(ctx, "groups"))["groups"].ID
	byID := kadm.OffsetsByID{id: {0: {TopicID: id, At: 5, LeaderEpoch: -1}}}
	k.is("commit by id", must[kadm.OffsetResponsesByID](k)(admin.CommitOffsetsByID(ctx, "g", byID))[id][0].Err, nil)
	k.ok("commit all by id", admin.CommitAllOffsetsByID(ctx, "g", byID))
	if o := must[kadm.OffsetResponsesByID](k)(admin.FetchOffsetsByID(ctx, "g"))[id][0]; o.Err != nil || o.At != 5 {
		k.Errorf("by id: %+v", o)
	}
	k.is("find", admin.FindGroupCoordinators(ctx, "g")["g"].Err, nil)

	// The group needs a member for the following requests.
	member, err := kgo.NewClient(kgo.SeedBrokers(k.cl.OptValue(kgo.SeedBrokers).([]string)...), kgo.ConsumerGroup("g3"),
		kgo.InstanceID("static"), kgo.ConsumeTopics("groups"), kgo.DisableAutoCommit())
	k.ok("member", err)
	defer member.Close()
	if member.PollFetches(ctx).NumRecords() == 0 {
		k.Fatal("the member gets nothing")
	}
	k.ok("commit by member", member.CommitRecords(ctx, &kgo.Record{Topic: "groups", Offset: 6}))
	groups := must[kadm.ListedGroups](k)(admin.ListGroups(ctx))
	if groups["g"].State != "Empty" || groups["g3"].State != "Stable" || groups["g3"].ProtocolType != "consumer" {
		k.Errorf("ListGroups: got %+v, want g Empty, and g3 a Stable consumer group", groups)
	}
	if stable := must[kadm.ListedGroups](k)(admin.ListGroups(ctx, "stable")); len(stable) != 1 {
		k.Errorf("stable: %+v", stable)
	}
	k.Run("ADM_09 unknown states and types find nothing", func(t *testing.T) {
		if none := must[kadm.ListedGroups](k)(admin.ListGroups(ctx, "Flying")); len(none) != 0 {
			t.Errorf("groups in an unknown state: got %+v, want none", none)
		}
		if none := must[kadm.ListedGroups](k)(admin.ListGroupsByType(ctx, []string{"flying"})); len(none) != 0 {
			t.Errorf("groups of an unknown type: got %+v, want none", none)
		}
	})
	if classic := must[kadm.ListedGroups](k)(admin.ListGroupsByType(ctx, []string{"classic"},
		"Stable")); len(classic) != 1 {
		k.Errorf("classic: %+v", classic)
	}
	described := must[kadm.DescribedGroups](k)(admin.DescribeGroups(ctx, "g", "g3"))
	if d := described["g3"]; d.Err != nil || d.State != "Stable" || len(d.Members) != 1 ||
		*d.Members[0].InstanceID != "static" || !described.AssignedPartitions().Lookup("groups", 0) {
		k.Errorf("DescribeGroups: got %+v, want Stable with one static member that has partition 0", d)
	}
	lag := must[kadm.DescribedGroupLags](k)(admin.Lag(ctx, "g3"))
	if l := lag["g3"]; l.Error() != nil || l.Lag.Total() != 3 {
		k.Errorf("the lag of g3: got %+v, want a total of 3", l)
	}
	k.is("delete a group with members", must[kadm.DeleteGroupResponses](k)(admin.DeleteGroups(ctx, "g3", "g2"))["g3"].Err,
		kerr.NonEmptyGroup)
	left := must[kadm.LeaveGroupResponses](k)(admin.LeaveGroup(ctx,
		kadm.LeaveGroup("g3").Reason("test").InstanceIDs("static", "nobody")))
	k.is("leave", left["static"].Err, nil)
	k.is("leave by nobody", left["nobody"].Err, kerr.UnknownMemberID)
	if gone := must[kadm.DeleteOffsetsResponses](k)(admin.DeleteOffsets(ctx, "g",
		topicsSet("groups", 0))); gone["groups"][0] != nil {
		k.Errorf("DeleteOffsets: got %+v, want no error", gone)
	}
	k.is("delete", must[kadm.DeleteGroupResponse](k)(admin.DeleteGroup(ctx, "g")).Err, nil)
	_, err = admin.DeleteGroup(ctx, "g")
	k.is("delete again", err, kerr.GroupIDNotFound)
}

func kadmLogDirs(k *kadmRun) {
	admin, ctx := k.admin, k.ctx
	k.filled("dirs", 5)
	all := must[kadm.DescribedAllLogDirs](k)(admin.DescribeAllLogDirs(ctx, topicsSet("dirs", 0)))
	one := must[kadm.DescribedLogDirs](k)(admin.DescribeBrokerLogDirs(ctx, 1, nil))
	var dir string
	for _, d := range one {
		if d.Err != nil || len(d.Topics["dirs"]) != 1 || d.Topics["dirs"][0].Size == 0 {
			k.Errorf("DescribeBrokerLogDirs: got %+v, want one partition of the topic dirs that isn't empty", d)
		}
		dir = d.Dir
	}
	if len(all) != 1 || all[1][dir].Topics["dirs"][0].Size != one[dir].Topics["dirs"][0].Size {
		k.Errorf("the log directories of all brokers: got %+v, want those of broker 1: %+v", all, one)
	}
	var valid, missingDir kadm.AlterReplicaLogDirsReq
	valid.Add(dir, topicsSet("dirs", 0))
	missingDir.Add("/no/such/directory", topicsSet("dirs", 0))
	k.is("move to where it is",
		must[kadm.AlterReplicaLogDirsResponses](k)(admin.AlterBrokerReplicaLogDirs(ctx, 1, valid))["dirs"][0].Err, nil)
	k.is("move to nowhere", must[kadm.AlterAllReplicaLogDirsResponses](k)(admin.AlterAllReplicaLogDirs(ctx,
		missingDir))[1]["dirs"][0].Err, kerr.LogDirNotFound)
}

func kadmPartitions(k *kadmRun) {
	admin, ctx := k.admin, k.ctx
	k.filled("partitions", 5)
	elected := must[kadm.ElectLeadersResults](k)(admin.ElectLeaders(ctx, kadm.ElectPreferredReplica,
		topicsSet("partitions", 0, 7)))
	k.is("elect", elected["partitions"][0].Err, kerr.ElectionNotNeeded)
	k.is("elect nobody", elected["partitions"][7].Err, kerr.UnknownTopicOrPartition)
	if all := must[kadm.ElectLeadersResults](k)(admin.ElectLeaders(ctx, kadm.ElectLiveReplica,
		nil)); len(all["partitions"]) != 0 {
		k.Errorf("an election in all partitions: got %+v, want no result for the topic", all)
	}
	var moves kadm.AlterPartitionAssignmentsReq
	moves.Assign("partitions", 0, []int32{1})
	k.is("to itself", must[kadm.AlterPartitionAssignmentsResponses](k)(admin.AlterPartitionAssignments(ctx,
		moves))["partitions"][0].Err, nil)
	moves.Assign("partitions", 0, []int32{4711})
	k.is("to nobody", must[kadm.AlterPartitionAssignmentsResponses](k)(admin.AlterPartitionAssignments(ctx,
		moves))["partitions"][0].Err, kerr.InvalidReplicaAssignment)
	moves.CancelAssign("partitions", 0)
	k.is("cancel", must[kadm.AlterPartitionAssignmentsResponses](k)(admin.AlterPartitionAssignments(ctx,
		moves))["partitions"][0].Err, kerr.NoReassignmentInProgress)
	if under := must[kadm.ListPartitionReassignmentsResponses](k)(admin.ListPartitionReassignments(ctx,
		nil)); len(under) != 0 {
		k.Errorf("reassignments in progress: got %+v, want none", under)
	}
	producers := must[kadm.DescribedProducersTopics](k)(admin.DescribeProducers(ctx, topicsSet("partitions", 0)))
	if p := producers["partitions"].Partitions[0]; p.Err != nil || len(p.ActiveProducers) != 1 ||
		p.ActiveProducers.Sorted()[0].LastSequence != 4 || p.ActiveProducers.Sorted()[0].CurrentTxnStartOffset != -1 {
		k.Errorf("DescribeProducers: got %+v, want one producer at sequence 4 without a transaction", p)
	}
	try := must[kadm.UpdatedFeatures](k)(admin.UpdateFeatures(ctx, true,
		kadm.FeatureUpdate{Feature: "share.version", MaxVersionLevel: 1, UpgradeType: 2}))
	for _, f := range try {
		k.ok("try "+f.Feature, f.Err)
	}
	tooHigh := must[kadm.UpdatedFeatures](k)(admin.UpdateFeatures(ctx, false,
		kadm.FeatureUpdate{Feature: "share.version", MaxVersionLevel: 9, UpgradeType: 1}))
	k.is("too high a level", tooHigh["share.version"].Err, kerr.InvalidUpdateVersion)
}

func kadmTransactions(k *kadmRun) {
	admin, ctx := k.admin, k.ctx
	k.ok("create", must[kadm.CreateTopicResponse](k)(admin.CreateTopic(ctx, 1, 1, nil, "transactions")).Err)
	producer, err := kgo.NewClient(kgo.SeedBrokers(k.cl.OptValue(kgo.SeedBrokers).([]string)...),
		kgo.TransactionalID("kadm-1"), kgo.DefaultProduceTopic("transactions"))
	k.ok("producer", err)
	defer producer.Close()
	k.ok("begin", producer.BeginTransaction())
	k.ok("produce", producer.ProduceSync(ctx, kgo.StringRecord("v")).FirstErr())
	k.is("find", admin.FindTxnCoordinators(ctx, "kadm-1")["kadm-1"].Err, nil)
	d := must[kadm.DescribedTransactions](k)(admin.DescribeTransactions(ctx, "kadm-1"))["kadm-1"]
	if d.Err != nil || d.State != "Ongoing" || !d.Topics.Lookup("transactions", 0) {
		k.Errorf("DescribeTransactions: got %+v, want Ongoing with partition 0 of the topic", d)
	}
	if l := must[kadm.ListedTransactions](k)(admin.ListTransactions(ctx, []int64{d.ProducerID},
		[]string{"Ongoing"})); l["kadm-1"].ProducerID != d.ProducerID {
		k.Errorf("ongoing transactions of producer %d: got %+v, want kadm-1", d.ProducerID, l)
	}
	if l := must[kadm.ListedTransactions](k)(admin.ListTransactionsByTxPattern(ctx, nil, nil, "kadm-[2-9]")); len(l) != 0 {
		k.Errorf("transactions that match kadm-[2-9]: got %+v, want none", l)
	}
	open := func() bool {
		p := must[kadm.DescribedProducersTopics](k)(admin.DescribeProducers(ctx,
			topicsSet("transactions", 0)))["transactions"].Partitions[0]
		return len(p.ActiveProducers) == 1 && p.ActiveProducers.Sorted()[0].CurrentTxnStartOffset >= 0
	}
	if !open() {
		k.Error("the partition has no open transaction")
	}
	marker := kadm.TxnMarkers{ProducerID: d.ProducerID, ProducerEpoch: d.ProducerEpoch,
		Topics: topicsSet("transactions", 0)}
	written := must[kadm.TxnMarkersResponses](k)(admin.WriteTxnMarkers(ctx, marker))
	k.is("abort by hand", written[d.ProducerID].Topics["transactions"].Partitions[0].Err, nil)
	if open() {
		k.Error("the transaction is still open in the partition")
	}
}

func kadmSecurity(k *kadmRun) {
	admin, ctx := k.admin, k.ctx
	acl := kadm.NewACLs().Topics("t").Allow("User:alice").AllowHosts().Operations(kadm.OpRead).ResourcePatternType(
		kadm.ACLPatternLiteral)
	made := must[kadm.CreateACLsResults](k)(admin.CreateACLs(ctx, acl))
	k.is("create", made[0].Err, kerr.SecurityDisabled)
	gone := must[kadm.DeleteACLsResults](k)(admin.DeleteACLs(ctx, acl))
	k.is("delete", gone[0].Err, kerr.SecurityDisabled)
	described, err := admin.DescribeACLs(ctx, acl)
	if err == nil {
		err = described[0].Err
	}
	k.is("describe", err, kerr.SecurityDisabled)

	_, err = admin.CreateDelegationToken(ctx, kadm.CreateDelegationToken{MaxLifetime: time.Hour})
	k.is("create token", err, kerr.DelegationTokenRequestNotAllowed)
	_, err = admin.RenewDelegationToken(ctx, []byte("hmac"), time.Hour)
	k.is("renew token", err, kerr.DelegationTokenRequestNotAllowed)
	_, err = admin.ExpireDelegationToken(ctx, []byte("hmac"), time.Hour)
	k.is("expire token", err, kerr.DelegationTokenRequestNotAllowed)
	_, err = admin.DescribeDelegationTokens(ctx)
	k.is("describe tokens", err, kerr.DelegationTokenRequestNotAllowed)
}

func kadmQuotas(k *kadmRun) {
	admin, ctx := k.admin, k.ctx
	alice := kadm.ClientQuotaEntity{{Type: "user", Name: new("alice")}}
	entry := func(key string, v float64, remove bool) []kadm.AlterClientQuotaEntry {
		return []kadm.AlterClientQuotaEntry{{Entity: alice,
			Ops: []kadm.AlterClientQuotaOp{{Key: key, Value: v, Remove: remove}}}}
	}
	k.is("try", must[kadm.AlteredClientQuotas](k)(admin.ValidateAlterClientQuotas(ctx, entry("none", 1, false)))[0].Err,
		kerr.InvalidRequest)
	k.is("set", must[kadm.AlteredClientQuotas](k)(admin.AlterClientQuotas(ctx,
		entry("consumer_byte_rate", 1e6, false)))[0].Err, nil)
	all := []kadm.DescribeClientQuotaComponent{{Type: "user", MatchType: 2}}
	got := must[kadm.DescribedClientQuotas](k)(admin.DescribeClientQuotas(ctx, true, all))
	if len(got) != 1 || got[0].Entity.String() != alice.String() || got[0].Values[0].Value != 1e6 {
		k.Errorf("DescribeClientQuotas: got %+v, want only alice's quota of 1e6", got)
	}
	k.is("remove", must[kadm.AlteredClientQuotas](k)(admin.AlterClientQuotas(ctx,
		entry("consumer_byte_rate", 0, true)))[0].Err, nil)
	if left := must[kadm.DescribedClientQuotas](k)(admin.DescribeClientQuotas(ctx, true, all)); len(left) != 0 {
		k.Errorf("quotas after the removal: got %+v, want none", left)
	}
}
