package logger

import (
	"context"
	"log/slog"
	"sync"
	"time"
)

// limitWindow is the period to which the limits of a Limiter apply.
const limitWindow = time.Minute

// Limiter limits the lines of one kind that clients can cause. The next line that it logs has the number of lines that
// it has dropped in the attribute "suppressed". It is safe for concurrent use.
type Limiter struct {
	log                     *slog.Logger
	maxLines, maxPerSubject int

	mu          sync.Mutex
	windowStart time.Time
	lines       int            // logged in this window
	bySubject   map[string]int // the same by subject, so it has at most maxLines entries
	unreported  int            // dropped since the last line
	suppressed  uint64         // dropped in total
}

// NewLimiter returns a Limiter that logs at most maxLines a minute. At most maxPerSubject of them have the same
// subject, so that a client that repeats itself doesn't hide the others.
func NewLimiter(log *slog.Logger, maxLines, maxPerSubject int) *Limiter {
	return &Limiter{log: log, maxLines: maxLines, maxPerSubject: maxPerSubject}
}

// Log logs a line unless that exceeds a limit. A line below the logger's level counts for nothing.
func (l *Limiter) Log(level slog.Level, subject, message string, attrs ...slog.Attr) {
	ctx := context.Background()
	if !l.log.Enabled(ctx, level) {
		return
	}
	admitted, suppressed := l.admit(subject, time.Now())
	if !admitted {
		return
	}
	if suppressed > 0 {
		attrs = append(attrs, slog.Int("suppressed", suppressed))
	}
	l.log.LogAttrs(ctx, level, message, attrs...) //nolint:sloglint // the callers' messages are constant
}

// admit reports whether to log a line, and how many were dropped before it.
func (l *Limiter) admit(subject string, now time.Time) (admitted bool, suppressed int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if now.Sub(l.windowStart) >= limitWindow {
		l.windowStart, l.lines, l.bySubject = now, 0, map[string]int{}
	}
	if l.lines >= l.maxLines || l.bySubject[subject] >= l.maxPerSubject {
		l.unreported++
		l.suppressed++
		return false, 0
	}

	l.lines++
	l.bySubject[subject]++
	suppressed, l.unreported = l.unreported, 0
	return true, suppressed
}

// Suppressed returns how many lines were dropped in total.
func (l *Limiter) Suppressed() uint64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.suppressed
}
