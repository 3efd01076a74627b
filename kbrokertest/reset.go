package kbrokertest

import (
	"testing"

	"github.com/kbroker/kbroker/internal/control"
)

// The kinds of state that a reset can keep.
const (
	KeepClock  = control.KeepClock
	KeepFaults = control.KeepFaults
	// KeepSchemas keeps the registry's subjects. Schema IDs that clients have cached stay valid even without this option.
	KeepSchemas = control.KeepSchemas
	// KeepConsumers is an option for ResetWith; Reset always applies it. It keeps the topics of consumers that run across
	// several tests, and members of classic groups need not rejoin. The partitions of these topics are emptied, and new
	// records continue at the old end offsets.
	KeepConsumers = control.KeepConsumers
)

// Reset returns the broker or cluster to its initial state, or to the current Baseline, within milliseconds. Records,
// topics, groups, transactions, users, ACLs, quotas and dynamic configs are replaced, and brokers that were stopped,
// paused or cut off run again. keep lists the kinds of state to keep.
//
// Clients stay connected. A consumer that keeps running across the reset receives each new record once; see
// KeepConsumers.
func (c *Control) Reset(t testing.TB, keep ...string) {
	t.Helper()
	c.ResetWith(t, ResetRequest{Keep: append([]string{KeepConsumers}, keep...)})
}

// ResetAndWait resets the broker and waits until groups have rejoined and are ready for records. Offsets start at 0
// again. If no groups are given, it waits for all groups that had members. For each group that is passed explicitly, it
// waits for at least one member, so it can be called while the service under test is still starting. The test fails
// after 10 seconds.
func (c *Control) ResetAndWait(t testing.TB, groups ...string) {
	t.Helper()
	c.ResetWith(t, ResetRequest{Comeback: Comeback{Await: true, Groups: groups}})
}

type (
	// ResetRequest describes a reset: what to Keep, which Topics to create, and which groups to wait for (Comeback).
	ResetRequest = control.ResetRequest
	// Comeback specifies which groups a reset waits for: those in Groups or, if Await is set, all that had members.
	// Timeout limits the wait.
	Comeback = control.Comeback
)

// ResetWith is like Reset, with all options.
func (c *Control) ResetWith(t testing.TB, r ResetRequest) {
	t.Helper()
	c.ReportOnFailure(t)
	var err error
	if baseline := c.baseline.Load(); baseline != nil && r.Snapshot == "" {
		_, err = c.c.ResetTo(t.Context(), *baseline, r)
	} else {
		_, err = c.c.Reset(t.Context(), r)
	}
	check(t, err)
}

// Baseline takes a snapshot of the current data, and makes every reset return to that snapshot until t ends. Call it
// after the setup that subtests share.
func (c *Control) Baseline(t testing.TB) {
	t.Helper()
	snapshot := c.Snapshot(t)
	outer := c.baseline.Swap(&snapshot)
	t.Cleanup(func() { c.baseline.Store(outer) })
}

// Snapshot returns all data of the broker or cluster. All brokers must be running. The snapshot can be restored on any
// cluster with the same number of brokers. A snapshot of a standalone broker also works with kbroker --restore.
func (c *Control) Snapshot(t testing.TB) []byte {
	t.Helper()
	file, err := c.in.Snapshot(t.Context())
	if err != nil {
		t.Fatalf("kbrokertest: taking a snapshot: %v", err)
	}
	return file
}

// Restore replaces all data with a Snapshot. Clients stay connected.
func (c *Control) Restore(t testing.TB, snapshot []byte) {
	t.Helper()
	c.restore(t, snapshot, control.Comeback{})
}

// RestoreAndWait is like Restore, and then waits for groups as ResetAndWait does.
func (c *Control) RestoreAndWait(t testing.TB, snapshot []byte, groups ...string) {
	t.Helper()
	c.restore(t, snapshot, control.Comeback{Await: true, Groups: groups})
}

func (c *Control) restore(t testing.TB, snapshot []byte, back control.Comeback) {
	t.Helper()
	c.ReportOnFailure(t)
	if _, err := c.c.Restore(t.Context(), snapshot, back); err != nil {
		t.Fatalf("kbrokertest: restoring a snapshot: %v", err)
	}
}
