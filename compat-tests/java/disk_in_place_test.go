package java

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/kbroker/kbroker/compat-tests/proc"
)

// TestDisk_theirs_is_taken_over_in_place_and_given_back_LOG_17 starts a broker on Kafka's own directory. Without
// --adopt it changes nothing. With --adopt it takes the data over, and Kafka can still be started again with the data
// that it had.
func TestDisk_theirs_is_taken_over_in_place_and_given_back_LOG_17(t *testing.T) {
	t.Parallel()
	k := newKafka(t, "offsets.topic.num.partitions=3")
	k.start(t)
	diskTopic(t, k.addr, "kept", 2, map[string]string{"retention.ms": "-1"})
	for p := range int32(2) {
		produceKeys(t, k.addr, "kept", p, 0, 200, func(i int) []byte { return fmt.Appendf(nil, "value %d", i) })
	}
	var offsets kadm.Offsets
	offsets.AddOffset("kept", 1, 120, -1)
	if err := kadm.NewClient(diskClient(t, k.addr)).CommitAllOffsets(diskContext(t), "readers", offsets); err != nil {
		t.Fatal(err)
	}
	want := readTopic(t, k.addr, "kept", kgo.ReadUncommitted())
	committed := func(addr string) int64 {
		o, err := kadm.NewClient(diskClient(t, addr)).FetchOffsets(diskContext(t), "readers")
		if err != nil {
			t.Fatal(err)
		}
		at, _ := o.Lookup("kept", 1)
		return at.At
	}

	b := proc.New(t)
	b.Dir = k.data()
	if err := b.Up(); err == nil || !strings.Contains(b.Output(), "kbroker adopt --from "+k.data()) {
		t.Fatalf("a running Kafka's directory: %v\n%s", err, b.Output())
	}
	k.stop(t, false)
	before := treeOf(t, k.data())
	if err := b.Up(); err == nil {
		t.Fatal("the broker started on Kafka's directory")
	}
	sameTree(t, "Kafka's directory after a start without --adopt", treeOf(t, k.data()), before)

	b.With("--adopt")
	for range 2 { // the flag may stay
		b.Restart(t)
		sameLines(t, "what was taken over", readTopic(t, b.Addr, "kept", kgo.ReadUncommitted()), want)
		if at := committed(b.Addr); at != 120 {
			t.Errorf("the group is at %d, was at 120", at)
		}
		if code := b.Stop(); code != 0 {
			t.Fatalf("the broker ended with %d: %s", code, b.Output())
		}
	}

	// Back to Kafka, as the guide describes it.
	entries, err := os.ReadDir(k.data())
	if err != nil {
		t.Fatal(err)
	}
	for _, e := range entries {
		if e.Name() != "kafka-data" {
			if err := os.RemoveAll(filepath.Join(k.data(), e.Name())); err != nil {
				t.Fatal(err)
			}
		}
	}
	kept := filepath.Join(k.data(), "kafka-data")
	if entries, err = os.ReadDir(kept); err != nil {
		t.Fatal(err)
	}
	for _, e := range entries {
		if err := os.Rename(filepath.Join(kept, e.Name()), filepath.Join(k.data(), e.Name())); err != nil {
			t.Fatal(err)
		}
	}
	if err := os.Remove(kept); err != nil {
		t.Fatal(err)
	}
	k.start(t)
	sameLines(t, "what Kafka has again", readTopic(t, k.addr, "kept", kgo.ReadUncommitted()), want)
	k.stop(t, false)
}
