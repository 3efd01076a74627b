package kbrokertest

import (
	"testing"

	"github.com/kbroker/kbroker/internal/control"
)

// What Reset can leave as it is.
const (
	KeepClock  = control.KeepClock
	KeepFaults = control.KeepFaults
	// KeepSchemas is for services that live on, and remember the ids of their schemas.
	KeepSchemas = control.KeepSchemas
)

// Reset brings the broker, or all brokers of a cluster, back to how they started, within milliseconds: records, topics,
// groups, transactions, users, rights, quotas and settings are gone, and the topics given with Topic are there again.
// Brokers that were stopped, paused or cut off are up. Clients stay connected, and go on. keep names what stays as it
// is.
func (c *Control) Reset(t testing.TB, keep ...string) {
	t.Helper()
	c.ReportOnFailure(t)
	if _, err := c.c.Reset(t.Context(), control.ResetRequest{Keep: keep}); err != nil {
		t.Fatalf("kbrokertest: resetting the broker: %v", err)
	}
}

// ResetAndWait is Reset for services that live on from test to test. It returns when the members of their groups are
// back, and ready for records. Without names it waits for all groups that had members. A group that is named gets at
// least one, so its service may still be starting. After 10 seconds, the test fails.
func (c *Control) ResetAndWait(t testing.TB, groups ...string) {
	t.Helper()
	c.ResetWith(t, ResetRequest{Comeback: Comeback{Await: true, Groups: groups}})
}

type (
	// ResetRequest says what a reset leaves as it is, and whom it waits for.
	ResetRequest = control.ResetRequest
	// Comeback says whom a reset waits for, and how long.
	Comeback = control.Comeback
)

// ResetWith is a reset that both keeps something and waits, or waits longer.
func (c *Control) ResetWith(t testing.TB, r ResetRequest) {
	t.Helper()
	c.ReportOnFailure(t)
	_, err := c.c.Reset(t.Context(), r)
	check(t, err)
}

// Snapshot returns everything that the broker or the cluster holds. All brokers of a cluster have to run. The file can
// be kept for other tests: for a cluster with as many brokers, or, if there is one, for kbroker --restore.
func (c *Control) Snapshot(t testing.TB) []byte {
	t.Helper()
	file, err := c.in.Snapshot(t.Context())
	if err != nil {
		t.Fatalf("kbrokertest: taking a snapshot: %v", err)
	}
	return file
}

// Restore makes the broker or the cluster hold what a Snapshot has. Clients stay connected, and go on.
func (c *Control) Restore(t testing.TB, snapshot []byte) {
	t.Helper()
	c.restore(t, snapshot, control.Comeback{})
}

// RestoreAndWait is Restore, and waits for groups as ResetAndWait does.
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
