package vfs

import (
	"bytes"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"os"
	"slices"
	"testing"
	"time"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

func readWhole(t *testing.T, fsys FS, name string) []byte {
	t.Helper()
	f, err := fsys.Open(name, os.O_RDONLY)
	testkit.Check(t, err)
	defer f.Close()
	size, err := f.Size()
	testkit.Check(t, err)
	b := make([]byte, size)
	n, _ := f.ReadAt(b, 0)
	expect.RequireEqual(t, "bytes read from "+name, n, len(b))
	return b
}

// After any operations an overlay has the same files as a changed copy of its base, and the base is unchanged.
func TestOverlay_shows_what_a_copy_would_and_leaves_the_base_alone(t *testing.T) {
	names := []string{"/d/a", "/d/b", "/d/c", "/d/new"}
	for seed := range uint64(60) {
		rng := rand.New(rand.NewPCG(seed, 1))
		base := NewMem(MemOptions{})
		testkit.Check(t, base.MkdirAll("/d"))
		for _, name := range names[:3] {
			f, err := base.Open(name, os.O_RDWR|os.O_CREATE)
			testkit.Check(t, err)
			if _, err := f.WriteAt(bytes.Repeat([]byte{name[3]}, rng.IntN(3*overlayPage)), 0); err != nil {
				t.Fatal(err)
			}
			f.Close()
		}

		same := base.Clone()
		before := base.Ops()
		over := NewOverlay(base, 1<<20, time.Now())
		for step := range 40 {
			name, other := names[rng.IntN(len(names))], names[rng.IntN(len(names))]
			op, off, size := rng.IntN(6), rng.Int64N(3*overlayPage), rng.IntN(overlayPage*3/2)
			var errs [2]error
			for i, fsys := range []FS{over, same} {
				switch op {
				case 0:
					errs[i] = fsys.Remove(name)
				case 1:
					if name != other {
						errs[i] = fsys.Rename(name, other)
					}
				default:
					flag := os.O_RDWR | os.O_CREATE
					if op == 2 {
						flag |= os.O_TRUNC
					}
					f, err := fsys.Open(name, flag)
					if errs[i] = err; err != nil {
						continue
					}
					if op == 3 {
						errs[i] = f.Truncate(off)
					} else {
						_, errs[i] = f.WriteAt(bytes.Repeat([]byte{byte(size)}, size), off)
					}
					f.Close()
				}
			}
			when := fmt.Sprintf("after step %d of seed %d", step, seed)
			if (errs[0] == nil) != (errs[1] == nil) {
				t.Fatalf("error of the overlay %s: got %v, want %v like the copy", when, errs[0], errs[1])
			}

			var lists [2][]string
			for i, fsys := range []FS{over, same} {
				entries, err := fsys.ReadDir("/d")
				testkit.Check(t, err)
				for _, e := range entries {
					lists[i] = append(lists[i], e.Name())
				}
			}
			expect.RequireEqual(t, "files of the overlay "+when, lists[0], lists[1])
			for _, name := range lists[0] {
				expect.RequireEqual(t, "contents of "+name+" "+when, readWhole(t, over, "/d/"+name), readWhole(t, same, "/d/"+name))
			}
		}

		expect.RequireEqual(t, fmt.Sprintf("operations on the base with seed %d", seed), base.Ops(), before)
		changes, err := over.Changes()
		testkit.Check(t, err)
		for _, name := range names {
			was, errWas := base.Stat(name)
			is, errIs := same.Stat(name)
			var want ChangeKind
			switch {
			case errWas != nil && errIs != nil:
			case errWas != nil:
				want = Created
			case errIs != nil:
				want = Removed
			default:
				old, now := readWhole(t, base, name), readWhole(t, same, name)
				switch {
				case bytes.Equal(old, now):
				case is.Size() < was.Size() && bytes.HasPrefix(old, now):
					want = Truncated
				default:
					want = Rewritten
				}
			}
			i := slices.IndexFunc(changes, func(c Change) bool { return c.Path == name })
			expect.RequireEqual(t, fmt.Sprintf("%s is listed as changed with seed %d", name, seed), i >= 0, want != 0)
			if i >= 0 {
				expect.RequireEqual(t, fmt.Sprintf("kind of the change of %s with seed %d", name, seed), changes[i].Kind, want)
			}
		}
	}
}

func TestOverlay_keeps_to_its_budget(t *testing.T) {
	base := NewMem(MemOptions{})
	over := NewOverlay(base, 2*overlayPage, time.Now())
	f, err := over.Open("/a", os.O_RDWR|os.O_CREATE)
	testkit.Check(t, err)
	n, err := f.WriteAt(make([]byte, 3*overlayPage), 0)
	expect.ErrorIs(t, "write beyond the budget", err, ErrBudget)
	expect.Equal(t, "bytes of that write", n, 2*overlayPage)

	testkit.Check(t, f.Truncate(0))
	_, err = f.WriteAt(make([]byte, 2*overlayPage), 0)
	expect.ErrorIs(t, "write after a truncation has freed the budget", err, nil)
	_, err = over.Open("/b", os.O_RDONLY)
	expect.ErrorIs(t, "opening a missing file", err, fs.ErrNotExist)
}

func TestLocked_sees_a_lock_without_taking_it(t *testing.T) {
	dir := t.TempDir()
	mem := NewMem(MemOptions{})
	for name, fsys := range map[string]FS{dir + "/lock": OS(), "/lock": mem} {
		wantLocked := func(when string, want bool) {
			t.Helper()
			locked, err := Locked(fsys, name)
			expect.ErrorIs(t, "Locked of "+name+" "+when, err, nil)
			expect.Equal(t, name+" is locked "+when, locked, want)
		}
		wantLocked("while it doesn't exist", false)
		expect.Equal(t, name+" exists after Locked", exists(t, fsys, name), false)

		lock, err := fsys.Lock(name)
		testkit.Check(t, err)
		wantLocked("while its lock is held", true)
		testkit.Check(t, lock.Close())
		wantLocked("after its lock is closed", false)
	}
}
