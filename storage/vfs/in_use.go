package vfs

import (
	"errors"
	"time"

	"github.com/kbroker/kbroker/internal/base/held"
)

// On Windows, open files restrict what can be done with their names:
//
//   - A directory can't be renamed while a file below it is open, no matter who opened the file.
//   - A file can't be renamed, replaced or removed while another program has it open, unless that program allows it.
//     Editors, virus scanners and backup programs often don't. This package always does.
//
// Some file systems have such rules on other systems too (refusal.go), where files can't be reserved. Mem enforces both
// rules on every system, so that tests on Mem are also valid for Windows.

// errInUse marks an operation that these rules prevent.
var errInUse = errors.New("the file, or a file in the directory, is open")

// InUse reports whether an operation failed, or may have failed, because of open files. This can't be known for
// certain, because an operation without permission fails with the same error.
func InUse(err error) bool { return errors.Is(err, errInUse) || inUse(err) }

// Reserve makes sure that no other program prevents the named files from being renamed, replaced or removed until
// release is called. If one does so already, Reserve fails immediately with an error that satisfies InUse. It skips
// files that don't exist. A change with several steps calls it first, so that it can't get stuck halfway.
func Reserve(fsys FS, names ...string) (release func(), err error) {
	var releases []func()
	release = func() {
		for _, r := range releases {
			r()
		}
	}
	reserver, ok := fsys.(interface {
		reserve(name string) (release func(), err error)
	})
	if !ok {
		return release, nil
	}
	for _, name := range names {
		r, err := reserver.reserve(name)
		switch {
		case err == nil:
			releases = append(releases, r)
		case InUse(err): // any other error is left to the operation on the file
			release()
			return nil, pathError("reserve", name, err)
		}
	}
	return release, nil
}

const (
	// MaxInUseWait is how long AwaitFree waits.
	MaxInUseWait = 10 * time.Second
	// inUsePoll is the time between the attempts of AwaitFree.
	inUsePoll = 50 * time.Millisecond
)

// AwaitFree calls do until open files no longer make it fail, for at most MaxInUseWait. It is for steps that can't be
// postponed.
func AwaitFree(do func() error) error {
	for start := time.Now(); ; time.Sleep(inUsePoll) {
		if err := do(); !InUse(err) || time.Since(start) >= MaxInUseWait {
			return err
		}
	}
}

// RenameWhenFree is FS.Rename under AwaitFree.
func RenameWhenFree(fsys FS, from, to string) error {
	return AwaitFree(func() error { return fsys.Rename(from, to) })
}

// Hold simulates another program that opens a file on Windows: until release is called, the file can't be renamed,
// replaced or removed. As on Windows, Hold fails while the file is reserved.
func (m *Mem) Hold(name string) (release func(), err error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	n, err := m.lookup(name)
	switch {
	case err != nil:
		return nil, pathError("hold", name, err)
	case n.reservations > 0:
		return nil, pathError("hold", name, errInUse)
	}
	return m.count(&n.holders), nil
}

func (m *Mem) reserve(name string) (release func(), err error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	n, err := m.lookup(name)
	switch {
	case err != nil:
		return nil, err
	case n.holders > 0:
		return nil, errInUse
	}
	return m.count(&n.reservations), nil
}

// count increments a counter of a node, and returns the function that decrements it. The caller holds mu.
func (m *Mem) count(counter *int) (undo func()) {
	held.Check(&m.mu)
	*counter++
	return func() {
		m.mu.Lock()
		defer m.mu.Unlock()
		*counter--
	}
}

// isOpen reports whether the node, or a file below it, is open. The caller holds the file system's mutex.
func (n *memNode) isOpen() bool {
	if n.handles+n.holders+n.reservations > 0 {
		return true
	}
	for _, c := range n.children {
		if c.isOpen() {
			return true
		}
	}
	return false
}
