package reset

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage/dirs"
	"github.com/kbroker/kbroker/storage/vfs"
)

func TestStash_waits_for_a_file_that_another_program_holds(t *testing.T) {
	for held, want := range map[time.Duration]string{4 * time.Second: "new new", time.Hour: "old old"} {
		synctest.Test(t, func(t *testing.T) {
			fsys := vfs.NewMem(vfs.MemOptions{})
			s := Stash{FS: fsys, Dirs: []string{"/a", "/b"}}
			write(t, fsys, "/a", "old")
			write(t, fsys, "/b", "old")
			defer time.AfterFunc(held, testkit.Must(fsys.Hold("/b/orders-0/partition.metadata"))).Stop()
			if _, err := replaceFiles(s); err != nil {
				testkit.Check(t, s.Recover())
			}
			if got := contentsOf(t, s); got != want {
				t.Errorf("held for %v: %s, want %s", held, got, want)
			}
		})
	}
}

func TestContents_Write_rejects_topics_that_would_share_a_directory(t *testing.T) {
	img, _, err := new(metadata.Image).Apply(1, []metadata.Record{
		metadata.TopicRecord{Name: "Orders", ID: metadata.TopicID{1}},
		metadata.TopicRecord{Name: "orders", ID: metadata.TopicID{2}}})
	testkit.Check(t, err)
	c := Contents{Image: img, files: []dirs.StoredFile{{Name: "Orders-0/a.log"}, {Name: "orders-0/a.log"}}}
	fsys := vfs.NewMem(vfs.MemOptions{FoldCase: true})
	err = c.Write(fsys, []string{"/data"}, fsys, "/data")
	if written := testkit.Must(fsys.ReadDir("/")); !errors.Is(err, dirs.ErrCaseCollision) || len(written) > 0 {
		t.Errorf("%v, and wrote %v", err, written)
	}
}
