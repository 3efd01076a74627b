package vfs

import (
	"io/fs"
	"path"
	"slices"
	"strings"

	"github.com/kbroker/kbroker/internal/base/held"
)

// FoldsCase reports whether a directory treats names that differ only in case as the same name, as the default file
// systems of macOS and Windows do. file must exist in the directory, and its name must have a lower-case letter.
func FoldsCase(fsys FS, file string) bool {
	dir, upper := path.Dir(file), strings.ToUpper(path.Base(file))
	if _, err := fsys.Stat(path.Join(dir, upper)); err != nil {
		return false
	}
	entries, _ := fsys.ReadDir(dir) // without a listing, assume the case that needs more care
	has := func(name string) bool {
		return slices.ContainsFunc(entries, func(e fs.DirEntry) bool { return e.Name() == name })
	}
	return !has(upper) || !has(path.Base(file))
}

// resolve is like clean. With MemOptions.FoldCase, it also spells the existing parts of the name as they are stored.
// The caller holds mu.
func (m *Mem) resolve(name string) string {
	held.Check(&m.mu)
	name = clean(name)
	if !m.opts.FoldCase {
		return name
	}
	parts, n := strings.Split(name, "/"), m.root
	for i := 1; i < len(parts) && n != nil; i++ {
		parts[i] = n.spelling(parts[i])
		n = n.children[parts[i]]
	}
	return strings.Join(parts, "/")
}

// spelling returns the directory's entry that equals name except for case, or name if there is none.
func (n *memNode) spelling(name string) string {
	if n.children[name] == nil {
		for stored := range n.children {
			if strings.EqualFold(stored, name) {
				return stored
			}
		}
	}
	return name
}
