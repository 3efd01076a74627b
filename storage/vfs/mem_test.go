package vfs

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

func TestMem_rejects_what_exceeds_its_budget_and_takes_freed_memory_back(t *testing.T) {
	m := NewMem(MemOptions{Budget: 64 << 10})
	f := create(t, m, "/f")
	if _, err := f.WriteAt(make([]byte, 30<<10), 0); err != nil {
		t.Fatal(err)
	}
	used := m.Used()
	n, err := f.WriteAt(make([]byte, 40<<10), 30<<10)
	expect.RequireErrorIs(t, "write beyond the budget", err, ErrBudget)
	expect.Equal(t, "bytes of the rejected write", n, 0)
	size, _ := f.Size()
	expect.Equal(t, "size after the rejected write", size, 30<<10)
	expect.Equal(t, "used bytes after the rejected write", m.Used(), used)
	expect.Equal(t, "readable bytes after the rejected write", len(all(t, f)), 30<<10)

	testkit.Check(t, f.Truncate(1))
	expect.Equal(t, "used bytes after a truncation", m.Used(), memFirstBlock+memFileCost)
	testkit.Check(t, m.Remove("/f"))
	if m.Used() == 0 {
		t.Error("used bytes while a removed file is open: got 0, want its memory still counted")
	}
	testkit.Check(t, f.Close())
	expect.Equal(t, "used bytes after the removed file is closed", m.Used(), 0)

	testkit.Check(t, m.MkdirAll("/d/e"))
	g := create(t, m, "/d/e/g")
	writeAt(t, g, "x", 0)
	testkit.Check(t, g.Close())
	h := create(t, m, "/d/e/h")
	writeAt(t, h, "x", 0)
	testkit.Check(t, h.Close())
	testkit.Check(t, m.Rename("/d/e/g", "/d/e/h"))
	testkit.Check(t, m.RemoveAll("/d"))
	expect.Equal(t, "used bytes after RemoveAll", m.Used(), 0)

	files := 0
	for ; files < 1000; files++ { // empty files count too
		if _, err = m.Open(fmt.Sprint(files), os.O_RDWR|os.O_CREATE); err != nil {
			break
		}
	}
	expect.RequireErrorIs(t, "creating up to 1000 empty files", err, ErrBudget)
	expect.RequireErrorIs(t, "creating a directory beyond the budget", m.MkdirAll("/more"), ErrBudget)
}

func TestMem_allocate_takes_space_from_the_budget(t *testing.T) {
	m := NewMem(MemOptions{Budget: 64 << 10})
	f := create(t, m, "/f")
	reserved, err := Allocate(f, 32<<10)
	expect.RequireNoError(t, "Allocate", err)
	expect.RequireEqual(t, "Allocate has reserved the space", reserved, true)
	expect.Equal(t, "size after Allocate", len(all(t, f)), 32<<10)
	expect.Equal(t, "used bytes after Allocate", m.Used(), 32<<10+memFileCost)
	_, err = Allocate(create(t, m, "/g"), 32<<10)
	expect.RequireErrorIs(t, "Allocate beyond the budget", err, ErrBudget)

	disk := NewMem(MemOptions{TrackSync: true})
	reserved, err = Allocate(create(t, disk, "/f"), 1)
	expect.ErrorIs(t, "Allocate on a simulated disk", err, nil)
	expect.Equal(t, "Allocate has reserved space on a simulated disk", reserved, false)
	expect.Equal(t, "used bytes of the simulated disk", disk.Used(), memFileCost)
}

func TestMem_holes_take_no_memory(t *testing.T) {
	m := NewMem(MemOptions{Budget: 16 << 20})
	for i := range 1000 {
		f := create(t, m, fmt.Sprint(i))
		testkit.Check(t, f.Truncate(10<<20))
		writeAt(t, f, "entry", 0)
		testkit.Check(t, f.Truncate(10<<20)) // to the size that it already has
		got := all(t, f)
		expect.RequireEqual(t, fmt.Sprintf("size of file %d", i), len(got), 10<<20)
		expect.RequireEqual(t, fmt.Sprintf("first bytes of file %d", i), string(got[:5]), "entry")
		expect.RequireEqual(t, fmt.Sprintf("zeros in file %d", i), bytes.Count(got, []byte{0}), 10<<20-5)
		testkit.Check(t, f.Close())
		if i == 2 && testing.Short() {
			break
		}
	}
	if per := m.Used() / 1000; per > 5<<10 {
		t.Errorf("used bytes for each file: got %d, want at most 5 KiB", per)
	}
}

