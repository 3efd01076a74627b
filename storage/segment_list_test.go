package storage

import (
	"go/ast"
	"go/parser"
	"go/token"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

func TestOwnedFields_are_used_only_by_the_methods_of_their_type(t *testing.T) {
	// Each field is reached through the Log field that is named like its owner.
	owned := map[string]bool{
		"segments.view": true, "segments.views": true, "segments.rewrites": true,
		"savedStart.floor": true, "savedStart.ceiling": true, "savedStart.durableFirstBase": true,
	}
	owners, files := 0, token.NewFileSet()
	for _, name := range testkit.Must(filepath.Glob("*.go")) {
		if strings.HasSuffix(name, "_test.go") {
			continue
		}
		for node := range ast.Preorder(testkit.Must(parser.ParseFile(files, name, nil, parser.SkipObjectResolution))) {
			field, isSelector := node.(*ast.SelectorExpr)
			if !isSelector {
				continue
			}
			var owner string
			switch x := field.X.(type) {
			case *ast.SelectorExpr:
				owner = x.Sel.Name
			case *ast.Ident:
				owner = x.Name
			}
			if owner == "segments" || owner == "savedStart" {
				owners++
			}
			if use := owner + "." + field.Sel.Name; owned[use] {
				t.Errorf("%v uses %s; call a method instead", files.Position(field.Pos()), use)
			}
		}
	}
	expect.Equal(t, "the test has seen the owners in use", owners > 100, true)
}

func TestView_check_finds_each_inconsistency(t *testing.T) {
	for name, c := range map[string]struct {
		change  func(v *view)
		isFirst bool
		want    string
	}{
		"a consistent view":        {change: func(*view) {}},
		"equal base offsets":       {change: func(v *view) { v.segments[1].base = 10 }, want: "follows segment 10"},
		"a wrong size":             {change: func(v *view) { v.closed++ }, want: "changed its size"},
		"a start in front":         {change: func(v *view) { v.start = 9 }, want: "below its first segment"},
		"an end in front":          {change: func(v *view) { v.leo = 19 }, want: "below its last segment"},
		"a roll across a gap":      {change: func(v *view) { v.leo, v.size = 19, 0 }},
		"a start above the end":    {change: func(v *view) { v.start = 31 }, want: "above its end"},
		"such a start, at startup": {change: func(v *view) { v.start = 31 }, isFirst: true},
	} {
		v := &view{segments: []*segment{{base: 10}, {base: 20}}, start: 10, leo: 30, size: 1}
		c.change(v)
		if err := v.check(c.isFirst); c.want == "" {
			expect.ErrorIs(t, name, err, nil)
		} else {
			expect.ErrorContains(t, name, err, c.want)
		}
	}
}

func TestSegmentList_a_follower_may_roll_across_a_gap(t *testing.T) {
	o := newObservedLog(t, DefaultLogConfig())
	const farAhead = 2 * MaxRelativeOffset
	o.replicate(0, 1, 0, testNow)
	o.replicate(farAhead, 1, 0, testNow)
	expect.Equal(t, "the active segment's base offset", o.SegmentBaseOf(farAhead), farAhead)
	expect.Equal(t, "the log's size", o.Size(), 2*recordBytes)
}

// Retention and compaction release the append lock for their syncs, and publish their view afterwards.
func TestSegmentList_keeps_what_is_appended_during_a_deletion_or_a_swap(t *testing.T) {
	for name, change := range map[string]func(l *cleanLog){
		"retention":  func(l *cleanLog) { testkit.Must(l.ApplyRetention(l.now, l.LogEndOffset())) },
		"compaction": func(l *cleanLog) { l.compact() },
	} {
		t.Run(name, func(t *testing.T) {
			l, fsys := openIntercepted(t)
			testkit.Check(t, l.Sync())
			before := l.segments.current()
			l.SetHighWatermark(before.leo)
			renamed := func() bool { return before.segments[0].renamingForDeletion.Load() || hasSwapFile(t, fsys) }
			fsys.beforeSyncDir = func() {
				if renamed() && l.LogEndOffset() == before.leo {
					l.put(kv{"k", "meanwhile"})
					l.newSegment()
				}
			}
			change(l)

			after := l.segments.current()
			expect.Equal(t, "the closed segments are unchanged", slices.Equal(after.segments[:2], before.segments[:2]), false)
			expect.Equal(t, "log end offset", after.leo, before.leo+1)
			expect.Equal(t, "the active segment's base offset", after.active().base, before.leo+1)
		})
	}
}

func hasSwapFile(t *testing.T, fsys *interceptedFS) bool { return len(files(t, fsys, suffixSwap)) > 0 }
