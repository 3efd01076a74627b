package dirs_test

import (
	"path"
	"strings"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/dirs"
	"github.com/kbroker/kbroker/storage/vfs"
)

func TestADirectoryWhoseCreationWasInterruptedServesTheNextTopicOfItsName(t *testing.T) {
	tp := storage.TopicPartition{Topic: "a"}
	open := func(disk *vfs.Mem, id storage.TopicID) error {
		m := testkit.Must(dirs.OpenManager(t.Context(),
			dirs.ManagerConfig{FS: disk, Dirs: []string{"/d"}, ClusterID: "c", NodeID: 1, Replicated: true}))
		defer m.Abandon()
		_, err := m.Open(tp, id, storage.DefaultLogConfig())
		return err
	}

	disk := vfs.NewMem(vfs.MemOptions{})
	disk.SetFault(func(op vfs.Op) error {
		if op.Kind == vfs.OpWrite && path.Base(op.Name) == "partition.metadata" {
			return vfs.ErrCrashed
		}
		return nil
	})
	if open(disk, storage.TopicID{1}) == nil {
		t.Fatal("creation of the first log: got no error, want it interrupted")
	}

	disk = disk.Clone()
	testkit.Check(t, open(disk, storage.TopicID{2}))
	for _, e := range testkit.Must(disk.ReadDir("/d")) {
		if strings.HasSuffix(e.Name(), "-stray") {
			t.Errorf("after the second topic's log was opened: got the directory %s, want no stray", e.Name())
		}
	}
}