func TestMem_chunks_are_not_copies_and_keep_what_they_show(t *testing.T) {
	m := NewMem(MemOptions{})
	f := create(t, m, "/f")
	writeAt(t, f, "hello", 0)
	first, err := f.Chunks(nil, 0, 5)
	testkit.Check(t, err)
	again, err := f.Chunks(nil, 0, 5)
	testkit.Check(t, err)
	expect.Equal(t, "two chunks of the same range share their memory", &first[0].Bytes[0] == &again[0].Bytes[0], true)
	expect.Equal(t, "capacity of a chunk, which must not allow appends into the file", cap(first[0].Bytes), 5)

	writeAt(t, f, " world", 5)
	testkit.Check(t, f.Truncate(2))
	writeAt(t, f, "XXXXXX", 2) // as a follower does after a truncation
	expect.Equal(t, "an earlier chunk after the file was overwritten", string(sent(t, first)), "hello")
	if _, err := f.Chunks(nil, 0, 9); err == nil {
		t.Error("chunks behind the end: got no error, want one")
	}
	testkit.Check(t, f.Close())
	expect.Equal(t, "an earlier chunk after the file was closed", string(sent(t, first)), "hello")
}

func TestMem_readers_get_the_right_bytes_while_a_writer_appends(t *testing.T) {
	m := NewMem(MemOptions{})
	f := create(t, m, "/f")
	const total = 5 << 20
	var published atomic.Int64
	var wg sync.WaitGroup
	for range 3 {
		wg.Go(func() {
			b := make([]byte, 10_000)
			var chunks []Chunk
			for at := int64(0); at < total; {
				end := published.Load()
				n := min(end-at, int64(len(b)))
				if n == 0 {
					continue
				}
				if _, err := f.ReadAt(b[:n], at); err != nil {
					t.Errorf("reading %d bytes at %d: %v", n, at, err)
					return
				}
				var err error
				if chunks, err = f.Chunks(chunks[:0], at, n); err != nil {
					t.Errorf("chunks of %d bytes at %d: %v", n, at, err)
					return
				}
				seen := 0
				for _, c := range chunks {
					if !bytes.Equal(c.Bytes, b[seen:seen+len(c.Bytes)]) {
						expect.Equal(t, fmt.Sprintf("chunk at %d, compared with a read", at+int64(seen)), c.Bytes,
							b[seen:seen+len(c.Bytes)])
						return
					}
					seen += len(c.Bytes)
				}
				for i, c := range b[:n] {
					if want := byte((at + int64(i)) >> 8); c != want {
						t.Errorf("byte %d: got %d, want %d", at+int64(i), c, want)
						return
					}
				}
				at += n
			}
		})
	}

	b := make([]byte, 1<<16)
	for at := int64(0); at < total; at = published.Load() {
		n := min(at%30_000+1, total-at, int64(len(b)))
		for i := range b[:n] {
			b[i] = byte((at + int64(i)) >> 8)
		}
		if _, err := f.WriteAt(b[:n], at); err != nil {
			t.Fatal(err)
		}
		published.Store(at + n)
	}
	wg.Wait()
}

