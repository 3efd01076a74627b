package vfs

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp/cmpopts"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// systems runs test with each implementation that has to behave like the others. dir is an empty directory.
func systems(t *testing.T, test func(t *testing.T, fsys FS, dir string)) {
	t.Run("os", func(t *testing.T) { test(t, OS(), filepath.ToSlash(t.TempDir())) })
	t.Run("mem", func(t *testing.T) {
		m := NewMem(MemOptions{})
		testkit.Check(t, m.MkdirAll("/data/dir"))
		test(t, m, "/data/dir")
	})
	t.Run("mem tracking syncs", func(t *testing.T) {
		m := NewMem(MemOptions{TrackSync: true})
		testkit.Check(t, m.MkdirAll("relative"))
		test(t, m, "relative")
	})
}

// exists reports whether there is a file or directory with this name.
func exists(t *testing.T, fsys FS, name string) bool {
	t.Helper()
	_, err := fsys.Stat(name)
	if errors.Is(err, fs.ErrNotExist) {
		return false
	}
	testkit.Check(t, err)
	return true
}

func create(t *testing.T, fsys FS, name string) File {
	t.Helper()
	f, err := fsys.Open(name, os.O_RDWR|os.O_CREATE)
	testkit.Check(t, err)
	return f
}

func writeAt(t *testing.T, f File, s string, off int64) {
	t.Helper()
	n, err := f.WriteAt([]byte(s), off)
	testkit.Check(t, err)
	expect.RequireEqual(t, "bytes written", n, len(s))
}

func contents(t *testing.T, fsys FS, name string) string {
	t.Helper()
	f, err := fsys.Open(name, os.O_RDONLY)
	testkit.Check(t, err)
	defer f.Close()
	return string(all(t, f))
}

func all(t *testing.T, f File) []byte {
	t.Helper()
	size, err := f.Size()
	testkit.Check(t, err)
	b := make([]byte, size)
	if _, err := f.ReadAt(b, 0); err != nil && !errors.Is(err, io.EOF) {
		t.Fatal(err)
	}
	return b
}

// sent returns the bytes that a sender of the chunks would send.
func sent(t *testing.T, chunks []Chunk) []byte {
	t.Helper()
	var out []byte
	for _, c := range chunks {
		if c.Bytes != nil {
			out = append(out, c.Bytes...)
			continue
		}
		b := make([]byte, c.N)
		_, err := c.File.ReadAt(b, c.Off)
		testkit.Check(t, err)
		out = append(out, b...)
	}
	return out
}

func TestFS_creates_lists_renames_and_removes_files_and_directories(t *testing.T) {
	systems(t, func(t *testing.T, fsys FS, dir string) {
		_, err := fsys.Open(dir+"/none", os.O_RDWR)
		expect.RequireErrorIs(t, "opening a missing file", err, fs.ErrNotExist)
		_, err = fsys.Open(dir+"/no/folder", os.O_RDWR|os.O_CREATE)
		expect.RequireErrorIs(t, "creating a file in a missing directory", err, fs.ErrNotExist)
		_, err = fsys.Stat(dir + "/none")
		expect.RequireErrorIs(t, "Stat of a missing file", err, fs.ErrNotExist)
		_, err = fsys.ReadDir(dir + "/none")
		expect.RequireErrorIs(t, "listing a missing directory", err, fs.ErrNotExist)
		expect.RequireErrorIs(t, "removing a missing file", fsys.Remove(dir+"/none"), fs.ErrNotExist)
		expect.RequireErrorIs(t, "renaming a missing file", fsys.Rename(dir+"/none", dir+"/x"), fs.ErrNotExist)
		testkit.Check(t, fsys.RemoveAll(dir+"/none"))

		f := create(t, fsys, dir+"/b")
		expect.Equal(t, "name of the open file", f.Name(), dir+"/b")
		writeAt(t, f, "hello", 0)
		testkit.Check(t, f.Sync())
		testkit.Check(t, f.Close())
		_, err = fsys.Open(dir+"/b", os.O_RDWR|os.O_CREATE|os.O_EXCL)
		expect.RequireErrorIs(t, "creating an existing file with O_EXCL", err, fs.ErrExist)
		testkit.Check(t, fsys.MkdirAll(dir+"/c/d/e"))
		testkit.Check(t, fsys.MkdirAll(dir+"/c/d"))
		if fsys.MkdirAll(dir+"/b/x") == nil {
			t.Error("creating a directory below a file: got no error, want one")
		}
		testkit.Check(t, create(t, fsys, dir+"/a").Close())
		testkit.Check(t, fsys.SyncDir(dir))

		entries, err := fsys.ReadDir(dir)
		testkit.Check(t, err)
		var names []string
		for _, e := range entries {
			names = append(names, e.Name())
			expect.Equal(t, e.Name()+" is a directory", e.IsDir(), e.Name() == "c")
		}
		expect.Equal(t, "entries of the directory", names, []string{"a", "b", "c"})
		info, err := fsys.Stat(dir + "/b")
		testkit.Check(t, err)
		expect.Equal(t, "name from Stat", info.Name(), "b")
		expect.Equal(t, "size from Stat", info.Size(), 5)
		expect.Equal(t, "Stat reports a directory", info.IsDir(), false)
		if time.Since(info.ModTime()) > time.Hour {
			t.Errorf("modification time: got %v, want one within the last hour", info.ModTime())
		}

		testkit.Check(t, fsys.Rename(dir+"/b", dir+"/a")) // replaces a file
		expect.Equal(t, "contents of the renamed file", contents(t, fsys, dir+"/a"), "hello")
		testkit.Check(t, fsys.Rename(dir+"/c", dir+"/c2")) // a directory with its contents
		expect.Equal(t, "the renamed directory has its subdirectories", exists(t, fsys, dir+"/c2/d/e"), true)
		if fsys.Remove(dir+"/c2") == nil {
			t.Error("removing a directory that isn't empty: got no error, want one")
		}
		testkit.Check(t, fsys.RemoveAll(dir+"/c2"))
		_, err = fsys.Stat(dir + "/c2")
		expect.RequireErrorIs(t, "Stat after RemoveAll", err, fs.ErrNotExist)
		testkit.Check(t, fsys.Remove(dir+"/a"))
	})
}

