package adopt

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"strings"
	"syscall"
	"testing"

	"github.com/kbroker/kbroker/cluster/quorum"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage/vfs"
)

// disk is a file system in which one directory is on a separate disk with little free space. All others have plenty.
type disk struct {
	*vfs.Mem
	dir  string
	free int64
}

func (d disk) Usage(name string) (total, free int64) {
	if name == d.dir || strings.HasPrefix(name, d.dir+"/") {
		return 1 << 40, d.free
	}
	return 1 << 40, 1 << 39
}

// sizeOf returns the size of a topic's partitions in a Kafka log directory.
func sizeOf(t *testing.T, fsys vfs.FS, dir, topic string, partitions int) (bytes int64) {
	t.Helper()
	for n := range partitions {
		for _, content := range tree(t, fsys, fmt.Sprintf("%s/%s-%d", dir, topic, n)) {
			bytes += int64(len(content))
		}
	}
	return bytes
}

// stopAt cancels a run when it prints a text.
type stopAt struct {
	text   string
	cancel func()
}

func (s stopAt) Write(p []byte) (int, error) {
	if bytes.Contains(p, []byte(s.text)) {
		s.cancel()
	}
	return len(p), nil
}

func TestRun_files_copied_by_an_interrupted_run_need_no_extra_space(t *testing.T) {
	fsys := vfs.NewMem(vfs.MemOptions{})
	k := newKafkaDir(t, fsys, "/kafka", 1)
	for n := range int32(8) {
		k.partition("orders", n, 2)
	}
	k.stop(true)
	need := sizeOf(t, fsys, "/kafka", "orders", 8)
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	first := testOptions(t, fsys, func(o *Options) { o.Out = stopAt{"4/8 ", cancel} })
	if _, err := Run(ctx, first); err == nil {
		t.Fatal("the first run wasn't interrupted")
	}
	second := testOptions(t, disk{fsys, "/ours", minFreeBytes + need/2}, nil)
	if _, err := Run(t.Context(), second); err != nil {
		t.Error(err)
	}
}

// TestRun_after_a_full_disk_anywhere_a_second_run_completes_it fills the disk at every operation that changes
// something. The topics must be there after a power failure, although the second run may find them in metadata that was
// never synced.
func TestRun_after_a_full_disk_anywhere_a_second_run_completes_it(t *testing.T) {
	testkit.SlowInRace(t)
	base := vfs.NewMem(vfs.MemOptions{TrackSync: true})
	k := newKafkaDir(t, base, "/kafka", 1)
	k.partition("orders", 0, 9)
	k.partition("orders", 1, 2)
	k.partition("__consumer_offsets", 0, 0, commitOf("billing", "orders", 0, 7))
	k.stop(true)
	source := tree(t, base, "/kafka")
	for at, done := base.Ops()+1, false; !done; at++ {
		fsys := base.Clone()
		ctx, cancel := context.WithCancel(t.Context()) // the controller would wait for free space
		fsys.SetFault(func(op vfs.Op) error {
			if op.N < at {
				return nil
			}
			cancel()
			return syscall.ENOSPC
		})
		_, err := Run(ctx, testOptions(t, fsys, nil))
		done = err == nil && ctx.Err() == nil
		cancel()
		if err != nil && !errors.Is(err, syscall.ENOSPC) && !errors.Is(err, context.Canceled) {
			t.Fatalf("operation %d: %v", at, err)
		}
		fsys.SetFault(nil)
		if _, out, err := adoptAll(t, fsys, nil); err != nil {
			t.Fatalf("after a full disk at operation %d: %v\n%s", at, err, out)
		}
		wantAdopted(t, fsys.Crash(vfs.CrashOptions{Unsynced: vfs.LoseUnsynced}), source)
		if t.Failed() {
			t.Fatalf("operation %d", at)
		}
	}
}

func TestRun_a_new_metadata_directory_survives_a_power_failure(t *testing.T) {
	fsys := vfs.NewMem(vfs.MemOptions{TrackSync: true})
	k := newKafkaDir(t, fsys, "/kafka", 1)
	k.partition("orders", 0, 3)
	k.stop(true)
	if _, out, err := adoptAll(t, fsys, func(o *Options) { o.MetadataDir = "/disk/metadata" }); err != nil {
		t.Fatalf("adopting with a new metadata directory: %v\n%s", err, out)
	}
	img, err := quorum.ReadImage(fsys.Crash(vfs.CrashOptions{Unsynced: vfs.LoseUnsynced}), "/disk/metadata", 1)
	if err != nil || img.Topic("orders") == nil {
		t.Errorf("topics %v (%v)", img.TopicNames(), err)
	}
}
