package acl

import (
	"cmp"
	"slices"
	"strings"
)

// prefixes holds the entries of prefixed resource patterns. It is immutable.
type prefixes struct {
	list []prefix // sorted by name
	// heads holds the first bytes of each name, so that a search needs few string comparisons.
	heads []uint64
}

type prefix struct {
	name    string
	entries *entries
	// shorter is the index of the longest entry whose name is a proper prefix of this entry's name, or -1 if there is
	// none.
	shorter int
}

// headOf returns the first eight bytes of a name as an integer with the same sort order.
func headOf(name string) uint64 {
	if len(name) >= 8 {
		return uint64(name[7]) | uint64(name[6])<<8 | uint64(name[5])<<16 | uint64(name[4])<<24 |
			uint64(name[3])<<32 | uint64(name[2])<<40 | uint64(name[1])<<48 | uint64(name[0])<<56
	}
	head := uint64(0)
	for i := range len(name) {
		head |= uint64(name[i]) << (56 - 8*i)
	}
	return head
}

// longestOf returns the index of the longest entry that is a prefix of name, or -1 if there is none. The shorter
// matching entries are linked through prefix.shorter.
func (p *prefixes) longestOf(name string) int {
	if len(p.list) == 0 {
		return -1
	}
	// Find the last entry that doesn't sort after name. That entry may not be a prefix of name. However, every entry that
	// is a prefix of name is also a prefix of that entry, so following the prefix.shorter links finds the result.
	head := headOf(name)
	low, high := 0, len(p.heads)
	for low < high {
		middle := int(uint(low+high) >> 1)
		other := p.heads[middle]
		if other < head || (other == head && p.list[middle].name <= name) {
			low = middle + 1
		} else {
			high = middle
		}
	}
	at := low - 1
	for at >= 0 && !strings.HasPrefix(name, p.list[at].name) {
		at = p.list[at].shorter
	}
	return at
}

// evaluate applies the entries of a prefix, and of all shorter matching prefixes, to a check.
func (p *prefixes) evaluate(q *accessCheck, longest int) {
	for at := longest; at >= 0 && !q.denied; at = p.list[at].shorter {
		p.list[at].entries.evaluate(q)
	}
}

// with returns a copy with the changed prefixes replaced. A nil value removes a prefix.
func (p *prefixes) with(changed map[string]*entries) prefixes {
	next := make([]prefix, 0, len(p.list)+len(changed))
	for _, old := range p.list {
		if _, replaced := changed[old.name]; !replaced {
			next = append(next, old)
		}
	}
	for name, e := range changed {
		if e != nil {
			next = append(next, prefix{name: name, entries: e})
		}
	}
	slices.SortFunc(next, func(a, b prefix) int { return cmp.Compare(a.name, b.name) })
	heads := make([]uint64, len(next))
	var open []int // stack of the previous entry and its prefixes, shortest first
	for i := range next {
		heads[i] = headOf(next[i].name)
		for len(open) > 0 && !strings.HasPrefix(next[i].name, next[open[len(open)-1]].name) {
			open = open[:len(open)-1]
		}
		next[i].shorter = -1
		if len(open) > 0 {
			next[i].shorter = open[len(open)-1]
		}
		open = append(open, i)
	}
	return prefixes{list: next, heads: heads}
}
