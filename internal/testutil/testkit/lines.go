package testkit

import (
	"log/slog"
	"slices"
	"strconv"
	"strings"
	"sync"
)

// Lines collects log lines. The zero value is ready for concurrent use.
type Lines struct {
	mu    sync.Mutex
	lines []string
}

// Logger returns a logger at the level INFO that writes to l.
func (l *Lines) Logger() *slog.Logger { return slog.New(slog.NewTextHandler(l, nil)) }

// Write adds a line in slog's text format.
func (l *Lines) Write(line []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.lines = append(l.lines, strings.TrimSpace(string(line)))
	return len(line), nil
}

// Take removes the lines that have a message, and returns their attributes.
func (l *Lines) Take(message string) (attributes []string) {
	if strings.Contains(message, " ") {
		message = strconv.Quote(message)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.lines = slices.DeleteFunc(l.lines, func(line string) bool {
		_, rest, found := strings.Cut(line, " msg="+message+" ")
		if found {
			attributes = append(attributes, rest)
		}
		return found
	})
	return attributes
}