func TestMem_crash_keeps_what_was_synced(t *testing.T) {
	for _, survival := range []Survival{LoseUnsynced, KeepPrefix, KeepSubset, KeepAll} {
		for seed := range uint64(20) {
			t.Run(fmt.Sprintf("survival %d/seed %d", survival, seed), func(t *testing.T) {
				m := NewMem(MemOptions{TrackSync: true})
				testkit.Check(t, m.MkdirAll("/data/t-0"))
				testkit.Check(t, m.SyncDir("/"))
				testkit.Check(t, m.SyncDir("/data"))
				f := create(t, m, "/data/t-0/log")
				testkit.Check(t, m.SyncDir("/data/t-0"))
				writeAt(t, f, "synced.", 0)
				testkit.Check(t, f.Sync())
				writeAt(t, f, "first.", 7)
				writeAt(t, f, "second.", 13)
				writeAt(t, f, "third.", 20)
				create(t, m, "/data/t-0/index")
				testkit.Check(t, m.Rename("/data/t-0/log", "/data/t-0/log2"))
				testkit.Check(t, m.MkdirAll("/data/t-1"))

				after := m.Crash(CrashOptions{Unsynced: survival, Tear: survival != KeepAll, Seed: seed})
				_, err := f.WriteAt([]byte("x"), 0)
				expect.RequireErrorIs(t, "write after the crash", err, ErrCrashed)
				_, err = m.Stat("/")
				expect.RequireErrorIs(t, "Stat after the crash", err, ErrCrashed)

				name := "/data/t-0/log"
				renamed := !exists(t, after, name)
				if renamed {
					name = "/data/t-0/log2"
				}
				got := contents(t, after, name)
				hasIndex, hasDir := exists(t, after, "/data/t-0/index"), exists(t, after, "/data/t-1")
				const synced, written = "synced.", "synced.first.second.third."
				if !strings.HasPrefix(got, synced) {
					t.Fatalf("contents after the crash: got %q, want them to start with the synced %q", got, synced)
				}
				switch survival {
				case LoseUnsynced, KeepAll:
					survives, want := survival == KeepAll, synced
					if survives {
						want = written
					}
					expect.Equal(t, "contents after the crash", got, want)
					expect.Equal(t, "the new file has survived", hasIndex, survives)
					expect.Equal(t, "the rename has survived", renamed, survives)
					expect.Equal(t, "the new directory has survived", hasDir, survives)
				case KeepPrefix:
					if !strings.HasPrefix(written, got) {
						t.Errorf("contents after the crash: got %q, want a prefix of %q", got, written)
					}
					if renamed {
						expect.Equal(t, "the file created before the surviving rename has survived", hasIndex, true)
					}
					if hasDir {
						expect.Equal(t, "the rename before the surviving directory has survived", renamed, true)
					}
				case KeepSubset: // any of the unsynced changes may survive
				}
				expect.Equal(t, "contents after a second crash", contents(t, after.Crash(CrashOptions{}), name), got)
			})
		}
	}
}

func TestMem_crash_is_repeatable(t *testing.T) {
	run := func(seed uint64) string {
		m := NewMem(MemOptions{TrackSync: true})
		out := ""
		for i := range 10 {
			f := create(t, m, fmt.Sprintf("/%d", i))
			for j := range 10 {
				writeAt(t, f, fmt.Sprint(j), int64(j))
			}
		}
		testkit.Check(t, m.SyncDir("/"))
		after := m.Crash(CrashOptions{Unsynced: KeepSubset, Tear: true, Seed: seed})
		for i := range 10 {
			out += fmt.Sprintf("%q ", contents(t, after, fmt.Sprintf("/%d", i)))
		}
		return out
	}
	expect.Equal(t, "contents after two crashes with the same seed", run(1), run(1))
	expect.Equal(t, "crashes with two seeds leave the same contents", run(1) == run(2), false)
}

func TestMem_a_file_renamed_between_directories_has_one_name_after_a_crash(t *testing.T) {
	m := NewMem(MemOptions{TrackSync: true})
	testkit.Check(t, m.MkdirAll("/a"))
	testkit.Check(t, m.MkdirAll("/b"))
	f := create(t, m, "/a/y")
	writeAt(t, f, "y", 0)
	testkit.Check(t, f.Sync())
	testkit.Check(t, m.SyncDir("/"))
	testkit.Check(t, m.SyncDir("/a"))
	create(t, m, "/b/x")
	testkit.Check(t, m.Rename("/a/y", "/b/x"))
	testkit.Check(t, m.SyncDir("/a")) // the file must not vanish from both directories
	clone := m.Clone()
	testkit.Check(t, m.SyncDir("/b"))
	for when, after := range map[string]*Mem{
		"after the source's sync": clone.Crash(CrashOptions{}), "after both syncs": m.Crash(CrashOptions{}),
	} {
		expect.Equal(t, "contents under the new name "+when, contents(t, after, "/b/x"), "y")
		expect.Equal(t, "the old name exists "+when, exists(t, after, "/a/y"), false)
	}
}

