package adopt

import (
	"errors"
	"fmt"
	"maps"
	"strings"
	"testing"
	"time"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/quorum"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/dirs"
	"github.com/kbroker/kbroker/storage/vfs"
)

// survivor creates the directory of a node of a five-broker cluster, and returns its path. The cluster has one
// partition, orders-0, of which the node has the given number of records.
func survivor(t *testing.T, fsys vfs.FS, node int32, records int, isr ...int32) string {
	t.Helper()
	return survivorWith(t, fsys, node, records, isr)
}

// survivorWith is survivor with further metadata.
func survivorWith(t *testing.T, fsys vfs.FS, node int32, records int, isr []int32, more ...metadata.Record) string {
	t.Helper()
	dir := fmt.Sprintf("/broker-%d", node)
	k := newKafkaDir(t, fsys, dir, int(node))
	k.partition("orders", 0, records)
	k.stop(true)
	testkit.Check(t, dirs.WriteIdentity(fsys, dir,
		dirs.Identity{ClusterID: "lost", NodeID: node, DirectoryID: dirs.NewDirectoryID()}))
	all := []int32{1, 2, 3, 4, 5}
	set := func(kind int8, name, key, value string) metadata.Record {
		return metadata.ConfigRecord{Resource: metadata.ConfigResource{Type: kind, Name: name}, Key: key, Value: &value}
	}
	stored := []metadata.Record{metadata.ClusterRecord{ClusterID: "lost"}, metadata.FormationRecord("the lost one"),
		metadata.TopicRecord{Name: "orders", ID: topicID("orders")},
		metadata.PartitionRecord{TopicID: topicID("orders"),
			PartitionInfo: metadata.PartitionInfo{Replicas: all, ISR: isr, Leader: isr[0], LeaderEpoch: 7}},
		set(metadata.ResourceTopic, "orders", "retention.ms", "-1"),
		set(metadata.ResourceBroker, "4", "log.retention.ms", "-1"),
		set(metadata.ResourceBroker, "1", "cordoned.log.dirs", "*")}
	for _, id := range all {
		stored = append(stored, metadata.BrokerRecord{BrokerInfo: metadata.BrokerInfo{ID: id}})
	}
	img, _, err := (&metadata.Image{}).Apply(20, append(stored, more...))
	testkit.Check(t, err)
	testkit.Check(t, quorum.SeedImage(fsys, dir, img, all...))
	return dir
}

func from(sources ...string) func(*Options) { return func(o *Options) { o.From = sources } }

func TestRecovery_takes_the_most_complete_replica_and_the_metadata(t *testing.T) {
	fsys := vfs.NewMem(vfs.MemOptions{})
	// The leader has lost its latest records.
	leader, follower := survivor(t, fsys, 2, 9, 2, 3), survivor(t, fsys, 3, 13, 2, 3)
	before := tree(t, fsys, follower)
	_, out, err := adoptAll(t, fsys, from(leader, follower))
	testkit.Check(t, err)
	wantPartition(t, fsys, "/ours", "orders", 0, 13)
	img := ourImage(t, fsys)
	p := img.Partition("orders", 0)
	if img.ClusterID != "lost" || img.Formation() == "the lost one" || img.NumBrokers() != 1 || p.Leader != 1 ||
		len(p.Replicas) != 1 || p.LeaderEpoch < 1000 || img.Cordoned(1, metadata.Env{NodeID: 1, Static: testStatic(t)}) {
		t.Errorf("cluster %s of formation %q has the brokers %v and the partition %+v", img.ClusterID, img.Formation(),
			img.Brokers(), p)
	}
	if got := img.Layers(nil, 4, "").Broker; got["log.retention.ms"] != "-1" {
		t.Errorf("a lost broker has the configs %v", got)
	}
	if !strings.Contains(out, "may be lost:\n  records that were acknowledged with acks=1") {
		t.Errorf("the output is:\n%s", out)
	}
	if !maps.Equal(before, tree(t, fsys, follower)) {
		t.Error("the source has changed")
	}
}

