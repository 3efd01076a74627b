package dirs

import (
	"cmp"
	"slices"
)

// Refusal is a deletion that the file system refuses, for example because a file is open or immutable.
type Refusal struct {
	// Dir is the directory of the partition, which may be a deleted one.
	Dir   string
	Cause error
}

// Refusals lists the directories in which the last attempt to delete something was refused, sorted by path.
func (m *Manager) Refusals() (refusals []Refusal) {
	m.mu.Lock()
	for _, d := range m.deleted {
		if d.refusal != nil {
			refusals = append(refusals, Refusal{Dir: cmp.Or(d.from, d.path), Cause: d.refusal})
		}
	}
	m.mu.Unlock()

	for _, l := range m.Logs() {
		if cause := l.DeletionRefusal(); cause != nil {
			refusals = append(refusals, Refusal{Dir: l.Dir(), Cause: cause})
		}
	}
	slices.SortStableFunc(refusals, func(a, b Refusal) int { return cmp.Compare(a.Dir, b.Dir) })
	return refusals
}
