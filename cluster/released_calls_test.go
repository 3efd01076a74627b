package cluster

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/quorum"
	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/released"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage"
)

// releasedCall is a request between nodes and its answer. A file in testdata/released has both, a line each. The
// request begins with its kind, as a number.
type releasedCall struct {
	// form is the file's name without its extension.
	form    string
	kind    byte
	request any
	result  any
}

// someID returns a different id for each n.
func someID(n byte) (id [16]byte) {
	for i := range id {
		id[i] = n + byte(i)
	}
	return id
}

// releasedOperations returns the operations that nodes send to their controller, with results.
func releasedOperations() []releasedCall {
	refused := metadata.NewAPIError(kerr.InvalidReplicationFactor,
		"Replication factor: 4 larger than available brokers: 3.")
	losses := []metadata.Loss{{TopicID: metadata.TopicID{1}, Partition: 2, Object: "orders/40", MayLackMarkers: true,
		Loss: storage.Loss{OffsetRange: storage.OffsetRange{Start: 40, End: 60}, Acknowledged: true}}}
	withBatches := []metadata.Loss{{Loss: storage.Loss{OffsetRange: storage.OffsetRange{Start: 40, End: 60},
		Batches: []storage.LostBatch{{ProducerID: 7, ProducerEpoch: 1, FirstSequence: 3, LastSequence: 5, LastOffset: 59,
			MaxTimestamp: 1772334004120}}}}}
	orders := []storage.TopicPartition{{Topic: "orders", Partition: 2}, {Topic: "payments", Partition: 1}}
	elections := []metadata.TopicElections{{Topic: "orders",
		Partitions: []metadata.PartitionOutcome{{Partition: 1},
			{Partition: 2, Err: metadata.NewAPIError(kerr.ElectionNotNeeded, "")}}}}
	info := metadata.PartitionInfo{
		Replicas: []int32{1, 2, 3, 4}, ISR: []int32{1, 2}, Leader: 1, Offline: []int32{3}, LeaderEpoch: 7,
		PartitionEpoch: 19, Adding: []int32{4}, Removing: []int32{3},
		ELR: []int32{3}, LastKnownELR: []int32{4}, Recovering: true,
	}
	acl := metadata.ACL{ACLPattern: metadata.ACLPattern{ResourceType: 2, PatternType: 4, Name: "orders-"},
		ACLEntry: metadata.ACLEntry{Principal: "User:alice", Host: "10.0.0.0/8", Operation: 3, Permission: 3}}
	rate := 1048576.0
	call := func(form string, op metadata.Operation, result any) releasedCall {
		return releasedCall{form, callOperation, op, result}
	}
	return []releasedCall{
		call("CreateTopics", metadata.CreateTopics{ValidateOnly: true, Topics: []metadata.NewTopic{
			{Name: "orders", Partitions: 6, ReplicationFactor: 3,
				Configs: []metadata.ConfigValue{{Key: "cleanup.policy", Value: new("compact")},
					{Key: "retention.ms", Value: nil}}, ClampReplicas: true},
			{Name: "payments", Partitions: -1, ReplicationFactor: -1,
				Assignment: []metadata.ReplicaAssignment{{Partition: 0, Replicas: []int32{1, 2}},
					{Partition: 1, Replicas: []int32{2, 3}}}},
		}}, []metadata.CreatedTopic{
			{Name: "orders", ID: someID(1), Partitions: 6, Replicas: 2, Clamped: 3,
				Configs: map[string]string{"cleanup.policy": "compact", "segment.ms": "1000"}},
			{Name: "payments", Err: refused},
		}),
		call("DeleteTopics", metadata.DeleteTopics{Topics: []metadata.TopicRef{{Name: new("orders")}, {ID: someID(2)}}},
			[]metadata.DeletedTopic{
				{Name: new("orders"), ID: someID(1)}, {ID: someID(2), Err: metadata.NewAPIError(kerr.UnknownTopicID, "")},
			}),
		call("CreatePartitions", metadata.CreatePartitions{ValidateOnly: true,
			Topics: []metadata.MorePartitions{{Topic: "orders", Total: 8, Assignment: [][]int32{{1, 2}, {2, 3}}},
				{Topic: "payments", Total: 2}}},
			[]metadata.GrownTopic{{Topic: "orders"},
				{Topic: "payments", Err: metadata.NewAPIError(kerr.InvalidPartitions, "Topic already has 2 partition(s).")}}),
		call("AlterConfigs", metadata.AlterConfigs{Incremental: true, ValidateOnly: true, NodeID: 2,
			LocalErrors: []*metadata.APIError{nil, metadata.NewAPIError(kerr.InvalidRequest, "no such broker")},
			Resources: []metadata.ConfigAlteration{
				{Resource: metadata.ConfigResource{Type: metadata.ResourceTopic, Name: "orders"},
					Changes: []metadata.ConfigChange{{Key: "cleanup.policy", Op: metadata.ConfigAppend, Value: new("delete")},
						{Key: "retention.ms", Op: metadata.ConfigDelete}}},
				{Resource: metadata.ConfigResource{Type: metadata.ResourceBroker, Name: "2"},
					Changes: []metadata.ConfigChange{{Key: "log.cleaner.threads", Value: new("2")}}},
			}}, []*metadata.APIError{nil, metadata.NewAPIError(kerr.InvalidRequest, "no such broker")}),
		call("ElectLeaders", metadata.ElectLeaders{Type: metadata.UncleanElection,
			Topics: []metadata.PartitionsOf{{Topic: "orders", Partitions: []int32{1, 2}}}}, elections),
		call("ElectLeaders-all", metadata.ElectLeaders{}, []metadata.TopicElections(nil)),
		call("ElectLeaders-none", metadata.ElectLeaders{Topics: []metadata.PartitionsOf{}}, []metadata.TopicElections{}),
		call("AlterReassignments",
			metadata.AlterReassignments{KeepReplicationFactor: true, Topics: []metadata.TopicReassignment{
				{Topic: "orders", Partitions: []metadata.Reassignment{{Partition: 1, Replicas: []int32{2, 3}}, {Partition: 2}}},
			}}, elections),
		call("UpdateFeatures", metadata.UpdateFeatures{ValidateOnly: true,
			Updates: []metadata.FeatureUpdate{{Name: "transaction.version", Level: 2, Type: metadata.Upgrade}}}, nil),
		call("UnregisterBroker", metadata.UnregisterBroker{BrokerID: 3}, nil),
		call("allocateProducerIDs", metadata.AllocateProducerIDs{}, int64(7000)),
		call("DirectoryFailed", metadata.DirectoryFailed{BrokerID: 2, BrokerEpoch: 31, Partitions: orders}, nil),
		call("RegisterBroker-returned", metadata.RegisterBroker{Returned: orders}, metadata.BrokerRegistration{Epoch: 44}),
		call("RegisterBroker", metadata.RegisterBroker{Unclean: true, Lost: orders[:1], Missing: orders[1:],
			Broker: metadata.BrokerInfo{
				ID: 2, Epoch: 31, Rack: new("a"), Fenced: true,
				Endpoints: []metadata.Endpoint{{Listener: "PLAINTEXT", Host: "broker-2", Port: 9092}}, Internal: "broker-2:7946",
				Directory:   someID(3),
				Incarnation: someID(4), Draining: true, Full: true, LogDirs: []metadata.DirectoryID{someID(3), someID(5)},
			}}, metadata.BrokerRegistration{Epoch: 44}),
		call("AlterPartitions", metadata.AlterPartitions{BrokerID: 1, BrokerEpoch: 30, Partitions: []metadata.AlterPartition{
			{TopicID: someID(1), Partition: 2, LeaderEpoch: 7, PartitionEpoch: 18,
				ISR: []metadata.ISRMember{{BrokerID: 1, BrokerEpoch: 30}, {BrokerID: 2, BrokerEpoch: 31}}, Recovered: true},
			{TopicID: someID(1), Partition: 4, LeaderEpoch: 3, PartitionEpoch: 5,
				ISR: []metadata.ISRMember{{BrokerID: 1, BrokerEpoch: -1}}},
		}}, []metadata.AlteredPartition{{TopicID: someID(1), Partition: 2, Info: &info},
			{TopicID: someID(1), Partition: 4, Err: metadata.NewAPIError(kerr.FencedLeaderEpoch, "")}}),
		call("CreateACLs", metadata.CreateACLs{ACLs: []metadata.ACL{acl}},
			[]*metadata.APIError{nil, metadata.NewAPIError(kerr.InvalidRequest, "Invalid empty resource name")}),
		call("DeleteACLs", metadata.DeleteACLs{Filters: []metadata.ACLFilter{
			{ResourceType: 2, PatternType: 2, Name: new("orders-new"), Principal: new("User:alice"), Host: new("*"),
				Operation: 3, Permission: 3},
			{ResourceType: 1, PatternType: 1, Operation: 1, Permission: 1},
		}}, []metadata.DeletedACLs{{ACLs: []metadata.ACL{acl}},
			{Err: metadata.NewAPIError(kerr.PolicyViolation, "too many")}}),
		call("CreateToken", metadata.CreateToken{Owner: "User:alice", Requester: "User:bob", Renewers: []string{"User:carol"},
			LifeMillis: 604800000, RenewMillis: 86400000}, metadata.Token{ID: "AQIDBAUGBwgJCgsMDQ4PEA", Owner: "User:alice",
			Requester: "User:bob", Renewers: []string{"User:carol"}, IssuedMillis: 1, ExpiresMillis: 86400001,
			MaxMillis: 604800001}),
		call("ChangeToken", metadata.ChangeToken{ID: "AQIDBAUGBwgJCgsMDQ4PEA", By: "User:alice", Millis: 86400000},
			int64(86400001)),
		call("RemoveExpiredTokens", metadata.RemoveExpiredTokens{}, nil),
		call("SetLink", metadata.SetLink{New: true, Link: metadata.Link{Name: "prod", From: []string{"kafka:9092"},
			Properties: map[string]string{"security.protocol": "SSL"}, Topics: []string{"orders.*"},
			Exclude:     []string{"_schemas"},
			SinceMillis: 1800000000000, BytesPerSecond: 1 << 20, IntervalMillis: 30000, Groups: true, Rights: true,
			Writable: true, Forward: true, Paused: true, Ending: true}}, nil),
		call("RegisterBroker-links", metadata.RegisterBroker{KnowsLinks: true}, metadata.BrokerRegistration{Epoch: 7}),
		call("RegisterBroker-min-isr", metadata.RegisterBroker{MinISR: 2}, metadata.BrokerRegistration{Epoch: 7}),
		call("RemoveLink", metadata.RemoveLink{Name: "prod"}, nil),
		call("SetLinkNotes", metadata.SetLinkNotes{Link: "prod", Notes: map[string]string{"part/groups": "ok"}}, nil),
		call("FollowTopics", metadata.FollowTopics{Link: "prod", Topics: []metadata.SourceTopic{{Name: "orders",
			ID: someID(1), LeaderEpochs: []int32{3, 0}, Configs: map[string]string{"retention.ms": "-1"}}}},
			[]*metadata.APIError{refused}),
		call("MoveFollowed", metadata.MoveFollowed{Link: "prod", From: []metadata.MirrorState{metadata.Promoting},
			To: metadata.Sealed, Topics: []metadata.MovedTopic{{Name: "orders", Reason: "forced", Ends: []int64{7, 0}}},
			Promotion: metadata.Promotion{DeadlineMillis: 1800000000000, QuietMillis: 1000, Force: true, Why: "stopped"}}, nil),
		call("MoveFollowed-begun", metadata.MoveFollowed{Link: "prod", From: []metadata.MirrorState{metadata.Following},
			To: metadata.Promoting, Topics: []metadata.MovedTopic{{Name: "orders"}},
			Promotion: metadata.Promotion{BegunMillis: 1799999900000, DeadlineMillis: 1800000000000}}, nil),
		call("ShareAuthority", metadata.ShareAuthority{Certificate: "-----BEGIN CERTIFICATE-----", SealedKey: "c2VhbGVk"},
			nil),
		call("RaiseCoordinatorEpoch", metadata.RaiseCoordinatorEpoch{Partition: 7, From: 1, To: 12}, nil),
		call("RecordBackup", metadata.RecordBackup{Millis: 1772334004120}, nil),
		call("ChangeLosses", metadata.ChangeLosses{TopicID: metadata.TopicID{1}, Partition: 2, Remove: losses, Add: losses},
			nil),
		call("ChangeLosses-batches", metadata.ChangeLosses{Remove: withBatches, Add: withBatches}, nil),
		call("PinVoter", metadata.PinVoter{NodeID: 4, Pin: metadata.VoterAdded, Voters: []int32{1, 2, 3}}, nil),
		call("MarkRebalanced", metadata.MarkRebalanced{Brokers: []int32{1, 2, 3}}, nil),
		call("RegisterController", metadata.RegisterController{TakesOver: true, Controller: metadata.ControllerInfo{
			ID: 2, Epoch: 31, Internal: "controller-2:9093", Directory: someID(3), Incarnation: someID(4)}}, nil),
		call("AlterClientQuotas", metadata.AlterClientQuotas{ValidateOnly: true, Entities: []metadata.QuotaAlteration{
			{Entity: []metadata.QuotaEntityPart{{Type: "user", Name: new("alice")}, {Type: "client-id"}},
				Changes: []metadata.QuotaChange{{Key: "producer_byte_rate", Value: &rate}, {Key: "request_percentage"}}},
			{Entity: []metadata.QuotaEntityPart{{Type: "planet", Name: new("mars")}}},
		}}, []*metadata.APIError{nil, metadata.NewAPIError(kerr.InvalidRequest,
			"Unhandled client quota entity type: planet")}),
		call("AlterScramCredentials", metadata.AlterScramCredentials{
			Deletions: []metadata.ScramDeletion{{User: "alice", Mechanism: 2}},
			Upsertions: []metadata.ScramUpsertion{{User: "bob", Mechanism: 1, Credential: metadata.ScramCredential{
				Salt: []byte("salt"), StoredKey: []byte("stored"), ServerKey: []byte("server"), Iterations: 4096}}},
		}, []metadata.ScramResult{{User: "alice"},
			{User: "bob", Err: metadata.NewAPIError(kerr.UnacceptableCredential, "Too few iterations")}}),
	}
}

