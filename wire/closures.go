package wire

import (
	"errors"
	"io"
	"log/slog"
	"net"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"
	"unicode/utf8"

	"github.com/kbroker/kbroker/internal/base/errno"
)

const (
	// maxClosures is the number of distinct Closure entries that a server retains.
	maxClosures = 100
	// maxClosureText is the length in bytes at which a client ID or reason is truncated for storage and logging.
	maxClosureText = 512

	// Clients that reconnect in a loop must not flood the log. In each closureLogWindow, the server logs at most
	// maxClosureLines closed connections, and at most maxLinesPerClosure of them for the same client ID and reason.
	closureLogWindow   = 10 * time.Second
	maxLinesPerClosure = 3
	maxClosureLines    = 100
)

// Closure summarizes the connections that the server closed for one reason, on one listener and with one client ID.
// Connections closed by the peer or by a shutdown aren't included.
type Closure struct {
	Listener string
	// ClientID is the client ID of the connection's last request, or empty.
	ClientID string
	// Reason is the reason for the most recent close. Reasons that differ only in the numbers that they contain count as
	// the same reason.
	Reason string
	// Count is the number of connections.
	Count int
	// Time and Remote are the close time and remote address of the most recent connection.
	Time   time.Time
	Remote string
}

// Closures returns the most recent closures, oldest first.
func (s *Server) Closures() []Closure {
	s.closures.mu.Lock()
	defer s.closures.mu.Unlock()
	list := make([]Closure, len(s.closures.entries))
	for i, e := range s.closures.entries {
		list[i] = e.Closure
	}
	return list
}

// ClearClosures empties the list that Closures returns.
func (s *Server) ClearClosures() {
	s.closures.mu.Lock()
	defer s.closures.mu.Unlock()
	s.closures.entries = nil
}

// closureHistory remembers closures and limits how often they are logged.
type closureHistory struct {
	mu          sync.Mutex
	entries     []closureEntry // oldest first
	windowStart time.Time
	lines       int // lines logged in this window
	suppressed  int // connections that were closed without being logged since the last log line
}

type closureEntry struct {
	Closure
	kind  string // the reason with all numbers removed
	lines int    // lines logged in this window
}

// add records one closed connection. It reports whether to log it, and how many log lines were suppressed before it.
func (h *closureHistory) add(c Closure) (log bool, suppressed int) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if c.Time.Sub(h.windowStart) >= closureLogWindow {
		h.windowStart, h.lines = c.Time, 0
		for i := range h.entries {
			h.entries[i].lines = 0
		}
	}
	entry := closureEntry{Closure: c, kind: strings.Map(dropNumbers, c.Reason)}
	i := slices.IndexFunc(h.entries, func(e closureEntry) bool {
		return e.Listener == c.Listener && e.ClientID == c.ClientID && e.kind == entry.kind
	})
	if i >= 0 {
		entry.Count, entry.lines = h.entries[i].Count, h.entries[i].lines
		h.entries = slices.Delete(h.entries, i, i+1)
	} else if len(h.entries) == maxClosures {
		h.entries = slices.Delete(h.entries, 0, 1)
	}
	entry.Count++
	log = entry.lines < maxLinesPerClosure && h.lines < maxClosureLines
	if log {
		entry.lines++
		h.lines++
		suppressed, h.suppressed = h.suppressed, 0
	} else {
		h.suppressed++
	}
	h.entries = append(h.entries, entry)
	return log, suppressed
}

func dropNumbers(r rune) rune {
	if r == '-' || ('0' <= r && r <= '9') {
		return -1
	}
	return r
}

// reportClose logs why a connection is being closed, and records a Closure if the server initiated the close. It is
// called before the socket is closed, so that the reason is available as soon as the client notices the disconnect.
func (c *Conn) reportClose(cause error) {
	s := c.srv
	if errors.Is(cause, io.EOF) || errors.Is(cause, errConnectionClosed) {
		return
	}
	if errors.Is(cause, errShutdown) || closedByPeer(cause) {
		if s.log.Enabled(s.ctx, slog.LevelDebug) {
			s.log.Debug("connection closed", "remote", c.nc.RemoteAddr(), "listener", c.listener, "reason", cause)
		}
		return
	}
	closure := Closure{Listener: c.listener, Reason: truncateText(cause.Error()), Time: s.clock()}
	if utf8.ValidString(c.clientID) { // otherwise the bytes weren't a request, and each would count as another client
		closure.ClientID = truncateText(c.clientID)
	}
	if remote := c.nc.RemoteAddr(); remote != nil {
		closure.Remote = remote.String()
	}
	c.noteFailedLogin(cause, closure.Time)
	log, suppressed := s.closures.add(closure)
	if !log {
		return
	}
	level := slog.LevelWarn
	if c.internal || errors.Is(cause, errIdle) || errors.Is(cause, ErrInjected) {
		level = slog.LevelInfo
	}
	attrs := []any{"remote", closure.Remote, "listener", c.listener, "client_id", closure.ClientID, "reason",
		closure.Reason}
	if suppressed > 0 {
		attrs = append(attrs, "suppressed", suppressed)
	}
	s.log.Log(s.ctx, level, "closing connection", attrs...)
}

// ErrInjected is the close reason for connections that are closed by fault injection.
var ErrInjected = errors.New("injected fault")

// closedByPeer reports whether an error means that the peer or the network has closed the connection.
func closedByPeer(err error) bool {
	if op, ok := errors.AsType[*net.OpError](err); ok && (op.Op == "read" || op.Op == "write") {
		return true
	}
	if errno.Is(err, syscall.ECONNRESET, syscall.ECONNABORTED, syscall.EPIPE, syscall.ETIMEDOUT, syscall.ENOTCONN) {
		return true
	}
	return slices.ContainsFunc([]error{errPeerDisconnected, io.ErrUnexpectedEOF, io.ErrClosedPipe, net.ErrClosed},
		func(target error) bool { return errors.Is(err, target) })
}

func truncateText(s string) string {
	if len(s) <= maxClosureText {
		return s
	}
	return s[:maxClosureText] + "..."
}
