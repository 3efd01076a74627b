// Package logger provides a logger for each component. Their levels can be changed at run time (KIP-412).
//
// A logger without its own level inherits the level of the root logger. Level changes last until the process exits. All
// loggers of a Set write to the same handler, which must accept all levels, because each logger does its own filtering.
// A Set is safe for concurrent use, and logging takes no lock.
//
// Limiter and Untrusted keep clients from flooding the log or forging its lines.
package logger

import (
	"context"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
)

// Root is the name of the logger whose level applies to all loggers without one of their own.
const Root = "root"

// These are the Kafka log levels that slog doesn't define. They use the same spacing as slog's own levels.
const (
	LevelTrace = slog.LevelDebug - 4
	LevelFatal = slog.LevelError + 4
)

// levels are the levels with the names that Kafka's tools use, lowest first.
var levels = []struct {
	name  string
	level slog.Level
}{{"TRACE", LevelTrace}, {"DEBUG", slog.LevelDebug}, {"INFO", slog.LevelInfo}, {"WARN", slog.LevelWarn},
	{"ERROR", slog.LevelError}, {"FATAL", LevelFatal}}

// ParseLevel parses the name of a level as Kafka's tools write it, in upper case.
func ParseLevel(name string) (level slog.Level, ok bool) {
	for _, l := range levels {
		if l.name == name {
			return l.level, true
		}
	}
	return 0, false
}

// LevelNames returns the names that ParseLevel accepts, sorted and separated by commas.
func LevelNames() string {
	names := make([]string, 0, len(levels))
	for _, l := range levels {
		names = append(names, l.name)
	}
	slices.Sort(names)
	return strings.Join(names, ", ")
}

// LevelName returns the name of a level. A level between two names gets the name of the higher one.
func LevelName(level slog.Level) string {
	for _, l := range levels {
		if level <= l.level {
			return l.name
		}
	}
	return levels[len(levels)-1].name
}

// Set holds the loggers of a program.
type Set struct {
	handler slog.Handler

	mu      sync.Mutex
	loggers map[string]*entry // the map never changes after New
}

// entry is the level of one logger. If own is false, the level is inherited from the root logger.
type entry struct {
	effective slog.LevelVar
	own       bool
}

// New returns a Set whose root logger has the given level. The other loggers initially inherit that level.
func New(handler slog.Handler, level slog.Level, names ...string) *Set {
	s := &Set{handler: handler, loggers: map[string]*entry{}}
	for _, name := range append(names, Root) {
		e := &entry{own: name == Root}
		e.effective.Set(level)
		s.loggers[name] = e
	}
	return s
}

// Logger returns the logger with this name. It panics if there is none, which is a programming error.
func (s *Set) Logger(name string) *slog.Logger {
	e, ok := s.loggers[name]
	if !ok {
		panic("logger: unknown logger " + name)
	}
	return slog.New(&handler{next: s.handler, level: &e.effective})
}

// Names lists the names of the loggers, sorted.
func (s *Set) Names() []string { return slices.Sorted(maps.Keys(s.loggers)) }

// Level returns the effective level of a logger; ok is false if there is no such logger.
func (s *Set) Level(name string) (level slog.Level, ok bool) {
	e, ok := s.loggers[name]
	if !ok {
		return 0, false
	}
	return e.effective.Level(), true
}

// SetLevel sets a logger's own level. It does nothing if there is no such logger.
func (s *Set) SetLevel(name string, level slog.Level) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if e, ok := s.loggers[name]; ok {
		e.own = true
		e.effective.Set(level)
		s.propagateRoot()
	}
}

// Unset makes a logger inherit root's level again. It does nothing for root itself.
func (s *Set) Unset(name string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if e, ok := s.loggers[name]; ok && name != Root {
		e.own = false
		s.propagateRoot()
	}
}

// propagateRoot applies root's level to all loggers without a level of their own.
func (s *Set) propagateRoot() {
	root := s.loggers[Root].effective.Level()
	for _, e := range s.loggers {
		if !e.own {
			e.effective.Set(root)
		}
	}
}

// handler drops records below its logger's level.
type handler struct {
	next  slog.Handler
	level *slog.LevelVar
}

func (h *handler) Enabled(ctx context.Context, level slog.Level) bool {
	return level >= h.level.Level() && h.next.Enabled(ctx, level)
}

func (h *handler) Handle(ctx context.Context, r slog.Record) error { return h.next.Handle(ctx, r) }

func (h *handler) WithAttrs(attrs []slog.Attr) slog.Handler {
	return &handler{next: h.next.WithAttrs(attrs), level: h.level}
}

func (h *handler) WithGroup(name string) slog.Handler {
	return &handler{next: h.next.WithGroup(name), level: h.level}
}