func TestMem_truncation_is_unsynced_too(t *testing.T) {
	m := NewMem(MemOptions{TrackSync: true})
	f := create(t, m, "/f")
	testkit.Check(t, m.SyncDir("/"))
	writeAt(t, f, "0123456789", 0)
	testkit.Check(t, f.Sync())
	testkit.Check(t, f.Truncate(4))
	expect.Equal(t, "contents after a crash before the sync", contents(t, m.Clone().Crash(CrashOptions{}), "/f"),
		"0123456789")
	testkit.Check(t, f.Sync())
	expect.Equal(t, "contents after a crash after the sync", contents(t, m.Crash(CrashOptions{}), "/f"), "0123")
}

func TestMem_clone_is_independent(t *testing.T) {
	m := NewMem(MemOptions{TrackSync: true, Budget: 1 << 20})
	testkit.Check(t, m.MkdirAll("/d"))
	f := create(t, m, "/d/f")
	writeAt(t, f, "one", 0)
	l, err := m.Lock("/d/lock")
	testkit.Check(t, err)

	c := m.Clone()
	expect.Equal(t, "used bytes of the clone", c.Used(), m.Used())
	writeAt(t, f, "two", 0)
	testkit.Check(t, l.Close())
	expect.Equal(t, "contents in the clone after a write to the original", contents(t, c, "/d/f"), "one")
	_, err = c.Lock("/d/lock")
	expect.ErrorIs(t, "locking in the clone", err, nil)
	expect.Equal(t, "an unsynced directory survives the clone's crash", exists(t, c.Crash(CrashOptions{}), "/d"), false)
	expect.Equal(t, "contents in the original after the clone's crash", contents(t, m, "/d/f"), "two")
}

// script runs each counted operation once and returns the first error.
func script(m *Mem) error {
	if err := m.MkdirAll("/d"); err != nil { // 1
		return err
	}
	f, err := m.Open("/d/f", os.O_RDWR|os.O_CREATE) // 2
	if err != nil {
		return err
	}
	if _, err := f.WriteAt([]byte("hello"), 0); err != nil { // 3
		return err
	}
	if err := f.Truncate(4); err != nil { // 4
		return err
	}
	if err := f.Sync(); err != nil { // 5
		return err
	}
	if err := m.SyncDir("/d"); err != nil { // 6
		return err
	}
	if err := m.Rename("/d/f", "/d/g"); err != nil { // 7
		return err
	}
	return m.Remove("/d/g") // 8
}

func TestMem_counts_each_operation_and_can_fail_or_crash_at_it(t *testing.T) {
	const ops = 8
	m := NewMem(MemOptions{})
	var kinds []OpKind
	m.SetFault(func(op Op) error {
		expect.Equal(t, fmt.Sprintf("number of the operation %v", op.Kind), op.N, int64(len(kinds)+1))
		kinds = append(kinds, op.Kind)
		return nil
	})
	testkit.Check(t, script(m))
	expect.Equal(t, "counted operations", m.Ops(), ops)
	expect.Equal(t, "kinds of the operations", fmt.Sprint(kinds),
		"[mkdir create write truncate sync syncdir rename remove]")

	for n := range int64(ops) {
		m := NewMem(MemOptions{Fault: failAt(n+1, syscall.ENOSPC)})
		when := fmt.Sprintf("at operation %d", n+1)
		expect.RequireErrorIs(t, "the script with a failure "+when, script(m), syscall.ENOSPC)
		expect.Equal(t, "counted operations with a failure "+when, m.Ops(), n+1)
		_, err := m.Stat("/")
		expect.ErrorIs(t, "Stat after a failure "+when, err, nil)

		m = NewMem(MemOptions{Fault: CrashAt(n + 1), TrackSync: true})
		expect.RequireErrorIs(t, "the script with a crash "+when, script(m), ErrCrashed)
		_, err = m.ReadDir("/")
		expect.RequireErrorIs(t, "ReadDir after a crash "+when, err, ErrCrashed)
		expect.RequireErrorIs(t, "MkdirAll after a crash "+when, m.MkdirAll("/x"), ErrCrashed)
		m.Crash(CrashOptions{Unsynced: KeepAll})
	}
}

