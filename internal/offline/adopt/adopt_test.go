package adopt

import (
	"errors"
	"fmt"
	"io"
	"maps"
	"regexp"
	"strings"
	"testing"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/batch"
	"github.com/kbroker/kbroker/storage/dirs"
	"github.com/kbroker/kbroker/storage/vfs"
)

// usual creates the directory of a stopped Kafka with two topics and three partitions of __consumer_offsets.
func usual(t *testing.T, fsys vfs.FS, clean bool) {
	t.Helper()
	k := newKafkaDir(t, fsys, "/kafka", 1)
	k.partition("orders", 0, 25)
	k.partition("orders", 1, 3)
	k.partition("logs", 0, 12)
	k.partition("__consumer_offsets", 0, 0)
	k.partition("__consumer_offsets", 1, 0, commitOf("billing", "orders", 0, 7), commitOf("gone", "orders", 0, 1),
		tombstoneOf("gone", "orders", 0))
	k.partition("__consumer_offsets", 2, 0)
	k.partition("__transaction_state", 0, 0)
	k.partition("__share_group_state", 0, 0)
	k.stop(clean)
}

func offsetKeyOf(group, topic string, partition byte) []byte {
	key := append([]byte{0, 1, 0, byte(len(group))}, group...)
	key = append(append(key, 0, byte(len(topic))), topic...)
	return append(key, 0, 0, 0, partition)
}

func commitOf(group, topic string, partition, offset byte) []byte {
	value := append([]byte{0, 3, 0, 0, 0, 0, 0, 0, 0, offset, 0xff, 0xff, 0xff, 0xff, 0, 0}, make([]byte, 8)...)
	return batch.NewBuilder().Append(testNow, offsetKeyOf(group, topic, partition), value).Build()
}

func tombstoneOf(group, topic string, partition byte) []byte {
	return batch.NewBuilder().Append(testNow, offsetKeyOf(group, topic, partition), nil).Build()
}

func TestRun_imports_records_ids_epochs_and_groups(t *testing.T) {
	for _, clean := range []bool{true, false} {
		fsys := vfs.NewMem(vfs.MemOptions{})
		usual(t, fsys, clean)
		before := tree(t, fsys, "/kafka")
		s, out, err := adoptAll(t, fsys, func(o *Options) {
			o.TopicSettings.Given = map[string]map[string]string{"logs": {"retention.ms": "1234"}}
		})
		if err != nil {
			t.Fatalf("adopting: %v\n%s", err, out)
		}
		if s.Topics != 5 || s.Partitions != 8 || fmt.Sprint(s.Groups) != "[billing]" {
			t.Errorf("summary %+v\n%s", s, out)
		}
		if now := tree(t, fsys, "/kafka"); !maps.Equal(now, before) {
			t.Error("the source was changed")
		}
		wantPartition(t, fsys, "/ours", "orders", 0, 25)
		wantPartition(t, fsys, "/ours", "orders", 1, 3)
		wantPartition(t, fsys, "/ours", "logs", 0, 12)
		img := ourImage(t, fsys)
		if img.ClusterID != "their-cluster" || img.Topic("orders").ID != metadata.TopicID(topicID("orders")) ||
			len(img.Topic("__consumer_offsets").Partitions) != 3 {
			t.Errorf("cluster %s, topics %v", img.ClusterID, img.TopicNames())
		}
		if p := img.Partition("orders", 0); p.LeaderEpoch != 4 || p.Leader != 1 {
			t.Errorf("orders-0 is %+v, its log was written in epoch 3", p)
		}
		if img.NextProducerID < 6 {
			t.Errorf("the next producer id is %d, 5 was used", img.NextProducerID)
		}
		if c := img.Configs(metadata.ConfigResource{Type: metadata.ResourceTopic,
			Name: "logs"}); c["retention.ms"] != "1234" {
			t.Errorf("logs has %v", c)
		}
		if c := img.Configs(metadata.ConfigResource{Type: metadata.ResourceTopic,
			Name: "__consumer_offsets"}); c["cleanup.policy"] != "compact" {
			t.Errorf("the offsets topic has %v", c)
		}
		inv, err := dirs.ReadInventory(fsys, "/ours")
		if err != nil || !inv.Clean || inv.RecoveryPoints[storage.TopicPartition{Topic: "orders"}] != 25 {
			t.Errorf("our directory: %+v, %v", inv, err)
		}
		if _, out, err = adoptAll(t, fsys, nil); err != nil || strings.Count(out, "already imported") != 5 {
			t.Errorf("again: %v\n%s", err, out)
		}
	}
}