// ownOperations are never sent to another node: only the controller itself proposes them, or a node that isn't part of
// a cluster yet.
var ownOperations = []string{"AdoptTopics", "BalanceLeaders", "DrainBroker", "FenceBroker", "FormatCluster",
	"ElectMissingLeaders", "GrowInternalTopics", "SetBrokerFull", "UnfenceBroker", "StartNode"}

// An operation that is missing from operations() still works on a single broker, so only this test notices.
func TestReleased_operations_are_listed(t *testing.T) {
	sent := map[string]bool{}
	for _, k := range operations() {
		sent[reflect.TypeOf(k.op).Name()] = true
	}
	files, err := filepath.Glob("metadata/*.go")
	testkit.Check(t, err)
	decides := regexp.MustCompile(`(?m)^func \((?:\w+ )?(\w+)\) Decide\(`)
	found := 0
	for _, name := range files {
		if strings.HasSuffix(name, "_test.go") {
			continue
		}
		text, err := os.ReadFile(name)
		testkit.Check(t, err)
		for _, m := range decides.FindAllSubmatch(text, -1) {
			found++
			if op := string(m[1]); sent[op] == slices.Contains(ownOperations, op) {
				t.Errorf("%s: %s has to be either in operations() or in ownOperations", name, op)
			}
		}
	}
	expect.Equal(t, "operations in the package metadata, against those listed", found, len(sent)+len(ownOperations))
}

