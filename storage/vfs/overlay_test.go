package vfs

import (
	"bytes"
	"errors"
	"io/fs"
	"math/rand/v2"
	"os"
	"slices"
	"testing"
	"time"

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
	if n, _ := f.ReadAt(b, 0); n != len(b) {
		t.Fatalf("%d bytes of %d", n, len(b))
	}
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
		for range 40 {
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
			if (errs[0] == nil) != (errs[1] == nil) {
				t.Fatalf("seed %d: %v, the copy says %v", seed, errs[0], errs[1])
			}
			var lists [2][]string
			for i, fsys := range []FS{over, same} {
				entries, err := fsys.ReadDir("/d")
				testkit.Check(t, err)
				for _, e := range entries {
					lists[i] = append(lists[i], e.Name())
				}
			}
			if !slices.Equal(lists[0], lists[1]) {
				t.Fatalf("seed %d: %v, the copy has %v", seed, lists[0], lists[1])
			}
			for _, name := range lists[0] {
				if got, want := readWhole(t, over, "/d/"+name), readWhole(t, same, "/d/"+name); !bytes.Equal(got, want) {
					t.Fatalf("seed %d: %s has %d bytes, the copy %d", seed, name, len(got), len(want))
				}
			}
		}
		if base.Ops() != before {
			t.Fatalf("the base was changed")
		}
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
			if (i < 0) != (want == 0) || i >= 0 && changes[i].Kind != want {
				t.Fatalf("seed %d: %s should be of kind %d: %+v", seed, name, want, changes)
			}
		}
	}
}

func TestOverlay_keeps_to_its_budget(t *testing.T) {
	base := NewMem(MemOptions{})
	over := NewOverlay(base, 2*overlayPage, time.Now())
	f, err := over.Open("/a", os.O_RDWR|os.O_CREATE)
	testkit.Check(t, err)
	if n, err := f.WriteAt(make([]byte, 3*overlayPage), 0); !errors.Is(err, ErrBudget) || n != 2*overlayPage {
		t.Errorf("%d bytes, %v", n, err)
	}
	testkit.Check(t, f.Truncate(0))
	if _, err := f.WriteAt(make([]byte, 2*overlayPage), 0); err != nil {
		t.Errorf("what was cut off isn't given back: %v", err)
	}
	if _, err := over.Open("/b", os.O_RDONLY); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("%v", err)
	}
}

func TestLocked_sees_a_lock_without_taking_it(t *testing.T) {
	dir := t.TempDir()
	mem := NewMem(MemOptions{})
	for name, fsys := range map[string]FS{dir + "/lock": OS(), "/lock": mem} {
		if locked, err := Locked(fsys, name); locked || err != nil {
			t.Errorf("no file: %v %v", locked, err)
		}
		if _, err := fsys.Stat(name); err == nil {
			t.Error("the file was made")
		}
		lock, err := fsys.Lock(name)
		testkit.Check(t, err)
		if locked, err := Locked(fsys, name); !locked || err != nil {
			t.Errorf("held: %v %v", locked, err)
		}
		testkit.Check(t, lock.Close())
		if locked, err := Locked(fsys, name); locked || err != nil {
			t.Errorf("given back: %v %v", locked, err)
		}
	}
}