func TestRun_a_dry_run_changes_nothing(t *testing.T) {
	fsys := vfs.NewMem(vfs.MemOptions{})
	usual(t, fsys, true)
	before, ops := tree(t, fsys, "/"), fsys.Ops()
	if _, out, err := adoptAll(t, fsys, func(o *Options) { o.DryRun = true }); err != nil ||
		!strings.Contains(out, "orders") {
		t.Fatalf("the dry run: want the topic orders, got error %v and:\n%s", err, out)
	}
	if !maps.Equal(tree(t, fsys, "/"), before) || fsys.Ops() != ops {
		t.Error("something was written")
	}
}

func TestRun_fails_before_anything_is_changed(t *testing.T) {
	second := func(t *testing.T, fsys vfs.FS, topic string, id string) {
		k := newKafkaDir(t, fsys, "/second", 2)
		k.partition(topic, 0, 1)
		if id != "" {
			put(t, fsys, "/second/"+topic+"-0/partition.metadata", []byte("version: 0\ntopic_id: "+id+"\n"))
		}
		k.stop(true)
	}
	from := func(dirs ...string) func(*Options) { return func(o *Options) { o.From = dirs } }
	for _, c := range []struct {
		name   string
		before func(t *testing.T, fsys vfs.FS)
		change func(*Options)
		says   string
	}{
		{"no directory", nil, from("/nowhere"), "is not a directory"},
		{"the same directory", nil, from("/ours"), "is also the target data directory"},
		{"a running Kafka", nil, func(o *Options) {
			o.LockSource = func(string) (io.Closer, error) { return nil, ErrRunning }
		}, "in use by a running broker"},
		{"our broker runs", func(t *testing.T, fsys vfs.FS) {
			testkit.Check(t, fsys.MkdirAll("/ours"))
			if _, err := fsys.Lock("/ours/.lock"); err != nil {
				t.Fatal(err)
			}
		}, nil, "locked"},
		{"a topic of the name with another id", func(t *testing.T, fsys vfs.FS) {
			second(t, fsys, "orders", "AAAAAAAAQACAAAAAAAAABQ")
			if _, _, err := adoptAll(t, fsys, from("/second")); err != nil {
				t.Fatal(err)
			}
		}, nil, "'orders' already exists, with another id"},
		{"a name that collides", func(t *testing.T, fsys vfs.FS) {
			k := newKafkaDir(t, fsys, "/third", 1)
			k.partition("a.b", 0, 1)
			k.stop(true)
			second(t, fsys, "a_b", "")
			if _, _, err := adoptAll(t, fsys, from("/second")); err != nil {
				t.Fatal(err)
			}
		}, from("/third"), "collides with existing topic"},
		{"one id for two topics", func(t *testing.T, fsys vfs.FS) {
			second(t, fsys, "other", "b3JkZXJzAAAAAAAAAAAABw") // the id of orders
			if _, _, err := adoptAll(t, fsys, from("/second")); err != nil {
				t.Fatal(err)
			}
		}, nil, "has the id of the topic 'other'"},
		{"a partition twice", func(t *testing.T, fsys vfs.FS) { second(t, fsys, "orders", "") }, from("/kafka", "/second"),
			"the newer copy cannot be determined"},
		{"a partition missing", func(t *testing.T, fsys vfs.FS) {
			testkit.Check(t, fsys.RemoveAll("/kafka/orders-0"))
		}, nil, "partition 0 was not found in any source directory"},
		{"an old message format", func(t *testing.T, fsys vfs.FS) {
			b := make([]byte, 100)
			b[11], b[16] = 88, 1
			put(t, fsys, "/kafka/orders-0/00000000000000000000.log", b)
		}, nil, "message format 1"},
		{"a setting that there isn't", nil, func(o *Options) {
			o.TopicSettings.Given = map[string]map[string]string{"orders": {"no.such": "1"}}
		}, `unknown topic config "no.such"`},
		{"a setting of a topic that isn't taken", nil, func(o *Options) {
			o.TopicSettings.Given = map[string]map[string]string{"other": {"retention.ms": "1"}}
		}, `"other" is not among the imported topics`},
		{"nothing to take", nil, func(o *Options) {
			o.Topics, o.NoGroups, o.NoTransactions = regexp.MustCompile("^none$"),
				true, true
		}, "contain no topic to import"},
		{"a damaged log start", func(t *testing.T, fsys vfs.FS) {
			put(t, fsys, "/kafka/log-start-offset-checkpoint", []byte("0\n7\nx"))
		}, nil, "malformed checkpoint"},
		{"an unknown folder in its place", func(t *testing.T, fsys vfs.FS) {
			put(t, fsys, "/ours/orders-0/00000000000000000000.log", nil)
			put(t, fsys, "/ours/__cluster_metadata-0/00000000000000000000.log", nil)
			if err := dirs.WriteIdentity(fsys, "/ours",
				dirs.Identity{NodeID: 1, ClusterID: "their-cluster", DirectoryID: dirs.NewDirectoryID()}); err != nil {
				t.Fatal(err)
			}
		}, nil, "is not in the metadata"},
		{"another Kafka's directory as ours", func(t *testing.T, fsys vfs.FS) { second(t, fsys, "other", "") },
			func(o *Options) {
				o.DataDirs, o.MetadataDir = []string{"/second"}, "/second"
			}, "/second is a Kafka directory"},
	} {
		t.Run(c.name, func(t *testing.T) {
			fsys := vfs.NewMem(vfs.MemOptions{})
			usual(t, fsys, true)
			if c.before != nil {
				c.before(t, fsys)
			}
			before := tree(t, fsys, "/")
			_, out, err := adoptAll(t, fsys, c.change)
			if err == nil || !strings.Contains(err.Error(), c.says) {
				t.Fatalf("%v, want something with %q\n%s", err, c.says, out)
			}
			after := tree(t, fsys, "/")
			if !maps.Equal(after, before) {
				t.Error("something was changed")
			}
		})
	}
}

