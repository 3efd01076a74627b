package wire

import (
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp/cmpopts"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

func startLogging(t *testing.T, limits Limits) (*running, *testkit.Output) {
	t.Helper()
	log := &testkit.Output{}
	return startConfig(t, Config{
		APIs: table(), Limits: limits, Logger: slog.New(slog.NewTextHandler(log, nil)),
		VersionHint: func(key, version int16) string { return fmt.Sprintf("Hint for %d/%d", key, version) },
		Handle: func(r *Request) {
			if r.Key == int16(kmsg.Metadata) {
				r.Close(errors.New("the handler's reason"))
				return
			}
			respondEmpty(r)
		},
	}), log
}

func TestClosures_have_their_reason_in_the_log_and_the_list(t *testing.T) {
	for name, tc := range map[string]struct {
		send             func(c *client)
		clientID, reason string
	}{
		"an old version": {func(c *client) { c.send(2, kmsg.NewPtrFetchRequest()) }, "test",
			"unsupported request: Fetch version 2; this broker supports versions 4 to 18. Hint for 1/2"},
		"an API that isn't served": {func(c *client) { c.send(0, kmsg.NewPtrListGroupsRequest()) }, "test",
			"unsupported request: ListGroups version 0. Hint for 16/0"},
		"a handler": {func(c *client) { c.send(1, metadata()) }, "test", "the handler's reason"},
		"TLS":       {func(c *client) { c.write([]byte{0x16, 3, 1, 2, 0}) }, "", errUnexpectedTLS.Error()},
		"HTTP":      {func(c *client) { c.write([]byte("GET / HTTP/1.1\r\n")) }, "", errUnexpectedHTTP.Error()},
		"a client ID that isn't text": {func(c *client) { c.write([]byte{0, 0, 0, 11, 0, 16, 0, 0, 0, 0, 0, 0, 0, 1, 0xff}) },
			"", "unsupported request: ListGroups version 0. Hint for 16/0"},
		"a large request": {func(c *client) { c.write([]byte{0x7f, 0, 0, 0}) }, "",
			"invalid request size: 2130706432 bytes; socket.request.max.bytes is 104857600"},
	} {
		t.Run(name, func(t *testing.T) {
			s, log := startLogging(t, DefaultLimits())
			c := s.dial()
			tc.send(c)
			c.wantClosed()

			want := Closure{ClientID: tc.clientID, Reason: tc.reason, Count: 1, Remote: c.nc.LocalAddr().String()}
			expect.Equal(t, "closures", s.Closures(), []Closure{want}, cmpopts.IgnoreFields(Closure{}, "Listener", "Time"))
			if !strings.Contains(log.String(), tc.reason) || !strings.Contains(log.String(), "level=WARN") {
				t.Errorf("log: got %q, want a warning with the reason %q", log, tc.reason)
			}

			s.ClearClosures()
			expect.Equal(t, "closures after ClearClosures", s.Closures(), nil, cmpopts.EquateEmpty())
		})
	}
}

func TestClosures_include_connections_beyond_the_limit_of_an_address(t *testing.T) {
	limits := DefaultLimits()
	limits.MaxConnectionsPerIP = 1
	s, _ := startLogging(t, limits)
	first := s.dial()
	first.want(first.send(0, apiVersions()))
	s.dial().wantClosed()
	if got := s.Closures(); len(got) != 1 || !strings.Contains(got[0].Reason, "max.connections.per.ip") {
		t.Errorf("closures: got %+v, want one whose reason names max.connections.per.ip", got)
	}
}

func TestClosures_omit_connections_that_the_client_closed(t *testing.T) {
	s, log := startLogging(t, DefaultLimits())
	for _, reset := range []bool{false, true} {
		c := s.dial()
		c.want(c.send(0, apiVersions()))
		if reset {
			abort(c.nc)
		}
		_ = c.nc.Close()
	}
	s.awaitConnections(0)
	expect.Equal(t, "closures", s.Closures(), nil, cmpopts.EquateEmpty())
	expect.Equal(t, "log", log.String(), "")
}

func TestClosureHistory_limits_the_log_without_hiding_other_reasons(t *testing.T) {
	var h closureHistory
	now := time.Now()
	logged := 0
	for i := range 1000 {
		if log, _ := h.add(Closure{Reason: fmt.Sprint("size ", i-500), Time: now}); log {
			logged++
		}
	}
	expect.Equal(t, "log lines for 1000 closures with one reason", logged, maxLinesPerClosure)
	expect.RequireEqual(t, "entries for one reason", len(h.entries), 1)
	expect.Equal(t, "count of the entry", h.entries[0].Count, 1000)

	log, suppressed := h.add(Closure{Reason: "other", Time: now})
	expect.Equal(t, "another reason is logged", log, true)
	expect.Equal(t, "suppressed lines that its line reports", suppressed, 1000-maxLinesPerClosure)

	log, _ = h.add(Closure{Reason: "size 0", Time: now.Add(closureLogWindow)})
	expect.Equal(t, "the first reason is logged in the next window", log, true)

	for i := range 1000 {
		h.add(Closure{ClientID: fmt.Sprint(i), Time: now.Add(closureLogWindow)})
	}
	expect.Equal(t, "log lines for the closures of 1000 clients", h.lines, maxClosureLines)
	expect.Equal(t, "entries for the closures of 1000 clients", len(h.entries), maxClosures)
}