func TestFS_reads_and_writes_at_positions(t *testing.T) {
	systems(t, func(t *testing.T, fsys FS, dir string) {
		f := create(t, fsys, dir+"/f")
		defer f.Close()
		model := []byte{}
		put := func(off, n int, fill byte) {
			b := bytes.Repeat([]byte{fill}, n)
			_, err := f.WriteAt(b, int64(off))
			testkit.Check(t, err)
			if end := off + n; end > len(model) {
				model = append(model, make([]byte, end-len(model))...)
			}
			copy(model[off:], b)
		}
		check := func(when string) {
			t.Helper()
			expect.RequireEqual(t, "contents of the file "+when, all(t, f), model)
			for _, r := range [][2]int{{0, len(model)}, {len(model) / 3, len(model) / 2}, {len(model), 0}} {
				chunks, err := f.Chunks(nil, int64(r[0]), int64(r[1]))
				testkit.Check(t, err)
				expect.RequireEqual(t, fmt.Sprintf("%d bytes of chunks at %d %s", r[1], r[0], when), sent(t, chunks),
					model[r[0]:r[0]+r[1]], cmpopts.EquateEmpty())
			}
		}

		check("while it is empty")
		put(0, 3, 'a')
		put(3, 4094, 'b') // across the end of the first block
		check("after a write across a block's end")
		put(100<<10, 10, 'c') // leaves a hole
		check("after a write that leaves a hole")
		put(900<<10, 3<<20, 'd')
		check("after a large write")
		put(50, 20, 'e') // overwrites
		check("after overwriting bytes")
		for _, size := range []int{2<<20 + 7, 1 << 20, 100<<10 + 5, 4096, 4000, 6000, 300 << 10, 0, 10} {
			testkit.Check(t, f.Truncate(int64(size)))
			if size <= len(model) {
				model = model[:size:size]
			} else {
				model = append(model, make([]byte, size-len(model))...)
			}
			check(fmt.Sprintf("after a truncation to %d bytes", size))
		}

		put(0, 10, 'x')
		b := make([]byte, 20)
		n, err := f.ReadAt(b, 5)
		expect.ErrorIs(t, "read across the end", err, io.EOF)
		expect.Equal(t, "bytes of a read across the end", n, 5)
		n, err = f.ReadAt(b, 100)
		expect.ErrorIs(t, "read behind the end", err, io.EOF)
		expect.Equal(t, "bytes of a read behind the end", n, 0)
		if _, err = f.ReadAt(b, -1); err == nil {
			t.Error("read at position -1: got no error, want one")
		}
		if _, err = f.Chunks(nil, -1, 1); err == nil {
			t.Error("chunks at position -1: got no error, want one")
		}
	})
}

func TestFS_a_handle_allows_only_what_its_open_mode_does(t *testing.T) {
	systems(t, func(t *testing.T, fsys FS, dir string) {
		f := create(t, fsys, dir+"/f")
		writeAt(t, f, "hello", 0)
		r, err := fsys.Open(dir+"/f", os.O_RDONLY)
		testkit.Check(t, err)
		if _, err := r.WriteAt([]byte("x"), 0); err == nil {
			t.Error("write to a file opened for reading: got no error, want one")
		}
		if r.Truncate(0) == nil {
			t.Error("truncation of a file opened for reading: got no error, want one")
		}

		// Both handles refer to the same file, and work after the file was removed.
		testkit.Check(t, fsys.Remove(dir+"/f"))
		writeAt(t, f, "y", 0)
		expect.Equal(t, "contents of the removed file through the other handle", string(all(t, r)), "yello")

		testkit.Check(t, f.Close())
		testkit.Check(t, r.Close())
		if _, err := f.ReadAt(make([]byte, 1), 0); err == nil {
			t.Error("read of a closed file: got no error, want one")
		}
		if f.Close() == nil {
			t.Error("second Close: got no error, want one")
		}

		g := create(t, fsys, dir+"/g")
		writeAt(t, g, "hello", 0)
		h, err := fsys.Open(dir+"/g", os.O_RDWR|os.O_TRUNC)
		testkit.Check(t, err)
		expect.Equal(t, "size after O_TRUNC", len(all(t, g)), 0)
		testkit.Check(t, g.Close())
		testkit.Check(t, h.Close())
	})
}