func TestRecovery_under_a_new_ID_keeps_the_brokers_retention(t *testing.T) {
	fsys := vfs.NewMem(vfs.MemOptions{})
	source := survivor(t, fsys, 4, 3, 4)
	_, _, err := adoptAll(t, fsys, func(o *Options) { o.From, o.NodeID = []string{source}, 9 })
	testkit.Check(t, err)
	if got := ourImage(t, fsys).Layers(nil, 9, "").Broker; got["log.retention.ms"] != "-1" {
		t.Errorf("the broker has the configs %v", got)
	}
}

func TestRecovery_does_not_let_an_outdated_default_expire_a_whole_partition(t *testing.T) {
	fsys := vfs.NewMem(vfs.MemOptions{})
	source := survivorWith(t, fsys, 2, 3, []int32{2},
		metadata.ConfigRecord{Resource: metadata.ConfigResource{Type: metadata.ResourceTopic, Name: "orders"},
			Key: "retention.ms"},
		metadata.ConfigRecord{Resource: metadata.ConfigResource{Type: metadata.ResourceBroker}, Key: "log.retention.ms",
			Value: new("60000")})
	adopt := func(after time.Duration, change func(*Options)) (string, error) {
		_, out, err := adoptAll(t, fsys, func(o *Options) {
			o.From, o.DryRun = []string{source}, true
			o.Now = func() time.Time { return time.UnixMilli(testNow).Add(after) }
			change(o)
		})
		return out, err
	}
	if out, err := adopt(0, func(*Options) {}); err != nil || !strings.Contains(out, "defaults: log.retention.ms=60000") {
		t.Errorf("within the retention: %v\n%s", err, out)
	}
	if _, err := adopt(time.Hour, func(*Options) {}); !errors.Is(err, errExpiresAll) {
		t.Errorf("beyond the retention: %v", err)
	}
	out, err := adopt(time.Hour, func(o *Options) { o.AcceptLoss = true })
	if err != nil || !strings.Contains(out, "when the broker starts: orders-0 offsets 0 to 2") {
		t.Errorf("with --accept-loss: %v\n%s", err, out)
	}
	out, err = adopt(time.Hour, func(o *Options) {
		o.TopicSettings.Given = map[string]map[string]string{"orders": {"retention.ms": "-1"}}
	})
	if err != nil || strings.Contains(out, "retention will delete") {
		t.Errorf("with a longer retention: %v\n%s", err, out)
	}
}

func TestRecovery_says_that_a_forgotten_survivor_needs_a_new_directory(t *testing.T) {
	fsys := vfs.NewMem(vfs.MemOptions{})
	first, forgotten := survivor(t, fsys, 2, 9, 2, 3), survivor(t, fsys, 3, 13, 2, 3)
	_, _, err := adoptAll(t, fsys, from(first))
	testkit.Check(t, err)
	if _, out, _ := adoptAll(t, fsys, from(first, forgotten)); !strings.Contains(out, "Use a new directory") {
		t.Errorf("the output is:\n%s", out)
	}
	later, _, err := testkit.Must(quorum.ReadImage(fsys, forgotten, 3)).Apply(30, nil)
	testkit.Check(t, err)
	testkit.Check(t, fsys.RemoveAll(forgotten+"/"+quorum.MetadataTopic+"-0"))
	testkit.Check(t, quorum.SeedImage(fsys, forgotten, later, 1, 2, 3))
	if _, _, err := adoptAll(t, fsys, from(first, forgotten)); err == nil || !strings.Contains(err.Error(), "new --data") {
		t.Errorf("with later metadata: %v", err)
	}
}

