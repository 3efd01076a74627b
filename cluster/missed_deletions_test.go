package cluster

import (
	"strings"
	"testing"
	"time"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage/vfs"
)

func TestMissedDeletions_only_a_topic_without_a_deletion_record_becomes_a_stray(t *testing.T) {
	withNet(t, func(t *testing.T, net *testNet) {
		first := net.start(t, 1, newMem(), 1)
		up(t, first)
		away := net.join(t, first, 2)
		up(t, away)
		first.do(metadata.CreateTopics{Topics: []metadata.NewTopic{{Name: "deleted", Partitions: 1, ReplicationFactor: 2}}})
		time.Sleep(time.Second)
		away.stop()
		testkit.Must(away.fs.Stat("/data/deleted-0"))
		testkit.Check(t, vfs.ReplaceFile(away.fs, "/data/unknown-0", "partition.metadata",
			[]byte("version: 0\ntopic_id: b3JkZXJzAAAAAAAAAAAABw\n")))

		first.remove("deleted")
		up(t, net.start(t, 2, away.fs))
		strays := strayDirs(away.fs)
		if len(strays) != 1 || !strings.HasPrefix(strays[0], "unknown-0.") {
			t.Errorf("stray directories: got %q, want only that of unknown-0", strays)
		}
	})
}