func TestMem_a_fault_can_select_a_name_happen_once_and_fail_reads(t *testing.T) {
	boom := errors.New("boom")
	m := NewMem(MemOptions{})
	f, g := create(t, m, "/f"), create(t, m, "/g")
	m.SetFault(FailOnce(func(op Op) bool { return op.Name == "/f" && op.Kind == OpWrite }, boom))
	writeAt(t, g, "x", 0)
	_, err := f.WriteAt([]byte("x"), 0)
	expect.RequireErrorIs(t, "first write to the selected file", err, boom)
	writeAt(t, f, "x", 0)

	ops := m.Ops()
	m.SetFault(FailWhere(func(op Op) bool { return op.Kind == OpRead && op.Name == "/g" }, syscall.EIO))
	for range 2 {
		_, err = g.ReadAt(make([]byte, 1), 0)
		expect.RequireErrorIs(t, "read of the selected file", err, syscall.EIO)
		_, err = g.Chunks(nil, 0, 1)
		expect.RequireErrorIs(t, "chunks of the selected file", err, syscall.EIO)
	}
	_ = all(t, f)
	expect.Equal(t, "counted operations after the reads", m.Ops(), ops)
	m.SetFault(nil)
	_ = all(t, g)
}

func TestMem_a_failed_write_can_leave_a_part_of_its_bytes(t *testing.T) {
	m := NewMem(MemOptions{TrackSync: true})
	f := create(t, m, "/f")
	testkit.Check(t, m.SyncDir("/"))
	m.SetFault(failAt(m.Ops()+1, &PartialWrite{N: 3, Err: syscall.ENOSPC}))
	n, err := f.WriteAt([]byte("hello"), 0)
	expect.RequireErrorIs(t, "partial write", err, syscall.ENOSPC)
	expect.Equal(t, "bytes of the partial write", n, 3)
	expect.Equal(t, "contents after the partial write", string(all(t, f)), "hel")

	m.SetFault(CrashWithin(m.Ops()+1, 1))
	_, err = f.WriteAt([]byte("lo"), 3)
	expect.RequireErrorIs(t, "write with a crash", err, ErrCrashed)
	expect.Equal(t, "contents after a crash within a write", contents(t, m.Crash(CrashOptions{Unsynced: KeepAll}), "/f"),
		"hell")
}

func TestMem_a_second_sync_does_not_make_up_for_a_failed_one(t *testing.T) {
	m := NewMem(MemOptions{TrackSync: true})
	f := create(t, m, "/f")
	testkit.Check(t, m.SyncDir("/"))
	writeAt(t, f, "lost", 0)
	m.SetFault(failAt(m.Ops()+1, syscall.EIO))
	expect.RequireErrorIs(t, "the first sync", f.Sync(), syscall.EIO)
	writeAt(t, f, "kept", 4)
	testkit.Check(t, f.Sync())
	expect.Equal(t, "contents after a crash", contents(t, m.Crash(CrashOptions{}), "/f"), "\x00\x00\x00\x00kept")
}

func BenchmarkMem_append(b *testing.B) {
	m := NewMem(MemOptions{})
	f, err := m.Open("/f", os.O_RDWR|os.O_CREATE)
	if err != nil {
		b.Fatal(err)
	}
	p := make([]byte, 10<<10)
	b.SetBytes(int64(len(p)))
	b.ReportAllocs()
	off := int64(0)
	for b.Loop() {
		if _, err := f.WriteAt(p, off); err != nil {
			b.Fatal(err)
		}
		if off += int64(len(p)); off > 256<<20 {
			off = 0
			_ = f.Truncate(0)
		}
	}
}