func TestRecovery_from_a_replica_that_was_not_in_sync_must_be_accepted(t *testing.T) {
	fsys := vfs.NewMem(vfs.MemOptions{})
	dir := survivor(t, fsys, 3, 5, 1, 2)
	const loss = "orders-0 (broker 3 was not in sync)"
	_, _, err := adoptAll(t, fsys, from(dir))
	if !errors.Is(err, errRecoveryLoss) || !strings.Contains(err.Error(), loss) {
		t.Fatalf("got %v", err)
	}
	if testkit.Must(exists(fsys, "/ours")) {
		t.Error("the rejected run has created the target")
	}
	_, out, err := adoptAll(t, fsys, func(o *Options) { o.From, o.AcceptLoss = []string{dir}, true })
	if err != nil || !strings.Contains(out, "may be lost:\n  "+loss) {
		t.Errorf("with the loss accepted: %v\n%s", err, out)
	}
	wantPartition(t, fsys, "/ours", "orders", 0, 5)
}

func TestRecovery_avoids_or_reports_a_replica_with_a_hole(t *testing.T) {
	fsys := vfs.NewMem(vfs.MemOptions{})
	damaged, intact := survivor(t, fsys, 2, 30, 2, 3), survivor(t, fsys, 3, 30, 2, 3)
	bases := testkit.Must(readPartitionFiles(fsys, damaged+"/orders-0")).bases
	testkit.Check(t, fsys.Remove(fmt.Sprintf("%s/orders-0/%020d.log", damaged, bases[1])))
	_, _, err := adoptAll(t, fsys, from(damaged))
	hole := fmt.Sprintf("offsets [%d..%d] are missing", bases[1], bases[2]-1)
	if !errors.Is(err, errRecoveryLoss) || !strings.Contains(err.Error(), hole) {
		t.Fatalf("got %v, want %q", err, hole)
	}
	_, _, err = adoptAll(t, fsys, from(damaged, intact))
	testkit.Check(t, err)
	wantPartition(t, fsys, "/ours", "orders", 0, 30)
}

func TestRecovery_reports_a_survivor_that_has_lost_its_end(t *testing.T) {
	const dir = "/broker-2"
	for name, harm := range map[string]func(fsys vfs.FS){
		"a later high watermark": func(fsys vfs.FS) {
			put(t, fsys, dir+"/"+dirs.HighWatermarkCheckpoint, []byte("0\n1\norders 0 9\n"))
		},
		"an invalid batch": func(fsys vfs.FS) {
			const file = dir + "/orders-0/00000000000000000000.log"
			put(t, fsys, file, append(testkit.Must(vfs.ReadFile(fsys, file, 1<<20)), strings.Repeat("x", 100)...))
		},
		"a missed startup": func(fsys vfs.FS) { put(t, fsys, "/second-disk/"+dirs.StartsFile, []byte("2\n")) },
	} {
		fsys := vfs.NewMem(vfs.MemOptions{})
		survivor(t, fsys, 2, 3, 1, 2)
		behind := survivor(t, fsys, 3, 4, 1, 2)
		testkit.Check(t, fsys.MkdirAll("/second-disk"))
		testkit.Check(t, dirs.WriteIdentity(fsys, "/second-disk",
			dirs.Identity{ClusterID: "lost", NodeID: 2, DirectoryID: dirs.NewDirectoryID()}))
		harm(fsys)
		for _, sources := range [][]string{{dir, "/second-disk"}, {dir, "/second-disk", behind}} {
			if _, _, err := adoptAll(t, fsys.Clone(), from(sources...)); !errors.Is(err, errRecoveryLoss) {
				t.Errorf("%s, from %v: %v", name, sources, err)
			}
		}
	}
}

func TestRecovery_believes_the_manifest_rather_than_the_log_start_checkpoint(t *testing.T) {
	fsys := vfs.NewMem(vfs.MemOptions{})
	dir := survivor(t, fsys, 2, 30, 2, 3)
	put(t, fsys, dir+"/log-start-offset-checkpoint", []byte("0\n1\norders 0 9\n"))
	if _, out, err := adoptAll(t, fsys, from(dir)); err != nil || !strings.Contains(out, "orders-0: offsets 0 to 30") {
		t.Errorf("the recovery: want offsets 0 to 30 of orders-0, got error %v and:\n%s", err, out)
	}
}

