package gossip

import (
	"context"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"time"
)

// unreadableLogInterval is the minimum interval between warnings about unreadable gossip.
const unreadableLogInterval = time.Minute

// unreadableMarkers are substrings of memberlist's log lines about packets and streams that it can't decode, because
// the sender uses a different key or protocol.
var unreadableMarkers = []string{
	"decrypt", "label", "failed to receive", "not supported", "invalid", "decode", "checksum", "missing message type",
	"truncated messages",
	"encrypt", "remote state",
}

// connectionMarkers are substrings of the lines that say nothing about a key: the connection failed, or it had no
// gossip. Nodes that wait for their controllers probe the gossip port with empty connections, and so do health checks.
var connectionMarkers = []string{`stream with unacceptable label ""`, "i/o timeout", "connection reset",
	"closed network connection"}

// logBridge forwards memberlist's log lines. Lines about unreadable messages become warnings, at most one per
// unreadableLogInterval. All others are logged at debug level, because Gossip itself logs membership changes.
type logBridge struct {
	log *slog.Logger
	now func() time.Time

	mu       sync.Mutex
	loggedAt time.Time
	dropped  int // warnings suppressed since the last one
}

func newLogBridge(log *slog.Logger) *logBridge { return &logBridge{log: log, now: time.Now} }

func (l *logBridge) Write(p []byte) (int, error) {
	line := strings.TrimSpace(string(p))
	level := ""
	if rest, ok := strings.CutPrefix(line, "["); ok {
		level, line, _ = strings.Cut(rest, "] ")
	}
	line = strings.TrimPrefix(line, "memberlist: ")
	if level != "DEBUG" && isUnreadable(line) {
		l.logUnreadable(line)
	} else {
		l.log.Debug("memberlist", "level", level, "detail", line)
	}
	return len(p), nil
}

func isUnreadable(line string) bool {
	lower := strings.ToLower(line)
	inLine := func(marker string) bool { return strings.Contains(lower, marker) }
	return slices.ContainsFunc(unreadableMarkers, inLine) && !slices.ContainsFunc(connectionMarkers, inLine)
}

func (l *logBridge) logUnreadable(line string) {
	cause, from, _ := strings.Cut(line, " from=")
	l.mu.Lock()
	now := l.now()
	if !l.loggedAt.IsZero() && now.Sub(l.loggedAt) < unreadableLogInterval {
		l.dropped++
		l.mu.Unlock()
		return
	}
	before := l.dropped
	l.loggedAt, l.dropped = now, 0
	l.mu.Unlock()
	attrs := []slog.Attr{slog.String("from", from), slog.String("cause", cause)}
	if before > 0 {
		attrs = append(attrs, slog.Int("suppressed", before))
	}
	l.log.LogAttrs(context.Background(), slog.LevelWarn,
		"dropping unreadable gossip: the sender's cluster key is different or missing", attrs...)
}