func TestRun_missing_partitions_start_empty_on_request(t *testing.T) {
	fsys := vfs.NewMem(vfs.MemOptions{})
	usual(t, fsys, true)
	testkit.Check(t, fsys.RemoveAll("/kafka/orders-0"))
	if _, out, err := adoptAll(t, fsys, func(o *Options) { o.MissingEmpty = true }); err != nil {
		t.Fatalf("adopting with a missing partition: %v\n%s", err, out)
	}
	wantPartition(t, fsys, "/ours", "orders", 0, 0)
	wantPartition(t, fsys, "/ours", "orders", 1, 3)
}

func TestRun_imports_the_leaders_replica_and_the_configs_in_the_metadata(t *testing.T) {
	fsys := vfs.NewMem(vfs.MemOptions{})
	realMetadata(t, fsys, "/kafka", func(string) bool { return true })
	m, err := readMetadata(fsys, "/kafka")
	testkit.Check(t, err)
	for i, dir := range []string{"/kafka", "/second"} {
		k := newKafkaDir(t, fsys, dir, i+1)
		k.partition("orders", 0, 5-i)
		for _, topic := range m.topics {
			if topic.name == "orders" {
				put(t, fsys, dir+"/orders-0/partition.metadata", fmt.Appendf(nil, "version: 0\ntopic_id: %s\n",
					storage.FormatID(topic.id)))
			}
		}
		k.stop(true)
	}
	_, out, err := adoptAll(t, fsys, func(o *Options) { o.From, o.MissingEmpty = []string{"/second", "/kafka"}, true })
	if err != nil {
		t.Fatalf("adopting from two directories: %v\n%s", err, out)
	}
	wantPartition(t, fsys, "/ours", "orders", 0, 5) // taken from node 1, which was in sync
	img := ourImage(t, fsys)
	if c := img.Configs(metadata.ConfigResource{Type: metadata.ResourceTopic,
		Name: "orders"}); c["max.message.bytes"] != "2000" || c["retention.ms"] != "3600000" {
		t.Errorf("orders has %v", c)
	}
	if c := img.Configs(metadata.ConfigResource{Type: metadata.ResourceBroker}); c["log.retention.ms"] != "7000000" {
		t.Errorf("the cluster's defaults are %v", c)
	}
	if want := m.nextProducerID + producerIDGap; img.NextProducerID != want {
		t.Errorf("the next producer id is %d, want %d", img.NextProducerID, want)
	}
	if len(img.Topic("orders").Partitions) != 3 || img.Topic("later") != nil {
		t.Errorf("topics %v", img.TopicNames())
	}
}

