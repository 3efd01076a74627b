package quorum

import (
	"fmt"
	"syscall"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/vfs"
)

func TestMetadataSpace_tells_a_full_disk_from_a_failed_one(t *testing.T) {
	for _, c := range []struct{ cause, want error }{
		{nil, nil}, {syscall.ENOSPC, storage.ErrNoSpace}, {syscall.EIO, storage.ErrStorage},
	} {
		files := vfs.NewMem(vfs.MemOptions{})
		testkit.Check(t, files.MkdirAll("/data"))
		files.SetFault(func(op vfs.Op) error {
			if op.Kind == vfs.OpWrite {
				return c.cause
			}
			return nil
		})
		expect.ErrorIs(t, fmt.Sprintf("admit if writes return %v", c.cause), newMetadataSpace(files, "/data").admit(100, 1),
			c.want)
	}
}

// Whatever a write leaves of the released space is taken by another program.
func TestMetadataSpace_a_write_costs_the_reserve_little_more_than_its_size(t *testing.T) {
	files := vfs.NewMem(vfs.MemOptions{})
	testkit.Check(t, files.MkdirAll("/data"))
	space := newMetadataSpace(files, "/data")
	space.ensureReserve()
	files.SetFault(vfs.FailWhere(func(op vfs.Op) bool { return op.Kind == vfs.OpWrite }, syscall.ENOSPC))
	write := func() error {
		before := newMetadataSpace(files, "/data").reserved
		return space.withReserve(func() error {
			if before-newMetadataSpace(files, "/data").reserved < 10_000 {
				return syscall.ENOSPC
			}
			return nil
		})
	}
	for range metadataReserve / (3 * reserveStep) {
		testkit.Check(t, write())
	}
	if err := write(); !isOutOfSpace(err) {
		t.Errorf("write once the reserve is used up: got the error %v, want a full disk", err)
	}
}

func TestMetadataSpace_the_reserve_grows_with_the_partitions(t *testing.T) {
	for partitions, want := range map[int]int64{1: metadataReserve, 1024: 2 << 20, 1_000_000: maxMetadataReserve} {
		files := vfs.NewMem(vfs.MemOptions{})
		testkit.Check(t, openStored(t, files, true).Write(&logWrite{partitions: partitions}))
		expect.Equal(t, fmt.Sprintf("reserve for %d partitions", partitions), newMetadataSpace(files, damagedDir).reserved,
			want)
	}
}

func TestMetadataLog_replaces_entries_on_a_full_disk(t *testing.T) {
	files := vfs.NewMem(vfs.MemOptions{})
	m, _, err := openQuietly(files, []uint64{1, 2, 3}, false)
	testkit.Check(t, err)
	testkit.Check(t, m.Write(&logWrite{entries: append(entriesOf(1, 1, 2), entriesOf(2, 3, 4)...), durable: true}))

	files.SetFault(vfs.FailWhere(func(op vfs.Op) bool {
		return op.Kind == vfs.OpWrite && m.space.reserved > metadataReserve/2
	}, syscall.ENOSPC))
	testkit.Check(t, m.Write(&logWrite{entries: entriesOf(3, 3)}))

	files.SetFault(nil)
	testkit.Check(t, m.Close())
	_, state, err := openQuietly(files, nil, false)
	testkit.Check(t, err)
	expect.Equal(t, "entries", len(state.Entries), 3)
	expect.Equal(t, "term", state.term, 3)
}