// releasedRequests returns the other requests between nodes.
func releasedRequests() []releasedCall {
	return []releasedCall{
		{"heartbeat", callHeartbeat, quorum.Heartbeat{BrokerID: 2, BrokerEpoch: 31, Applied: 4711, Ready: true,
			WantDrain: true, Full: true, HeardMillis: 250},
			quorum.HeartbeatResponse{Fenced: true, LeaseMillis: 2000, MayStop: true,
				Overdue: []quorum.OverdueBroker{{BrokerID: 3, Millis: 1500}}}},
		{"heartbeat-reports", callHeartbeat, quorum.Heartbeat{BrokerID: 2, ReportsLogs: true}, quorum.HeartbeatResponse{}},
		{"heartbeat-votes", callHeartbeat, quorum.Heartbeat{BrokerID: 2, VotePolicy: quorum.VotesToAnyBroker},
			quorum.HeartbeatResponse{}},
		{"heartbeat-delay", callHeartbeat, quorum.Heartbeat{BrokerID: 2, DelaysLeadership: true}, quorum.HeartbeatResponse{}},
		{"heartbeat-stale", callHeartbeat, quorum.Heartbeat{BrokerID: 2, BrokerEpoch: 30, HeardMillis: -1},
			quorum.HeartbeatResponse{Status: quorum.HeartbeatStaleEpoch}},
		{"join", callJoin, JoinRequest{NodeID: 4, Directory: someID(6), Internal: "broker-4:7946", New: true},
			JoinResponse{NodeID: 4, ClusterID: "Iw2J32raRq2ikuLUUQ_oag", Voters: []int32{1, 2, 3}}},
		{"join-again", callJoin, JoinRequest{NodeID: 4, Directory: someID(6), Internal: "broker-4:7946",
			Formation: "0102 1700000000000"},
			JoinResponse{NodeID: 4, ClusterID: "Iw2J32raRq2ikuLUUQ_oag", Voters: []int32{1, 2, 3}}},
		{"quorum", callQuorum, struct{}{}, quorum.Quorum{
			LeaderID: 1, LeaderEpoch: 5, HighWatermark: 4711, LogEndOffset: 4712, Voters: []int32{1, 2, 3}, Learners: []int32{4},
			Progress: map[int32]quorum.ReplicaProgress{2: {Match: 4711, LastContactMillis: 1_700_000_000_000}, 3: {Match: 4000}},
		}},
	}
}