func TestRun_an_open_transaction_is_reported(t *testing.T) {
	fsys := vfs.NewMem(vfs.MemOptions{})
	k := newKafkaDir(t, fsys, "/kafka", 1)
	k.partition("tx", 0, 2, batch.NewBuilder().SetProducer(9, 0, 0).SetTransactional().Append(testNow, nil,
		[]byte("open")).Build())
	k.stop(true)
	_, out, err := adoptAll(t, fsys.Clone(), nil)
	if err != nil || !strings.Contains(out,
		"tx-0 has an open transaction of producer ID 9 starting at offset 2: it stays open until") {
		t.Errorf("adopting: want a report that the transaction stays open, got error %v and:\n%s", err, out)
	}
	_, out, err = adoptAll(t, fsys, func(o *Options) { o.NoTransactions = true })
	if err != nil || !strings.Contains(out, "starting at offset 2: its transactional ID is not imported") {
		t.Errorf("adopting without transactions: want a report that the ID isn't imported, got error %v and:\n%s", err, out)
	}
}

// TestRun_after_a_crash_anywhere_a_second_run_completes_it crashes at every operation that changes something, and loses
// all or some of the unsynced data.
func TestRun_after_a_crash_anywhere_a_second_run_completes_it(t *testing.T) {
	testkit.SlowInRace(t)
	for _, clean := range []bool{true, false} {
		base := vfs.NewMem(vfs.MemOptions{TrackSync: true})
		k := newKafkaDir(t, base, "/kafka", 1)
		k.partition("orders", 0, 9)
		k.partition("orders", 1, 2)
		k.partition("__consumer_offsets", 0, 0, commitOf("billing", "orders", 0, 7))
		k.stop(clean)
		source := tree(t, base, "/kafka")
		for at, done := int64(1), false; !done; at += testkit.Stride() {
			for _, crash := range []vfs.CrashOptions{{Unsynced: vfs.LoseUnsynced},
				{Unsynced: vfs.KeepSubset, Tear: true, Seed: 3}} {
				fsys := base.Clone()
				fsys.SetFault(vfs.CrashAt(fsys.Ops() + at))
				_, _, err := adoptAll(t, fsys, nil)
				if err == nil {
					done = true
				} else if !errors.Is(err, vfs.ErrCrashed) {
					t.Fatalf("operation %d: %v", at, err)
				}
				fsys = fsys.Crash(crash)
				if _, out, err := adoptAll(t, fsys, nil); err != nil {
					t.Fatalf("after a crash at operation %d (%+v): %v\n%s", at, crash, err, out)
				}
				wantAdopted(t, fsys.Crash(vfs.CrashOptions{Unsynced: vfs.LoseUnsynced}), source)
				if t.Failed() {
					t.Fatalf("clean %t, operation %d, %+v", clean, at, crash)
				}
			}
		}
	}
}