func TestRecovery_loses_only_the_corrupt_batches_that_no_survivor_has(t *testing.T) {
	fsys := vfs.NewMem(vfs.MemOptions{})
	sources := []string{survivor(t, fsys, 2, 30, 2, 3), survivor(t, fsys, 3, 30, 2, 3)}
	for i, dir := range sources {
		file := fmt.Sprintf("%s/orders-0/%020d.log", dir, testkit.Must(readPartitionFiles(fsys, dir+"/orders-0")).bases[i])
		b := testkit.Must(vfs.ReadFile(fsys, file, 1<<20))
		b[65]++
		put(t, fsys, file, b)
		testkit.Check(t, errors.Join(fsys.Remove(dir+"/.kafka_cleanshutdown"),
			fsys.Remove(dir+"/"+dirs.RecoveryPointCheckpoint)))
	}
	_, out, err := adoptAll(t, fsys.Clone(), func(o *Options) { o.From, o.AcceptLoss = sources[:1], true })
	if err != nil || !strings.Contains(out, "orders-0: offsets 0 to 30") {
		t.Errorf("from one survivor: %v\n%s", err, out)
	}
	_, _, err = adoptAll(t, fsys, func(o *Options) { o.From, o.AcceptLoss = sources, true })
	testkit.Check(t, err)
	wantPartition(t, fsys, "/ours", "orders", 0, 30)
}

func TestRecovery_reports_a_partition_that_the_metadata_lacks(t *testing.T) {
	for _, topic := range []string{"orders", "later"} {
		fsys := vfs.NewMem(vfs.MemOptions{})
		dir := survivor(t, fsys, 2, 3, 2, 3)
		other := newKafkaDir(t, fsys, "/other", 2)
		other.partition(topic, 1, 3)
		other.stop(true)
		testkit.Check(t, fsys.Rename("/other/"+topic+"-1", dir+"/"+topic+"-1"))
		_, _, err := adoptAll(t, fsys, from(dir))
		if !errors.Is(err, errRecoveryLoss) || !strings.Contains(err.Error(), topic+"-1 (is left out") {
			t.Errorf("the recovery with an unknown %s-1: got error %v, want errRecoveryLoss that says it is left out", topic,
				err)
		}
	}
}

func TestRecovery_compares_the_survivors(t *testing.T) {
	fsys := vfs.NewMem(vfs.MemOptions{})
	var sources []string
	for node := range int32(3) {
		sources = append(sources, survivor(t, fsys, node+1, 2, 1, 2, 3))
	}
	newKafkaDir(t, fsys, "/other", 1).partition("others", 0, 3)
	const segment = "-0/00000000000000000000.log"
	put(t, fsys, sources[0]+"/orders"+segment, testkit.Must(vfs.ReadFile(fsys, "/other/others"+segment, 1<<20)))
	_, _, err := adoptAll(t, fsys, from(sources[:2]...))
	if !errors.Is(err, errRecoveryLoss) || !strings.Contains(err.Error(), "different records at offset 0") {
		t.Fatalf("with one against one: %v", err)
	}
	_, _, err = adoptAll(t, fsys, from(sources...))
	testkit.Check(t, err)
	wantPartition(t, fsys, "/ours", "orders", 0, 2)
}

func TestRecovery_prefers_the_survivor_that_was_not_compacted(t *testing.T) {
	for compacted := range 2 {
		fsys := vfs.NewMem(vfs.MemOptions{})
		sources := []string{survivor(t, fsys, 1, 30, 1, 2), survivor(t, fsys, 2, 30, 1, 2)}
		cfg := smallSegments()
		cfg.Compact = true
		l := testkit.Must(storage.OpenLog(fsys, sources[compacted]+"/orders-0", storage.TopicPartition{Topic: "orders"},
			topicID("orders"), cfg, storage.OpenOptions{NowMillis: testNow}))
		l.SetHighWatermark(30)
		r := testkit.Must(l.Clean(storage.CleanRequest{NowMillis: testNow, Keys: storage.NewOffsetMap(1<<10, 0.9)}))
		if r.RecordsKept == r.RecordsRead {
			t.Fatal("the compaction removed nothing")
		}
		testkit.Check(t, l.Close(testNow))
		_, _, err := adoptAll(t, fsys, from(sources...))
		testkit.Check(t, err)
		wantPartition(t, fsys, "/ours", "orders", 0, 30)
	}
}