// check compares a call with its file, and returns the file's request body and answer.
func (c releasedCall) check(t *testing.T, body any) (json.RawMessage, controllerResponse) {
	t.Helper()
	request, err := json.Marshal(body)
	testkit.Check(t, err)
	a := controllerResponse{Index: 4711}
	if a.Result, err = json.Marshal(c.result); err != nil {
		t.Fatal(err)
	}
	answer, err := json.Marshal(a)
	testkit.Check(t, err)
	form := released.Form(t, c.form+".txt", fmt.Appendf(nil, "%d %s\n%s\n", c.kind, request, answer))
	lines := strings.Split(string(form), "\n")
	kind, sent, _ := strings.Cut(lines[0], " ")
	expect.Equal(t, "kind of the released request "+c.form, kind, strconv.Itoa(int(c.kind)))
	var answered controllerResponse
	testkit.Check(t, json.Unmarshal([]byte(lines[1]), &answered))
	return json.RawMessage(sent), answered
}

func TestReleased_operations_are_sent_and_understood_as_by_other_versions(t *testing.T) {
	sent := map[reflect.Type][]any{}
	results := map[reflect.Type][]any{}
	for _, c := range slices.Concat(releasedOperations(), releasedRackOperations(), releasedLinkOperations(),
		releasedTieringOperations(), releasedReportCalls(), releasedCordonCalls()) {
		op := c.request.(metadata.Operation)
		call, err := encodeOperation(context.Background(), op)
		testkit.Check(t, err)
		request, answer := c.check(t, call)

		var got operationCall
		testkit.Check(t, json.Unmarshal(request, &got))
		expect.Equal(t, "timeout of "+c.form+" in ms", got.TimeoutMillis, maxControllerWait.Milliseconds())
		read, err := decodeOperation(got)
		if !expect.ErrorIs(t, "decoding the request "+c.form, err, nil) {
			continue
		}
		released.Same(t, c.form, read, c.request)
		result, err := decodeResult(op, answer.Result)
		expect.ErrorIs(t, "decoding the result of "+c.form, err, nil)
		want := c.result
		if want == nil && result != nil { // the form is that of a controller without this result
			want = reflect.Zero(reflect.TypeOf(result)).Interface()
		}
		released.Same(t, c.form, result, want)

		kind := reflect.TypeOf(op)
		sent[kind] = append(sent[kind], op)
		if c.result != nil {
			results[kind] = append(results[kind], c.result)
		}
	}

	for _, k := range operations() {
		kind := reflect.TypeOf(k.op)
		if len(sent[kind]) == 0 {
			t.Errorf("%s has no form in %s: add it to releasedOperations", kind, released.Dir)
			continue
		}
		released.Filled(t, sent[kind]...)
		released.Filled(t, results[kind]...)
	}
}