// wantAdopted checks the result of the second run.
func wantAdopted(t *testing.T, fsys vfs.FS, source map[string]string) {
	t.Helper()
	wantPartition(t, fsys, "/ours", "orders", 0, 9)
	wantPartition(t, fsys, "/ours", "orders", 1, 2)
	img := ourImage(t, fsys)
	if img.Topic("orders") == nil || len(img.Topic("orders").Partitions) != 2 || img.Topic("__consumer_offsets") == nil {
		t.Errorf("topics %v", img.TopicNames())
	}
	if !maps.Equal(tree(t, fsys, "/kafka"), source) {
		t.Error("the source is another")
	}
	if there, _ := exists(fsys, "/ours/"+stagingDir); there {
		t.Errorf("%s is left", stagingDir)
	}
}

// TestRun_offsets_of_topics_that_come_later_are_kept checks that such offsets are kept until their topic is imported,
// and no longer.
func TestRun_offsets_of_topics_that_come_later_are_kept(t *testing.T) {
	fsys := vfs.NewMem(vfs.MemOptions{})
	k := newKafkaDir(t, fsys, "/kafka", 1)
	k.partition("orders", 0, 3)
	k.partition("payments", 0, 3)
	k.partition("__consumer_offsets", 0, 0, commitOf("billing", "orders", 0, 1), commitOf("billing", "payments", 0, 2),
		commitOf("billing", "elsewhere", 0, 2))
	k.stop(true)
	only := func(topic string) func(*Options) {
		return func(o *Options) { o.Topics = regexp.MustCompile("^" + topic + "$") }
	}
	_, out, err := adoptAll(t, fsys, only("orders"))
	if err != nil || !strings.Contains(out,
		"groups have offsets in 2 topics that are not imported: elsewhere, payments") {
		t.Fatalf("adopting orders: want a report of the offsets in 2 other topics, got error %v and:\n%s", err, out)
	}
	img := ourImage(t, fsys)
	if e, ok := img.ExpectedTopic("payments"); !ok || e.ID != metadata.TopicID(topicID("payments")) ||
		e.TakenMillis != testNow {
		t.Errorf("payments: %+v, %t", e, ok)
	}
	if _, ok := img.ExpectedTopic("orders"); ok {
		t.Error("orders is here and still expected")
	}
	// Kafka continues to serve payments. Its offsets are also committed in transactions.
	inTxn := func(producer int64, offset byte) []byte {
		value := append([]byte{0, 3, 0, 0, 0, 0, 0, 0, 0, offset, 0xff, 0xff, 0xff, 0xff, 0, 0}, make([]byte, 8)...)
		return batch.NewBuilder().SetProducer(producer, 0, 0).SetTransactional().Append(testNow,
			offsetKeyOf("billing", "payments", 0), value).Build()
	}
	k.partition("__consumer_offsets", 0, 0, commitOf("billing", "orders", 0, 3), inTxn(8, 4), inTxn(9, 5),
		batch.EndTxnMarker(testNow, 8, 0, batch.ControlCommit, 0), batch.EndTxnMarker(testNow, 9, 0, batch.ControlAbort, 0))
	k.stop(true)
	if _, out, err = adoptAll(t, fsys, only("payments")); err != nil {
		t.Fatalf("adopting payments later: %v\n%s", err, out)
	}
	at := map[string]byte{}
	for _, e := range []string{"orders", "payments"} {
		for _, value := range recordsOf(t, fsys, "/ours/__consumer_offsets-0", string(offsetKeyOf("billing", e, 0))) {
			at[e] = value[9]
		}
	}
	if at["payments"] != 4 || at["orders"] != 1 {
		t.Errorf("the group is at %v, Kafka's was at 4 of payments, and ours at 1 of orders", at)
	}
	img = ourImage(t, fsys)
	if _, ok := img.ExpectedTopic("payments"); ok || img.Topic("payments") == nil {
		t.Error("payments came and is still expected")
	}
	if _, ok := img.ExpectedTopic("elsewhere"); !ok {
		t.Error("elsewhere isn't expected any more")
	}
}

// recordsOf returns the values of all records with a key in a partition's directory, in order.
func recordsOf(t *testing.T, fsys vfs.FS, dir, key string) (values []string) {
	t.Helper()
	eachRecordIn(t, fsys, dir, func(_ int64, r batch.Record) {
		if string(r.Key) == key {
			values = append(values, string(r.Value))
		}
	})
	return values
}
