package wire

import (
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// syncLog is a log that a test can read while the server writes to it.
type syncLog struct {
	mu   sync.Mutex
	text strings.Builder
}

func (l *syncLog) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.Write(p)
}

func (l *syncLog) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.String()
}

func startLogging(t *testing.T, limits Limits) (*running, *syncLog) {
	t.Helper()
	log := &syncLog{}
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
			got := s.Closures()
			if len(got) != 1 || got[0].Reason != tc.reason || got[0].ClientID != tc.clientID || got[0].Count != 1 ||
				got[0].Remote != c.nc.LocalAddr().String() {
				t.Errorf("closures %+v, want one of %q with the reason %q", got, tc.clientID, tc.reason)
			}
			if !strings.Contains(log.String(), tc.reason) || !strings.Contains(log.String(), "level=WARN") {
				t.Errorf("log: %s", log)
			}
			s.ClearClosures()
			if got := s.Closures(); len(got) != 0 {
				t.Errorf("after ClearClosures: %+v", got)
			}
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
		t.Errorf("closures %+v", got)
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
	eventually(t, "both are closed", func() bool { return s.Stats().Connections == 0 })
	if got := s.Closures(); len(got) != 0 || log.String() != "" {
		t.Errorf("closures %+v, log %q", got, log)
	}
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
	if logged != maxLinesPerClosure || len(h.entries) != 1 || h.entries[0].Count != 1000 {
		t.Errorf("%d lines, entries %+v", logged, h.entries)
	}
	if log, suppressed := h.add(Closure{Reason: "other", Time: now}); !log || suppressed != 1000-maxLinesPerClosure {
		t.Errorf("another reason: logged %v, suppressed %d", log, suppressed)
	}
	if log, _ := h.add(Closure{Reason: "size 0", Time: now.Add(closureLogWindow)}); !log {
		t.Error("not logged in the next window")
	}
	for i := range 1000 {
		h.add(Closure{ClientID: fmt.Sprint(i), Time: now.Add(closureLogWindow)})
	}
	if h.lines != maxClosureLines || len(h.entries) != maxClosures {
		t.Errorf("%d lines, %d entries", h.lines, len(h.entries))
	}
}
