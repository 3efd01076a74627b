package replica_test

import (
	"testing"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage"
)

// guess is a response for which a follower of broker 2 in leader epoch 2 removes committed offsets.
type guess struct {
	fill func(n *node)
	cut  func(n *node) error
	// before and after are the log end offsets.
	before, after int64
	// copies says how many an electable follower keeps, and usualCopies how many any other follower does.
	copies, usualCopies int
}

func divergesAt(epoch int32, end int64, leader replica.Compaction) func(n *node) error {
	return func(n *node) error {
		return n.p.ApplyDiverging(2, storage.EpochEnd{Epoch: epoch, EndOffset: end},
			replica.Fetched{LogStart: -1, Compaction: leader})
	}
}

func fetches(f replica.Fetched) func(n *node) {
	return func(n *node) { testkit.Check(n.t, n.p.ApplyFetched(2, f)) }
}

func guesses() map[string]guess {
	committed := fetches(replica.Fetched{Records: stored(0, 0, 1, 1), HighWatermark: 3})
	emptied := func(n *node) { testkit.Check(n.t, n.p.SkipDeleted(2, 9)) }
	return map[string]guess{
		"an outdated log": {fill: committed, before: 3, copies: 1,
			cut: func(n *node) error { return n.p.DiscardOutdated(2, 0) }},
		"a compacted epoch": {fill: committed, before: 3, after: 1, copies: 1,
			cut: divergesAt(0, 3, replica.Compaction{CleanedBelow: 3})},
		"a compacted epoch above a stale high watermark": {before: 3, after: 1, copies: 1,
			fill: fetches(replica.Fetched{Records: stored(0, 0, 1, 1), Compaction: replica.Compaction{CleanedBelow: 3}}),
			cut:  divergesAt(0, 3, replica.Compaction{CleanedBelow: 3})},
		"a corrupt epoch": {before: 3, after: 1, copies: 1, usualCopies: 1,
			fill: fetches(replica.Fetched{Records: stored(0, 0, 7, 7), HighWatermark: 3}),
			cut:  func(n *node) error { return n.p.TruncateCorruptEpochs(2) }},
		"a divergence below the log start": {fill: emptied, before: 9, after: 5,
			cut: divergesAt(-1, 5, replica.Compaction{})},
		"a leader that ends below the log start": {fill: emptied, before: 9, after: 5,
			cut: func(n *node) error { return n.p.StartAt(2, 5) }},
	}
}

// resigner is a follower in the ISR, with its reporter.
type resigner struct {
	*node
	reporter      *replica.Reporter
	wakes, copies int
}

func newResigner(t *testing.T, mirror metadata.MirrorState, fill func(*node)) *resigner {
	f := &resigner{node: newNode(t), reporter: replica.NewReporter(1, replica.ShutdownRecord{}, 10)}
	f.view.Mirror = mirror
	f.host.OnResignation = func() { f.wakes++ }
	f.host.KeepTruncated = func(*storage.Log, int64) { f.copies++ }
	f.host.KeepOutdated = func(*storage.Log) { f.copies++ }
	f.create(2, 1, 2, 3)
	f.elect(2)
	f.elect(2)
	fill(f.node)
	return f
}

// resignations returns the partition epochs in which the reports resign.
func resignations(reports []metadata.LogReport) (epochs []int32) {
	for _, r := range reports {
		if r.Resigns {
			epochs = append(epochs, r.PartitionEpoch)
		}
	}
	return epochs
}

