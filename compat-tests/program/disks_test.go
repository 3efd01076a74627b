package program

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// dirsOf returns the directory of each topic's partition, and the error of each directory.
func dirsOf(t *testing.T, addr string) (of map[string]string, errs map[string]int16) {
	t.Helper()
	of, errs = map[string]string{}, map[string]int16{}
	req := kmsg.NewPtrDescribeLogDirsRequest()
	req.Version = 4
	for _, d := range dial(t, addr).ask(req).(*kmsg.DescribeLogDirsResponse).Dirs {
		errs[d.Dir] = d.ErrorCode
		for _, topic := range d.Topics {
			for _, p := range topic.Partitions {
				if !p.IsFuture {
					of[topic.Topic] = d.Dir
				}
			}
		}
	}
	return of, errs
}

// One of three disks fails while the broker runs. Its partitions go offline, the others are served, and a partition
// moves between the working disks. When the disk is back, its partitions are served again.
func TestDisks_LOG_16_ADM_01_one_goes_and_comes_back(t *testing.T) {
	t.Parallel()
	base := t.TempDir()
	var dirs []string
	for _, name := range []string{"a", "b", "c"} {
		dirs = append(dirs, filepath.Join(base, name))
	}
	args := []string{"--data-dir", strings.Join(dirs, ","), "--set", "log.segment.bytes=1048576", "--topic", "t:1",
		"--topic", "u:1", "--topic", "v:1"}
	p := start(t, args...)
	addr := p.addrs[0]
	of, errs := dirsOf(t, addr)
	if len(errs) != 3 || of["t"] == of["u"] || of["u"] == of["v"] || of["t"] == of["v"] {
		t.Fatalf("the topics' directories: got %v of %v, want t, u and v in three different ones", of, errs)
	}
	victim := ""
	for topic, dir := range of {
		if dir == dirs[2] {
			victim = topic
		}
	}
	produce := func(topic, value string) int16 {
		t.Helper()
		req := produceOf(topic, -1, []byte(value))
		return errorOf(dial(t, addr).ask(req))
	}
	for topic := range of {
		if code := produce(topic, "first"); code != 0 {
			t.Fatalf("producing to %s: %v", topic, kerr.ErrorForCode(code))
		}
	}

	// The disk fails: its mount point becomes a file.
	testkit.Check(t, os.Rename(dirs[2], dirs[2]+".gone"))
	testkit.Check(t, os.WriteFile(dirs[2], nil, 0o600))
	big := strings.Repeat("x", 700_000)
	code := int16(0)
	for i := 0; i < 5 && code == 0; i++ { // until it needs a new segment
		code = produce(victim, big)
	}
	if code != kerr.KafkaStorageError.Code {
		t.Fatalf("code %d", code)
	}
	p.log.await(t, "data directory failed")
	for topic := range of {
		want := int16(0)
		if topic == victim {
			want = kerr.KafkaStorageError.Code
		}
		if code := produce(topic, "second"); code != want {
			t.Errorf("%s gets %d, want %d", topic, code, want)
		}
	}
	if _, errs := dirsOf(t, addr); errs[dirs[2]] != kerr.KafkaStorageError.Code || errs[dirs[0]] != 0 ||
		errs[dirs[1]] != 0 {
		t.Fatalf("the directories' error codes: got %v, want KAFKA_STORAGE_ERROR only for %s", errs, dirs[2])
	}
	p.log.await(t, "partitions are offline")
	metadata := kmsg.NewPtrMetadataRequest()
	metadata.Version = 9
	metadata.Topics = []kmsg.MetadataRequestTopic{{Topic: &victim}}
	testkit.Await(t, patience, "the partition is shown as offline", func() bool {
		row := dial(t, addr).ask(metadata).(*kmsg.MetadataResponse).Topics[0].Partitions[0]
		return row.Leader == -1 && row.ErrorCode == kerr.LeaderNotAvailable.Code && len(row.OfflineReplicas) == 1
	})
	p.stop(t)

	testkit.Check(t, os.Remove(dirs[2]))
	testkit.Check(t, os.Rename(dirs[2]+".gone", dirs[2]))
	p = start(t, args...)
	addr = p.addrs[0]
	if code := produce(victim, "third"); code != 0 {
		t.Fatalf("producing after the restart: %v", kerr.ErrorForCode(code))
	}
	move := kmsg.NewPtrAlterReplicaLogDirsRequest()
	move.Version = 2
	move.Dirs = []kmsg.AlterReplicaLogDirsRequestDir{{Dir: dirs[0],
		Topics: []kmsg.AlterReplicaLogDirsRequestDirTopic{{Topic: victim, Partitions: []int32{0}}}}}
	if row := dial(t, addr).ask(move).(*kmsg.AlterReplicaLogDirsResponse).Topics[0].Partitions[0]; row.ErrorCode != 0 {
		t.Fatalf("AlterReplicaLogDirs: %v", kerr.ErrorForCode(row.ErrorCode))
	}
	p.log.await(t, "moved partition to another data directory")
	moved, _ := dirsOf(t, addr)
	expect.RequireEqual(t, "the moved partition's directory", moved[victim], dirs[0])
	cl := client(t, addr, kgo.ConsumeTopics(victim), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
	var got []string
	for len(got) == 0 || got[len(got)-1] != "third" {
		got = append(got, testkit.Poll(t, cl, 1)...)
	}
	if got[0] != "first" || got[1] != big {
		t.Fatalf("records after the move: got %.6q, want \"first\" and the large one at the start", got)
	}
}