// Open files can be renamed, replaced and removed on all systems. Only their directory may not be renamed: see
// errInUse.
func TestFS_open_files_are_renamed_replaced_and_removed(t *testing.T) {
	systems(t, func(t *testing.T, fsys FS, dir string) {
		if !canReplaceOpenFiles(t, fsys, dir) {
			t.Skip("this file system can't replace open files")
		}
		testkit.Check(t, fsys.MkdirAll(dir+"/con.orders-0")) // con is a device on Windows
		testkit.Check(t, fsys.MkdirAll(dir+"/other"))
		f := create(t, fsys, dir+"/con.orders-0/a")
		writeAt(t, f, "a", 0)
		testkit.Check(t, fsys.Rename(dir+"/con.orders-0/a", dir+"/con.orders-0/b"))
		g := create(t, fsys, dir+"/con.orders-0/c")
		writeAt(t, g, "c", 0)
		testkit.Check(t, fsys.Rename(dir+"/con.orders-0/c", dir+"/con.orders-0/b")) // both files are open
		testkit.Check(t, fsys.Rename(dir+"/con.orders-0/b", dir+"/other/b"))
		expect.Equal(t, "contents of the file that replaced another", contents(t, fsys, dir+"/other/b"), "c")
		expect.Equal(t, "contents of the replaced file through its handle", string(all(t, f)), "a")
		expect.Equal(t, "contents of the renamed file through its handle", string(all(t, g)), "c")

		if err := fsys.Rename(dir+"/other", dir+"/new"); err == nil {
			testkit.Check(t, fsys.Rename(dir+"/new", dir+"/other"))
		} else if !InUse(err) {
			t.Errorf("renaming a directory with an open file: got the error %v, want none or one for a file in use", err)
		}
		testkit.Check(t, fsys.Remove(dir+"/other/b"))
		testkit.Check(t, fsys.Remove(dir+"/other"))
		testkit.Check(t, f.Close())
		testkit.Check(t, g.Close())
		testkit.Check(t, fsys.Rename(dir+"/con.orders-0", dir+"/new"))
		testkit.Check(t, fsys.RemoveAll(dir+"/new"))
	})
}

func TestMem_a_directory_is_renamed_as_windows_does(t *testing.T) {
	m := NewMem(MemOptions{})
	testkit.Check(t, m.MkdirAll("/a/b"))
	testkit.Check(t, m.MkdirAll("/c"))
	f := create(t, m, "/a/b/f")
	expect.RequireErrorIs(t, "renaming a directory with an open file", m.Rename("/a", "/d"), errInUse)
	testkit.Check(t, f.Close())
	expect.RequireErrorIs(t, "renaming a directory over another", m.Rename("/a", "/c"), fs.ErrExist)
	testkit.Check(t, m.Rename("/a", "/d"))
}

func TestFS_a_lock_is_exclusive_until_it_is_closed(t *testing.T) {
	systems(t, func(t *testing.T, fsys FS, dir string) {
		l, err := fsys.Lock(dir + "/.lock")
		testkit.Check(t, err)
		_, err = fsys.Lock(dir + "/.lock")
		expect.RequireErrorIs(t, "locking a locked file", err, ErrLocked)
		testkit.Check(t, l.Close())
		l, err = fsys.Lock(dir + "/.lock")
		testkit.Check(t, err)
		testkit.Check(t, l.Close())
		if l.Close() == nil {
			t.Error("second Close of a lock: got no error, want one")
		}
		if _, err := fsys.Lock(dir + "/no/.lock"); err == nil {
			t.Error("locking a file in a missing directory: got no error, want one")
		}
	})
}

func TestFS_Usage_reports_total_and_free_bytes_where_they_are_known(t *testing.T) {
	total, free := OS().Usage(t.TempDir())
	if total <= 0 {
		t.Errorf("total bytes of a disk: got %d, want a positive number", total)
	}
	if free < 0 || free > total {
		t.Errorf("free bytes of a disk: got %d, want 0 to %d", free, total)
	}

	total, free = OS().Usage("/does/not/exist")
	expect.Equal(t, "total bytes of a missing directory", total, -1)
	expect.Equal(t, "free bytes of a missing directory", free, -1)

	total, free = NewMem(MemOptions{}).Usage("/")
	expect.Equal(t, "total bytes in memory without a budget", total, -1)
	expect.Equal(t, "free bytes in memory without a budget", free, -1)

	m := NewMem(MemOptions{Budget: 1 << 20})
	f := create(t, m, "/f")
	writeAt(t, f, "x", 0)
	total, free = m.Usage("/")
	expect.Equal(t, "total bytes with a budget", total, 1<<20)
	expect.Equal(t, "free bytes with a budget", free, 1<<20-memSmallestBlock-memFileCost)
}
