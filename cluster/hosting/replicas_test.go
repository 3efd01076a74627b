package hosting_test

import (
	"log/slog"
	"strings"
	"testing"

	"github.com/kbroker/kbroker/cluster/hosting"
	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/metadata/metadatatest"
	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage/batch"
	"github.com/kbroker/kbroker/storage/batch/batchtest"
	"github.com/kbroker/kbroker/storage/dirs"
	"github.com/kbroker/kbroker/storage/vfs"
)

var topicID = metadatatest.ID(1)

// broker is broker 1 of three. It starts with the only in-sync replica of the partition a-0.
type broker struct {
	t       *testing.T
	fs      *vfs.Mem
	img     *metadata.Image
	manager *dirs.Manager
	// replicas is nil while the broker is down.
	replicas *hosting.Replicas
}

func newBroker(t *testing.T) *broker {
	t.Helper()
	b := &broker{t: t, fs: vfs.NewMem(vfs.MemOptions{}), img: metadatatest.Image(t, 3)}
	b.start()
	partition := partitionOn(1, 2, 3)
	partition.ISR = []int32{1}
	b.commit(metadata.TopicRecord{Name: "a", ID: topicID}, partition)
	t.Cleanup(b.stop)
	return b
}

// start starts the broker, which replays the deletions of the given topics.
func (b *broker) start(deleted ...metadata.TopicID) {
	b.t.Helper()
	b.manager = testkit.Must(dirs.OpenManager(b.t.Context(),
		dirs.ManagerConfig{FS: b.fs, Dirs: []string{"/d"}, ClusterID: "c", NodeID: 1, Replicated: true}))
	b.replicas = hosting.New(hosting.Config{
		Host:    &replica.Host{NodeID: 1, NowMillis: func() int64 { return 1 }},
		Manager: b.manager, MetadataDir: "/d", Static: metadatatest.Static(b.t), Logger: slog.New(slog.DiscardHandler),
		InCluster: true, Latest: func() *metadata.Image { return b.img },
		OpenLogs: func(added []*replica.Partition) {
			for _, p := range added {
				testkit.Must(p.Log())
			}
		},
	})
	for _, id := range deleted {
		b.replicas.ReplayDeletion(id)
	}
	b.replicas.Load(b.img.FullDelta(), b.img)
}

func (b *broker) stop() {
	b.t.Helper()
	b.replicas.Stop()
	b.replicas = nil
	testkit.Check(b.t, b.manager.Close())
}

func (b *broker) commit(records ...metadata.Record) {
	b.t.Helper()
	var d metadata.Delta
	b.img, d = metadatatest.Apply(b.t, b.img, records...)
	if b.replicas != nil {
		b.replicas.Apply(d, b.img)
	}
}

// partitionOn returns the partition with all replicas in sync, led by the first.
func partitionOn(replicas ...int32) metadata.PartitionRecord {
	return metadata.PartitionRecord{TopicID: topicID,
		PartitionInfo: metadata.PartitionInfo{Replicas: replicas, ISR: replicas, Leader: replicas[0]}}
}

// electedUncleanly returns the partition on brokers 2 and 3, after an unclean election of broker 2.
func electedUncleanly() metadata.PartitionRecord {
	r := partitionOn(2, 3)
	r.Recovering, r.LeaderEpoch = true, 1
	return r
}

// wantDirs checks what has become of the partition's directories: each is "live", "stray" or "delete".
func (b *broker) wantDirs(want string) {
	b.t.Helper()
	var fates []string
	for _, e := range testkit.Must(b.fs.ReadDir("/d")) {
		if e.Name() == "a-0" {
			fates = append(fates, "live")
		} else if strings.HasPrefix(e.Name(), "a-0.") {
			fates = append(fates, e.Name()[strings.LastIndex(e.Name(), "-")+1:])
		}
	}
	expect.Equal(b.t, "directories of the partition", strings.Join(fates, " "), want)
}

