package kbrokertest_test

import (
	"fmt"
	"path/filepath"
	"testing"
	"time"

	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/kbrokertest"
)

// archive is a tiered topic that keeps records on disk for an hour, and in the tier for a day.
var archive = kbrokertest.NewTopic{Name: "archive", Config: map[string]string{"remote.storage.enable": "true",
	"local.retention.ms": "3600000", "retention.ms": "86400000"}}

// fillArchive leaves two records only in the tier, and one on disk.
func fillArchive(t *testing.T, c *kbrokertest.Control) {
	c.CreateTopics(t, archive)
	c.ProduceText(t, "archive", "a", "b")
	c.RollTopic(t, "archive")
	c.Clock().Advance(t, 2*time.Hour)
	c.ProduceText(t, "archive", "c")
}

func wantArchive(t *testing.T, c *kbrokertest.Control, want string) {
	t.Helper()
	got := ""
	for _, r := range c.FindRecords(t, kbrokertest.RecordFilter{Topic: "archive"}) {
		got += fmt.Sprintf("%d=%s ", r.Offset, []byte(r.Value))
	}
	if got != want {
		t.Fatalf("the topic has %q, want %q", got, want)
	}
}

// awaitObjects waits until a store has n objects with records.
func awaitObjects(t *testing.T, store string, n int) (objects []string) {
	t.Helper()
	testkit.Await(t, time.Minute, fmt.Sprint(n, " objects"), func() bool {
		objects = testkit.Must(filepath.Glob(store + "/*/*/*/*.segment"))
		return len(objects) == n
	})
	return objects
}

func TestTier_copies_and_expires_segments_when_the_clock_advances(t *testing.T) {
	store := t.TempDir()
	b := kbrokertest.Start(t, kbrokertest.Flag("tiered-storage", store))
	fillArchive(t, b.Control)
	if objects := testkit.Must(filepath.Glob(store + "/*/*/*/*.segment")); len(objects) != 1 {
		t.Fatalf("after the clock has advanced, the store has %q, want 1 object", objects)
	}
	wantArchive(t, b.Control, "0=a 1=b 2=c ")
	b.Clock().Advance(t, 23*time.Hour)
	wantArchive(t, b.Control, "2=c ")
}

func TestTier_snapshot_has_the_objects_and_a_reset_deletes_them(t *testing.T) {
	store := t.TempDir()
	b := kbrokertest.Start(t, kbrokertest.Flag("tiered-storage", store))
	fillArchive(t, b.Control)
	snapshot := b.Snapshot(t)
	wantArchive(t, b.Control, "0=a 1=b 2=c ")
	original := awaitObjects(t, store, 1)[0]

	other := kbrokertest.Start(t, kbrokertest.Flag("tiered-storage", store),
		kbrokertest.Flag("restore", testkit.TempFile(t, "snapshot.tar", snapshot)))
	wantArchive(t, other.Control, "0=a 1=b 2=c ")
	awaitObjects(t, store, 2)
	testkit.Check(t, other.Stop())

	b.Reset(t)
	if left := awaitObjects(t, store, 1)[0]; left == original {
		t.Fatal("the reset has deleted the other broker's object")
	}
	for range 2 {
		b.Restore(t, snapshot)
		wantArchive(t, b.Control, "0=a 1=b 2=c ")
		awaitObjects(t, store, 2)
	}
}

func TestTier_snapshot_of_a_cluster_restores_tiered_records(t *testing.T) {
	c := kbrokertest.StartCluster(t, 3, kbrokertest.TieredStorage())
	fillArchive(t, c.Control)
	snapshot := c.Snapshot(t)
	c.Reset(t)
	c.Restore(t, snapshot)
	wantArchive(t, c.Control, "0=a 1=b 2=c ")
}
