package adopt

import (
	"context"
	"errors"
	"maps"
	"strings"
	"testing"

	"github.com/kbroker/kbroker/cluster/quorum"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage/dirs"
	"github.com/kbroker/kbroker/storage/vfs"
)

// twoDisks creates the files of a stopped Kafka broker with two data directories.
func twoDisks(t *testing.T, fsys vfs.FS) {
	t.Helper()
	a, b := newKafkaDir(t, fsys, "/a", 1), newKafkaDir(t, fsys, "/b", 1)
	a.partition("orders", 0, 9)
	a.partition("__consumer_offsets", 0, 0, commitOf("billing", "orders", 0, 7))
	b.partition("orders", 1, 2)
	a.stop(true)
	b.stop(true)
}

func inPlaceOptions(t testing.TB, fsys vfs.FS) Options {
	return testOptions(t, fsys, func(o *Options) { o.From, o.DataDirs, o.MetadataDir = nil, []string{"/a", "/b"}, "/a" })
}

// keptAs returns a directory's files under the names that they have in KeptDir.
func keptAs(files map[string]string, dir string) map[string]string {
	kept := map[string]string{}
	for name, b := range files {
		if rest := strings.TrimPrefix(name, dir+"/"); rest != ".lock" {
			kept[dir+"/"+KeptDir+"/"+rest] = b
		}
	}
	return kept
}

// TestInPlace_after_a_crash_anywhere_a_second_run_completes_it also checks that all of Kafka's files are unchanged.
func TestInPlace_after_a_crash_anywhere_a_second_run_completes_it(t *testing.T) {
	testkit.SlowInRace(t)
	base := vfs.NewMem(vfs.MemOptions{TrackSync: true})
	twoDisks(t, base)
	theirs := keptAs(tree(t, base, "/a"), "/a")
	maps.Copy(theirs, keptAs(tree(t, base, "/b"), "/b"))
	for at, done := int64(1), false; !done; at += testkit.Stride() {
		fsys := base.Clone()
		fsys.SetFault(vfs.CrashAt(fsys.Ops() + at))
		_, err := InPlace(context.Background(), inPlaceOptions(t, fsys))
		if err == nil {
			done = true
		} else if !errors.Is(err, vfs.ErrCrashed) {
			t.Fatalf("operation %d: %v", at, err)
		}
		fsys = fsys.Crash(vfs.CrashOptions{Unsynced: vfs.LoseUnsynced})
		if _, err := InPlace(context.Background(), inPlaceOptions(t, fsys)); err != nil {
			t.Fatalf("after a crash at operation %d: %v", at, err)
		}
		fsys = fsys.Crash(vfs.CrashOptions{Unsynced: vfs.LoseUnsynced})
		wantPartition(t, fsys, "/a", "orders", 0, 9)
		wantPartition(t, fsys, "/b", "orders", 1, 2)
		kept := tree(t, fsys, "/a/"+KeptDir)
		maps.Copy(kept, tree(t, fsys, "/b/"+KeptDir))
		if !maps.Equal(kept, theirs) {
			t.Error("Kafka's files are others")
		}
		img, err := quorum.ReadImage(fsys, "/a", 1)
		if err != nil || img.Topic("orders") == nil || len(img.Topic("orders").Partitions) != 2 ||
			img.ClusterID != "their-cluster" {
			t.Errorf("%v, topics %v", err, img.TopicNames())
		}
		if again, err := InPlace(context.Background(), inPlaceOptions(t, fsys)); err != nil || again {
			t.Errorf("done once more: %t, %v", again, err)
		}
		if t.Failed() {
			t.Fatalf("operation %d", at)
		}
	}
}

func TestInPlace_fails_before_anything_is_changed(t *testing.T) {
	for _, c := range []struct {
		name   string
		before func(t *testing.T, fsys vfs.FS)
		says   string
	}{
		{"a partition missing", func(t *testing.T, fsys vfs.FS) {
			testkit.Check(t, fsys.RemoveAll("/a/orders-0"))
		}, "partition 0 was not found in any source directory"},
		{"one of them is ours", func(t *testing.T, fsys vfs.FS) {
			testkit.Check(t, dirs.WriteIdentity(fsys, "/b", dirs.Identity{NodeID: 1, ClusterID: "their-cluster"}))
		}, "/a is a Kafka directory and /b is not"},
		{"it was done before", func(t *testing.T, fsys vfs.FS) { put(t, fsys, "/b/"+KeptDir+"/meta.properties", nil) },
			"already exists"},
	} {
		fsys := vfs.NewMem(vfs.MemOptions{})
		twoDisks(t, fsys)
		c.before(t, fsys)
		before := tree(t, fsys, "/")
		if _, err := InPlace(context.Background(), inPlaceOptions(t, fsys)); err == nil ||
			!strings.Contains(err.Error(), c.says) {
			t.Errorf("%s: %v, want something with %q", c.name, err, c.says)
		}
		if !maps.Equal(tree(t, fsys, "/"), before) {
			t.Errorf("%s: something was changed", c.name)
		}
	}
}

// Each partition stays on its disk, so free space on the other disks doesn't help.
func TestInPlace_a_full_disk_is_found_before_anything_is_changed(t *testing.T) {
	fsys := vfs.NewMem(vfs.MemOptions{})
	a, b := newKafkaDir(t, fsys, "/a", 1), newKafkaDir(t, fsys, "/b", 1)
	for n := range int32(8) {
		a.partition("orders", n, 2)
	}
	a.stop(true)
	b.stop(true)
	before := tree(t, fsys, "/")
	need := sizeOf(t, fsys, "/a", "orders", 8)
	_, err := InPlace(context.Background(), inPlaceOptions(t, disk{fsys, "/a", minFreeBytes + need - 1}))
	expect.ErrorContains(t, "adopting in place on a full disk", err, "would be copied there")
	if !maps.Equal(tree(t, fsys, "/"), before) {
		t.Error("something was changed")
	}
	if _, err := InPlace(context.Background(), inPlaceOptions(t, disk{fsys, "/a", minFreeBytes + need})); err != nil {
		t.Errorf("with just enough room: %v", err)
	}
}

func TestInPlace_reports_no_linked_bytes_without_hard_links(t *testing.T) {
	fsys := vfs.NewMem(vfs.MemOptions{})
	k := newKafkaDir(t, fsys, "/a", 1)
	k.partition("orders", 0, 25)
	k.stop(true)
	put(t, fsys, "/a/recovery-point-offset-checkpoint", []byte("0\n1\norders 0 25\n"))
	newKafkaDir(t, fsys, "/b", 1).stop(true)
	var out strings.Builder
	o := inPlaceOptions(t, fsys)
	o.Out = &out
	_, err := InPlace(context.Background(), o)
	testkit.Check(t, err)
	if !strings.Contains(out.String(), "(0 B of it linked)") {
		t.Errorf("the output: want 0 B linked, got:\n%s", out.String())
	}
}
