package cluster

import (
	"errors"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage/dirs"
	"github.com/kbroker/kbroker/storage/vfs"
)

const firstSegment = "/00000000000000000000.log"

// protect makes the renaming and removal of files fail if their names have a suffix, as for immutable files.
func protect(suffix string) func(*vfs.Mem, string) (undo func()) {
	return func(fs *vfs.Mem, _ string) func() {
		fs.SetFault(vfs.FailWhere(func(op vfs.Op) bool {
			changesName := op.Kind == vfs.OpRename || op.Kind == vfs.OpRemove
			return changesName && strings.HasSuffix(op.Name, suffix)
		}, syscall.EPERM))
		return func() { fs.SetFault(nil) }
	}
}

func holdOpen(fs *vfs.Mem, dir string) (undo func()) {
	return testkit.Must(fs.Hold(dir + firstSegment))
}

func configureA(key, value string) func(*testNode) {
	return func(n *testNode) {
		n.configure(metadata.ConfigResource{Type: metadata.ResourceTopic, Name: "a"}, key, value)
	}
}

// withClosedSegments returns a node whose partition a-0 has two closed segments, and its directory.
func withClosedSegments(t *testing.T, fs *vfs.Mem) (*testNode, string) {
	n := runNode(t, fs)
	n.create("a", 1)
	p := n.partition("a", 0)
	for range 2 {
		mustAppend(t, p, "value")
		testkit.Must(p.OpenedLog().RollActive(n.Clock().NowMillis(), 1))
	}
	return n, p.OpenedLog().Dir()
}

func stuckOn(t *testing.T, n *testNode) (stuck []StuckDeletion) {
	for _, r := range n.StuckDeletions(t.Context()) {
		testkit.Check(t, r.Err)
		stuck = append(stuck, r.Result...)
	}
	return stuck
}

func TestADeletionThatKeepsFailingIsReportedUntilItSucceeds(t *testing.T) {
	expire := configureA("retention.ms", "1")
	for name, c := range map[string]struct {
		prevent func(fs *vfs.Mem, dir string) (undo func())
		start   func(*testNode)
	}{
		"retention of an immutable file":  {protect("a-0" + firstSegment), expire},
		"retention of an open file":       {holdOpen, expire},
		"removal after the delay":         {protect("a-0" + firstSegment + ".deleted"), expire},
		"compaction of an immutable file": {protect("a-0" + firstSegment), configureA("cleanup.policy", "compact")},
		"deletion of the topic":           {holdOpen, func(n *testNode) { n.remove("a") }},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				fs := newMem()
				n, dir := withClosedSegments(t, fs)
				defer n.stop()
				undo := c.prevent(fs, dir)
				c.start(n)

				time.Sleep(time.Minute)
				expect.Equal(t, "stuck deletions after a minute", stuckOn(t, n), nil)
				time.Sleep(3 * time.Minute)
				stuck := stuckOn(t, n)
				expect.RequireEqual(t, "number of stuck deletions later", len(stuck), 1)
				expect.Equal(t, "its directory", stuck[0].Dir, dir)

				undo()
				time.Sleep(3 * deletionInterval)
				if strings.HasPrefix(name, "compaction") {
					time.Sleep(maxRetryMillis * time.Millisecond) // the cleaner has its own backoff
				}
				expect.Equal(t, "stuck deletions once the cause is gone", stuckOn(t, n), nil)
			})
		})
	}
}

func TestADeletionThatIsNoLongerWantedIsNotReported(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fs := newMem()
		n, dir := withClosedSegments(t, fs)
		defer n.stop()
		defer holdOpen(fs, dir)()
		configureA("retention.ms", "1")(n)
		time.Sleep(4 * time.Minute)
		expect.RequireEqual(t, "number of stuck deletions", len(stuckOn(t, n)), 1)

		configureA("retention.ms", "-1")(n)
		time.Sleep(3 * deletionInterval)
		expect.Equal(t, "stuck deletions without retention", stuckOn(t, n), nil)
	})
}

func TestEveryBrokerKnowsTheStuckDeletionsOfTheOthers(t *testing.T) {
	withNet(t, func(t *testing.T, net *testNet) {
		a, b, _ := three(t, net)
		want := []StuckDeletion{{Dir: "/data/a-0", Cause: "not permitted"}}
		b.refusals.stuck.Store(&want)
		expect.Equal(t, "stuck deletions according to another broker", stuckOn(t, a), want)
	})
}

func TestRefusalsWithARoundInBetweenAreNotStuck(t *testing.T) {
	var tracker refusalTracker
	for range 2 {
		for range stuckDeletionRounds - 1 {
			tracker.observe([]dirs.Refusal{{Dir: "/data/a-0", Cause: errors.New("in use")}})
			expect.Equal(t, "stuck deletions", tracker.list(), nil)
		}
		tracker.observe(nil)
	}
}
