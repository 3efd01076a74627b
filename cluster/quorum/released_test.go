package quorum

import (
	"fmt"
	"log/slog"
	"path"
	"testing"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/released"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage/vfs"
)

// releasedRecords returns metadata records of every kind. Kinds with optional fields appear with and without them.
func releasedRecords() []metadata.Record {
	return []metadata.Record{
		metadata.ClusterRecord{ClusterID: "Iw2J32raRq2ikuLUUQ_oag"},
		metadata.BrokerRecord{BrokerInfo: metadata.BrokerInfo{ID: 1, Epoch: 2,
			Endpoints: []metadata.Endpoint{{Listener: "PLAINTEXT", Host: "broker-1", Port: 9092}}}},
		metadata.BrokerRecord{BrokerInfo: metadata.BrokerInfo{
			ID: 2, Epoch: 31, Rack: text("a"), Fenced: true,
			Endpoints: []metadata.Endpoint{{Listener: "PLAINTEXT", Host: "broker-2", Port: 9092},
				{Listener: "OUT", Host: "b.example", Port: 19092}}, Internal: "broker-2:7946",
			Directory: someID(3), Incarnation: someID(4), Draining: true, Full: true, LogDirs: []metadata.DirectoryID{someID(3),
				someID(5)},
		}},
		metadata.BrokerRecord{BrokerInfo: metadata.BrokerInfo{ID: 3, Epoch: 33}},
		metadata.RemoveBrokerRecord{BrokerID: 3},
		metadata.FeatureRecord{Name: "transaction.version", Level: 2},
		metadata.ProducerIDsRecord{Next: 8000},
		metadata.TopicRecord{Name: "orders", ID: someID(1)},
		metadata.PartitionRecord{TopicID: someID(1), Partition: 0,
			PartitionInfo: metadata.PartitionInfo{Replicas: []int32{1}, ISR: []int32{1}, Leader: 1, LeaderEpoch: 7,
				PartitionEpoch: 9}},
		metadata.PartitionRecord{TopicID: someID(1), Partition: 1,
			PartitionInfo: metadata.PartitionInfo{Replicas: []int32{2, 1}, ISR: []int32{1}, Leader: -1, Offline: []int32{2},
				LeaderEpoch: 1, PartitionEpoch: 3}},
		metadata.PartitionRecord{TopicID: someID(1), Partition: 2, PartitionInfo: metadata.PartitionInfo{
			Replicas: []int32{1, 2, 3, 4}, ISR: []int32{1, 2}, Leader: 1, Offline: []int32{3}, LeaderEpoch: 7,
			PartitionEpoch: 19, Adding: []int32{4}, Removing: []int32{3},
			ELR: []int32{3}, LastKnownELR: []int32{4}, Recovering: true,
		}},
		metadata.ConfigRecord{Resource: metadata.ConfigResource{Type: metadata.ResourceTopic, Name: "orders"},
			Key: "cleanup.policy", Value: text("compact")},
		metadata.ConfigRecord{Resource: metadata.ConfigResource{Type: metadata.ResourceTopic, Name: "orders"},
			Key: "retention.ms", Value: nil},
		metadata.TopicRecord{Name: "payments", ID: someID(2)},
		metadata.RemoveTopicRecord{ID: someID(2)},
	}
}

func voters(nodes ...int32) (ids []uint64) {
	for _, id := range nodes {
		ids = append(ids, raftID(id))
	}
	return ids
}

// releasedLog writes the metadata log of a cluster's node: a snapshot with voters and a learner, then entries
// of both kinds.
func releasedLog(t *testing.T, files *vfs.Mem, dir string) (*metadata.Image, []*raftpb.Entry) {
	t.Helper()
	m, _, err := openMetadataLog(files, dir, raftID(1), voters(1, 2, 3), false, true,
		func() int64 { return 1_700_000_000_000 }, slog.New(slog.DiscardHandler))
	testkit.Check(t, err)
	entry := func(index, term uint64, kind raftpb.EntryType, data []byte) *raftpb.Entry {
		return &raftpb.Entry{Index: &index, Term: &term, Type: kind.Enum(), Data: data}
	}
	img, _, err := (&metadata.Image{}).Apply(2, releasedRecords())
	testkit.Check(t, err)
	node, changeID := raftID(5), uint64(0)
	change, err := proto.Marshal(&raftpb.ConfChange{Id: &changeID, Type: raftpb.ConfChangeAddLearnerNode.Enum(),
		NodeId: &node})
	testkit.Check(t, err)
	entries := []*raftpb.Entry{
		entry(1, 1, raftpb.EntryNormal, nil), entry(2, 1, raftpb.EntryNormal, metadata.EncodeRecords(nil, releasedRecords())),
		entry(3, 4, raftpb.EntryConfChange, change), entry(4, 4, raftpb.EntryNormal,
			metadata.EncodeRecords(nil, []metadata.Record{metadata.ProducerIDsRecord{Next: 9000}})),
	}
	testkit.Check(t, m.Write(&logWrite{newState: true, term: 4, vote: raftID(2),
		entries: entries, changed: 3, durable: true}))
	testkit.Check(t, m.writeSnapshot(2, 1, &raftpb.ConfState{Voters: voters(1, 2, 3), Learners: voters(4)},
		img.EncodeSnapshot()))
	testkit.Check(t, m.Close())
	return img, entries
}