func TestResignation_a_follower_removes_committed_offsets_only_once_it_is_not_electable(t *testing.T) {
	for name, g := range guesses() {
		t.Run(name, func(t *testing.T) {
			f := newResigner(t, "", g.fill)
			resigns := func(from string) {
				t.Helper()
				f.wakes = 0
				expect.ErrorIs(t, "the first attempt in the "+from, g.cut(f.node), replica.ErrResigning)
				expect.Equal(t, "resignations from the "+from, resignations(f.send(f.reporter, 1)),
					[]int32{f.info.PartitionEpoch})
				expect.ErrorIs(t, "an attempt before the metadata has changed", g.cut(f.node), replica.ErrResigning)
				expect.Equal(t, "calls of OnResignation in the "+from, f.wakes, 1)
				expect.Equal(t, "log end offset in the "+from, f.p.LogEndOffset(), g.before)
			}
			resigns("ISR")
			f.info.ELR = []int32{1}
			f.setISR(2)
			resigns("ELR")
			f.info.ELR, f.info.LastKnownELR = nil, []int32{1}
			f.setISR(2)
			resigns("last known ELR")

			f.info.LastKnownELR = nil
			f.setISR(2, 3)
			testkit.Check(t, g.cut(f.node))
			expect.Equal(t, "log end offset after the resignation", f.p.LogEndOffset(), g.after)
			expect.Equal(t, "copies", f.copies, g.usualCopies)

			f.setISR(1, 2, 3)
			expect.Equal(t, "resignations for a new controller, back in the ISR", resignations(f.send(f.reporter, 2)), nil)
		})
	}
}

func TestResignation_a_follower_keeps_a_copy_and_continues_if_the_controller_is_older(t *testing.T) {
	for name, g := range guesses() {
		t.Run(name, func(t *testing.T) {
			f := newResigner(t, "", g.fill)
			session := replica.ReportSession{BrokerEpoch: 11, ControllerEpoch: 1}
			expect.ErrorIs(t, "the first attempt", g.cut(f.node), replica.ErrResigning)
			f.reporter.Next(session, f.partitions)
			expect.ErrorIs(t, "an attempt after the request has timed out", g.cut(f.node), replica.ErrResigning)

			op, _ := f.reporter.Next(session, f.partitions)
			expect.Equal(t, "ignored resignations", f.reporter.Sent(op, metadata.ReportedLogs{}), 1)
			testkit.Check(t, g.cut(f.node))
			expect.Equal(t, "log end offset", f.p.LogEndOffset(), g.after)
			expect.Equal(t, "copies", f.copies, g.copies)
		})
	}
}

func TestResignation_is_not_needed_to_truncate_a_tail(t *testing.T) {
	for name, leader := range map[string]replica.Compaction{"a plain log": {}, "a compacted log": {CleanedBelow: 1}} {
		f := newResigner(t, "", fetches(replica.Fetched{Records: stored(0, 0, 1, 1), HighWatermark: 1}))
		expect.ErrorIs(t, "the truncation of "+name, divergesAt(0, 1, leader)(f.node), nil)
		expect.Equal(t, "log end offset of "+name, f.p.LogEndOffset(), 1)
		expect.Equal(t, "reports about "+name, f.send(f.reporter, 1), nil)
	}
}

// The source may be gone, or the topic promoted, before the copy is complete.
func TestResignation_is_needed_for_an_outdated_log_in_a_mirror(t *testing.T) {
	unfinishedCopy := fetches(replica.Fetched{Records: openTxn(), Compaction: replica.Compaction{CleanedBelow: 5}})
	for name, step := range map[string]func(*replica.Partition) error{
		"a missed tombstone": func(p *replica.Partition) error { return p.DiscardOutdated(2, 0) },
		"a missed marker": func(p *replica.Partition) error {
			return p.ApplyFetched(2, replica.Fetched{Records: stored(5, 0), HighWatermark: 6, LastStable: 6,
				Compaction: replica.Compaction{CleanedBelow: 5, DeletionsRemovedBelow: 3}})
		},
	} {
		f := newResigner(t, metadata.Following, unfinishedCopy)
		expect.ErrorIs(t, name, step(f.p), replica.ErrResigning)
		expect.Equal(t, "log end offset after "+name, f.p.LogEndOffset(), 1)
		expect.Equal(t, "resignations after "+name, resignations(f.send(f.reporter, 1)), []int32{f.info.PartitionEpoch})
	}
}

func TestResignation_is_not_needed_to_truncate_a_mirror(t *testing.T) {
	f := newResigner(t, metadata.Following, fetches(replica.Fetched{Records: stored(0, 0, 1, 1), HighWatermark: 3}))
	testkit.Check(t, divergesAt(0, 1, replica.Compaction{})(f.node))
	expect.Equal(t, "log end offset", f.p.LogEndOffset(), 1)
	expect.Equal(t, "reports", f.send(f.reporter, 1), nil)
}
