package history

import "math"

// register is an offset commit of one group and partition. If it takes effect, it does so between begin and end.
type register struct {
	offset     int64
	begin, end int64
	may        bool // whether it may take effect
}

// registers returns the commits of each group and partition. The first one represents the absence of a committed
// offset.
func (c *checker) registers() map[[2]string][]*register {
	all := map[[2]string][]*register{}
	for _, k := range c.h.Commits {
		key := [2]string{k.Group, k.Partition}
		if all[key] == nil {
			all[key] = []*register{{offset: -1, begin: math.MinInt64, end: math.MinInt64, may: true}}
		}
		r := &register{offset: k.Offset, begin: k.Begin, end: Never, may: k.Outcome != Rejected}
		if k.Outcome == Done {
			r.end = k.End
		}
		// A transactional offset commit takes effect when its transaction is committed.
		if t := k.Transaction; t != nil {
			r.begin, r.end = t.CommitRequestedAt, Never
			r.may = k.Outcome != Rejected && t.Outcome != Rejected && t.CommitRequestedAt != Never
			if k.Outcome == Done {
				if t.Outcome == Done {
					r.end = t.End
				}
				if first, ok := c.seen[t]; ok {
					r.end = min(r.end, first)
				}
			}
		}
		all[key] = append(all[key], r)
	}
	return all
}

// commitRegister checks that OffsetFetch returns the latest commit or a concurrent one, and that a committed offset
// never disappears (No reset). A request that doesn't wait for open transactions may get an older offset, but not one
// that can't have taken effect yet.
func (c *checker) commitRegister() {
	registers := c.registers()
	for pass := range 2 {
		for _, read := range c.h.OffsetReads {
			commits := registers[[2]string{read.Group, read.Partition}]
			if commits == nil {
				if read.Offset != -1 && pass == 1 {
					c.fail("Commit register", "%s has offset %d of %s at time %d, and nobody committed one", read.Group, read.Offset,
						read.Partition, read.End)
				}
				continue
			}
			var fits []*register
			known := false
			for _, k := range commits {
				if k.offset != read.Offset || !k.may || k.begin > read.End {
					continue
				}
				known = true
				if !read.Stable || !overwritten(k, commits, read.Begin) {
					fits = append(fits, k)
				}
			}
			switch {
			case pass == 0:
				// If only one commit can explain a stable read, that commit took effect before the read ended.
				if len(fits) == 1 && read.Stable {
					fits[0].end = min(fits[0].end, read.End)
				}
			case len(fits) > 0:
			case read.Offset == -1:
				c.fail("No reset", "%s has no offset of %s at time %d to %d, though one was committed", read.Group, read.Partition,
					read.Begin, read.End)
			case known:
				c.fail("Commit register", "%s had offset %d of %s from time %d to %d, after a later commit", read.Group,
					read.Offset, read.Partition, read.Begin, read.End)
			default:
				c.fail("Commit register", "%s had offset %d of %s from time %d to %d, which nobody can have committed", read.Group,
					read.Offset, read.Partition, read.Begin, read.End)
			}
		}
	}
}

// overwritten reports whether another commit began after k was done, and was itself done before a time.
func overwritten(k *register, commits []*register, before int64) bool {
	for _, other := range commits {
		if other.may && other.end != Never && other.begin > k.end && other.end < before {
			return true
		}
	}
	return false
}

// fencing checks that a commit is rejected if it starts after any member has learned of a later generation, unless it
// has no generation.
func (c *checker) fencing() {
	type observation struct {
		generation int32
		at         int64
	}
	first := map[string][]observation{}
	for _, g := range c.h.Generations {
		first[g.Group] = append(first[g.Group], observation{g.Generation, g.At})
	}
	for _, k := range c.h.Commits {
		if k.Outcome != Done || k.Generation < 0 {
			continue
		}
		for _, t := range first[k.Group] {
			if t.generation > k.Generation && t.at < k.Begin {
				c.fail("Fencing",
					"generation %d of %s committed offset %d of %s at time %d, and generation %d was there at time %d",
					k.Generation, k.Group, k.Offset, k.Partition, k.Begin, t.generation, t.at)
				break
			}
		}
	}
}