// joiningState returns the quorum state that a node stores until it has caught up after joining a cluster.
func joiningState(t *testing.T) quorumState {
	t.Helper()
	const dir = "/data/" + MetadataTopic + "-0"
	files := vfs.NewMem(vfs.MemOptions{})
	open := func(voters []uint64) (*MetadataLog, controllerState) {
		t.Helper()
		m, state, err := openMetadataLog(files, dir, raftID(4), voters, voters != nil, true, func() int64 { return 1 },
			slog.New(slog.DiscardHandler))
		testkit.Check(t, err)
		testkit.Check(t, m.Close())
		return m, state
	}
	open(voters(1, 2, 3))
	b, err := vfs.ReadFile(files, path.Join(dir, QuorumStateFile), MaxStoredFileBytes)
	testkit.Check(t, err)
	testkit.Check(t, vfs.ReplaceFile(files, dir, QuorumStateFile, released.Form(t, "quorum-state-newcomer", b)))
	m, state := open(nil)
	released.Same(t, "a joining node's "+QuorumStateFile, m.stored,
		quorumState{Version: 1, Voters: voters(1, 2, 3), Joining: true})
	expect.Equal(t, "joining after a restart", state.joining, true)
	return m.stored
}

// This covers term and vote, the snapshot, and the entries after it.
func TestReleased_metadata_log_keeps_its_form(t *testing.T) {
	const dir = "/data/" + MetadataTopic + "-0"
	written, stored := vfs.NewMem(vfs.MemOptions{}), vfs.NewMem(vfs.MemOptions{})
	img, entries := releasedLog(t, written, dir)
	for _, name := range []string{QuorumStateFile, checkpointName(2, 1), "00000000000000000000.log"} {
		b, err := vfs.ReadFile(written, path.Join(dir, name), MaxStoredFileBytes)
		testkit.Check(t, err)
		testkit.Check(t, vfs.ReplaceFile(stored, dir, name, released.Form(t, MetadataTopic+"-0/"+name, b)))
	}

	m, state, err := openMetadataLog(stored, dir, raftID(1), nil, false, true, func() int64 { return 1_700_000_000_000 },
		slog.New(slog.DiscardHandler))
	testkit.Check(t, err)
	defer m.Close() //nolint:errcheck // it is in memory
	released.Same(t, QuorumStateFile, m.stored, quorumState{Version: 1, Term: 4, Vote: raftID(2), Voters: voters(1, 2, 3),
		Committed: 3})
	released.Filled(t, m.stored, joiningState(t))

	conf := state.Snapshot.GetMetadata().GetConfState()
	released.Same(t, "the snapshot's voters", conf.GetVoters(), voters(1, 2, 3))
	released.Same(t, "the snapshot's learners", conf.GetLearners(), voters(4))
	got, err := metadata.DecodeSnapshot(state.Snapshot.GetData())
	testkit.Check(t, err)
	released.Same(t, "the index of the snapshot's image", got.Index, img.Index)
	expect.Equal(t, "records of the snapshot's image", got.Records(), img.Records())

	expect.RequireEqual(t, "entries after the snapshot", len(state.Entries), 2)
	for i, e := range state.Entries {
		want := entries[2+i]
		of := fmt.Sprint(" of entry ", want.GetIndex())
		expect.Equal(t, "index"+of, e.GetIndex(), want.GetIndex())
		expect.Equal(t, "term"+of, e.GetTerm(), want.GetTerm())
		expect.Equal(t, "type"+of, e.GetType(), want.GetType())
		expect.Equal(t, "data"+of, string(e.GetData()), string(want.GetData()))
	}

	q, err := ReadStoredQuorum(stored, "/data")
	testkit.Check(t, err)
	released.Same(t, "the quorum of a stopped node", q, StoredQuorum{Exists: true, Voters: []int32{1, 2, 3}})
}