func TestReleased_other_requests_are_sent_and_understood_as_by_other_versions(t *testing.T) {
	values := map[reflect.Type][]any{}
	for _, c := range append(releasedRequests(), releasedFailureRequests()...) {
		request, answer := c.check(t, c.request)
		for _, m := range []struct {
			sent json.RawMessage
			want any
		}{{request, c.request}, {answer.Result, c.result}} {
			kind := reflect.TypeOf(m.want)
			got := reflect.New(kind)
			expect.ErrorIs(t, fmt.Sprintf("decoding the %v of %s", kind, c.form), json.Unmarshal(m.sent, got.Interface()), nil)
			released.Same(t, c.form, got.Elem().Interface(), m.want)
			values[kind] = append(values[kind], m.want)
		}
	}
	for _, v := range values {
		released.Filled(t, v...)
	}
}

// The names by which callers tell errors apart are the same in all versions. The texts are for people and may change.
func TestReleased_errors_are_understood_as_by_other_versions(t *testing.T) {
	type releasedError struct {
		form string
		err  error
	}
	forms := []releasedError{
		{"not-controller", quorum.ErrNotController}, {"controller-moved", quorum.ErrControllerMoved},
		{"no-controller", quorum.ErrNoController}, {"shutting-down", replica.ErrShuttingDown},
		{"too-big", quorum.ErrProposalTooBig}, {"node-id-taken", ErrNodeIDTaken}, {"no-space", storage.ErrNoSpace},
		{"memory-budget", storage.ErrMemoryBudget},
		{"storage", storage.ErrStorage}, {"unknown-partition", replica.ErrUnknownTopicOrPartition},
		{"not-leader", replica.ErrNotLeader},
		{"deadline", context.DeadlineExceeded}, {"canceled", context.Canceled},
		{"unknown-operation", errUnknownOperation}, {"bad-call", errBadCall},
		{"kafka", kerr.NotController}, {"refusal", metadata.NewAPIError(kerr.PolicyViolation, "why")},
	}
	for _, f := range forms {
		e := newRemoteError(f.err)
		e.Message = "why"
		b, err := json.Marshal(controllerResponse{Error: e})
		testkit.Check(t, err)
		var a controllerResponse
		testkit.Check(t, json.Unmarshal(released.Form(t, "error-"+f.form+".txt", append(b, '\n')), &a))
		got := a.Error.restore()
		var refusal, want *metadata.APIError
		if errors.As(f.err, &want) {
			if !errors.As(got, &refusal) {
				t.Fatalf("released error %s: got %v, want an APIError", f.form, got)
			}
			released.Same(t, f.form, refusal, want)
		} else if expect.ErrorIs(t, "released error "+f.form, got, f.err) {
			expect.Equal(t, "text of the released error "+f.form, got.Error(), "why")
		}
	}
	for _, s := range sentinels() {
		if !slices.ContainsFunc(forms, func(f releasedError) bool { return errors.Is(f.err, s.err) }) {
			t.Errorf("the error %q has no released form: add it to this test", s.name)
		}
	}
}