func TestAMovedReplicaIsDeletedUnlessItsFencedBrokerMissedAnUncleanElection(t *testing.T) {
	fenced := metadata.BrokerRecord{BrokerInfo: metadata.BrokerInfo{ID: 1, Epoch: 1, Fenced: true}}
	for name, c := range map[string]struct {
		records []metadata.Record
		want    string
	}{
		"an active broker": {[]metadata.Record{partitionOn(2, 3)}, "delete"},
		"a fenced broker":  {[]metadata.Record{fenced, partitionOn(2, 3)}, "delete"},
		"an active broker after an unclean election": {[]metadata.Record{electedUncleanly()}, "delete"},
		"a fenced broker after an unclean election":  {[]metadata.Record{fenced, electedUncleanly()}, "stray"},
	} {
		t.Run(name, func(t *testing.T) {
			b := newBroker(t)
			b.commit(c.records...)
			b.wantDirs(c.want)
			_, err := b.replicas.Partition("a", 0)
			expect.ErrorIs(t, "looking up the moved replica", err, replica.ErrNotLeader)
		})
	}
}

func TestAReplicaThatMovesAfterAnUncleanElectionIsDeletedOnlyIfItWasInSync(t *testing.T) {
	for name, c := range map[string]struct {
		isr  []int32
		want string
	}{
		"before it has caught up": {[]int32{2}, "stray"},
		"once it is in sync":      {[]int32{1, 2}, "delete"},
	} {
		t.Run(name, func(t *testing.T) {
			b := newBroker(t)
			record := batchtest.Parse(batch.NewBuilder().Append(1, nil, []byte("value")).Build())
			testkit.Must(testkit.Must(b.replicas.Partition("a", 0)).Append(replica.AppendRequest{Batch: record, Acks: 1}))

			elected := electedUncleanly()
			elected.Replicas, elected.ISR = []int32{1, 2, 3}, c.isr
			b.commit(elected)
			moved := partitionOn(2, 3)
			moved.LeaderEpoch = 2
			b.commit(moved)
			b.wantDirs(c.want)
		})
	}
}

func TestStartupDeletesAReplicaOnlyOnEvidenceInTheMetadata(t *testing.T) {
	outOfSync := partitionOn(2, 3)
	outOfSync.ISR = []int32{2}
	deletion := metadata.RemoveTopicRecord{ID: topicID}
	for name, c := range map[string]struct {
		records  []metadata.Record
		replayed []metadata.TopicID
		want     string
	}{
		"nothing":                          {want: "live"},
		"a move":                           {records: []metadata.Record{partitionOn(2, 3)}, want: "delete"},
		"a move to a lagging replica":      {records: []metadata.Record{outOfSync}, want: "stray"},
		"a move to an only replica":        {records: []metadata.Record{partitionOn(2)}, want: "stray"},
		"a move and an unclean election":   {records: []metadata.Record{electedUncleanly()}, want: "stray"},
		"a deletion that is replayed":      {[]metadata.Record{deletion}, []metadata.TopicID{topicID}, "delete"},
		"a deletion that a snapshot hides": {records: []metadata.Record{deletion}, want: "stray"},
		"another topic of the same name": {records: append([]metadata.Record{deletion},
			metadatatest.TopicRecords("a", 2, 1)...), want: "stray"},
	} {
		t.Run(name, func(t *testing.T) {
			b := newBroker(t)
			b.stop()
			b.commit(c.records...)
			b.start(c.replayed...)
			b.wantDirs(c.want)
		})
	}
}

func TestOneChangeReplacesATopic(t *testing.T) {
	b := newBroker(t)
	old := testkit.Must(b.replicas.Partition("a", 0))
	deletion := []metadata.Record{metadata.RemoveTopicRecord{ID: topicID}}
	b.commit(append(deletion, metadatatest.TopicRecords("a", 2, 1)...)...)

	b.wantDirs("live delete")
	expect.Equal(t, "whether the deleted topic's partition is stopped", old.Stopped(), true)
	expect.Equal(t, "topic ID of the partition", testkit.Must(b.replicas.Partition("a", 0)).TopicID(), metadatatest.ID(2))
}

func TestAChangedConfigReachesTheLog(t *testing.T) {
	for name, r := range map[string]metadata.ConfigRecord{
		"of the topic":  {Resource: metadata.ConfigResource{Type: metadata.ResourceTopic, Name: "a"}, Key: "retention.ms"},
		"of the broker": {Resource: metadata.ConfigResource{Type: metadata.ResourceBroker}, Key: "log.retention.ms"},
	} {
		b := newBroker(t)
		r.Value = new("1234")
		b.commit(r)
		config := testkit.Must(b.replicas.Partition("a", 0)).OpenedLog().Config()
		expect.Equal(t, "retention in ms after a config change "+name, config.RetentionMillis, 1234)
	}
}
