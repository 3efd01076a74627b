package kbrokertest

import (
	"testing"

	"github.com/kbroker/kbroker/internal/control"
	"github.com/kbroker/kbroker/internal/control/journal"
	"github.com/kbroker/kbroker/internal/control/rest"
)

// RequestFilter says which requests are wanted: those for which all that is given holds. API and Error are names or
// numbers, such as OffsetCommit and NOT_COORDINATOR.
type RequestFilter = journal.Filter

// Request is a request of a client, and how it ended.
type Request = journal.Request

// ClearRequests forgets all requests, so that counting begins anew. Produce and fetch requests are counted only after
// it: recording them takes time, so it begins with the first call about requests.
func (c *Control) ClearRequests(t testing.TB) {
	t.Helper()
	_, err := c.c.ClearRequests(t.Context(), rest.Nothing{})
	check(t, err)
}

// Requests returns the last requests that match, the oldest first. A request is among them as soon as its client has
// the answer.
func (c *Control) Requests(t testing.TB, f RequestFilter) []Request {
	t.Helper()
	list, err := c.c.ListRequests(t.Context(), control.RequestQuery{Filter: f, Limit: 1 << 30})
	check(t, err)
	return list.Requests
}

// CountRequests returns how many of the last requests match. It fails the test if there were so many requests that some
// are gone.
//
//	if n := b.CountRequests(t, kbrokertest.RequestFilter{API: "OffsetCommit", Group: "billing"}); n != 1 {
func (c *Control) CountRequests(t testing.TB, f RequestFilter) int {
	t.Helper()
	count, err := c.c.CountRequests(t.Context(), control.CountQuery{Filter: f})
	check(t, err)
	if count.Gone > 0 {
		t.Fatalf("kbrokertest: %d older requests are gone; call ClearRequests before those that count", count.Gone)
	}
	return count.Count
}

// AwaitRequests waits until n requests match, those before the call included. After 10 seconds, the test fails.
func (c *Control) AwaitRequests(t testing.TB, f RequestFilter, n int) {
	t.Helper()
	_, err := c.c.CountRequests(t.Context(), control.CountQuery{Filter: f, AtLeast: n})
	check(t, err)
}