func TestRecovery_reports_records_that_only_a_follower_has_deleted(t *testing.T) {
	for leader, want := range map[int32]error{1: errRecoveryLoss, 2: nil} {
		fsys := vfs.NewMem(vfs.MemOptions{})
		sources := []string{survivor(t, fsys, 2, 30, leader, 3-leader), survivor(t, fsys, 3, 25, leader, 3-leader)}
		cfg := smallSegments()
		cfg.RetentionBytes, cfg.RetentionMillis = 1, -1
		l := testkit.Must(storage.OpenLog(fsys, sources[0]+"/orders-0", storage.TopicPartition{Topic: "orders"},
			topicID("orders"), cfg, storage.OpenOptions{NowMillis: testNow}))
		testkit.Must(l.ApplyRetention(testNow, 30))
		testkit.Check(t, l.Close(testNow))
		_, out, err := adoptAll(t, fsys, from(sources...))
		if !errors.Is(err, want) || !strings.Contains(fmt.Sprint(out, err), "which /broker-3 still has") {
			t.Errorf("leader %d: %v\n%s", leader, err, out)
		}
	}
}

func TestRecovery_fills_a_lost_start_from_another_survivor(t *testing.T) {
	fsys := vfs.NewMem(vfs.MemOptions{})
	sources := []string{survivor(t, fsys, 2, 30, 1, 2), survivor(t, fsys, 3, 25, 1, 2)}
	put(t, fsys, sources[0]+"/kbroker-manifests", nil)
	for _, name := range []string{"00000000000000000000.log", "segment-manifest.tmp"} {
		testkit.Check(t, fsys.Remove(sources[0]+"/orders-0/"+name))
	}
	_, _, err := adoptAll(t, fsys, func(o *Options) { o.From, o.AcceptLoss = sources, true })
	testkit.Check(t, err)
	wantPartition(t, fsys, "/ours", "orders", 0, 30)
}

func TestRecovery_leaves_out_a_segment_that_starts_within_another(t *testing.T) {
	fsys := vfs.NewMem(vfs.MemOptions{})
	dir := survivor(t, fsys, 2, 30, 2)
	const leftover = "/orders-0/00000000000000000002.log"
	put(t, fsys, dir+leftover, nil)
	_, _, err := adoptAll(t, fsys, from(dir))
	testkit.Check(t, err)
	if testkit.Must(exists(fsys, "/ours"+leftover)) {
		t.Error("the segment was imported")
	}
	wantPartition(t, fsys, "/ours", "orders", 0, 30)
}

func TestRecovery_after_a_crash_anywhere_a_second_run_completes_it(t *testing.T) {
	testkit.SlowInRace(t)
	base := vfs.NewMem(vfs.MemOptions{TrackSync: true})
	dir := survivor(t, base, 2, 5, 2)
	powerFailure := vfs.CrashOptions{Unsynced: vfs.LoseUnsynced}
	for at, done := int64(1), false; !done; at += testkit.Stride() {
		fsys := base.Clone()
		fsys.SetFault(vfs.CrashAt(fsys.Ops() + at))
		_, _, err := adoptAll(t, fsys, from(dir))
		done = err == nil
		fsys = fsys.Crash(powerFailure)
		if _, out, err := adoptAll(t, fsys, from(dir)); err != nil {
			t.Fatalf("after a crash at operation %d: %v\n%s", at, err, out)
		}
		fsys = fsys.Crash(powerFailure)
		wantPartition(t, fsys, "/ours", "orders", 0, 5)
		if formation := ourImage(t, fsys).Formation(); !strings.HasPrefix(formation, "recovered") {
			t.Fatalf("after a crash at operation %d, the formation is %q", at, formation)
		}
	}
}
