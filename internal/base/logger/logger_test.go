package logger_test

import (
	"bytes"
	"log/slog"
	"slices"
	"strings"
	"testing"

	"github.com/kbroker/kbroker/internal/base/logger"
)

// lines collects the records of a handler that accepts every level, as LEVEL MESSAGE.
type lines struct{ b bytes.Buffer }

func (l *lines) handler() slog.Handler {
	return slog.NewTextHandler(&l.b,
		&slog.HandlerOptions{Level: logger.LevelTrace, ReplaceAttr: func(_ []string, a slog.Attr) slog.Attr {
			if a.Key == slog.TimeKey {
				return slog.Attr{}
			}
			return a
		}})
}

func (l *lines) take() []string {
	defer l.b.Reset()
	return strings.Split(strings.TrimSuffix(l.b.String(), "\n"), "\n")
}

func TestSet_levels_of_loggers_CFGAPI_19(t *testing.T) {
	var out lines
	s := logger.New(out.handler(), slog.LevelInfo, "storage", "wire")
	if got := s.Names(); !slices.Equal(got, []string{"root", "storage", "wire"}) {
		t.Fatalf("loggers %v", got)
	}
	// Loggers with attributes or a group that were made before a change must follow it, too.
	storage, wire, root := s.Logger("storage").With("a", 1), s.Logger("wire").WithGroup("g"), s.Logger(logger.Root)
	steps := []struct {
		what                string
		do                  func()
		root, storage, wire slog.Level
	}{
		{"at first", func() {}, slog.LevelInfo, slog.LevelInfo, slog.LevelInfo},
		{"one is set", func() { s.SetLevel("storage", slog.LevelDebug) }, slog.LevelInfo, slog.LevelDebug, slog.LevelInfo},
		{"root is set", func() { s.SetLevel("root", logger.LevelFatal) }, logger.LevelFatal, slog.LevelDebug,
			logger.LevelFatal},
		{"one follows again", func() { s.Unset("storage") }, logger.LevelFatal, logger.LevelFatal, logger.LevelFatal},
		{"one that follows is unset", func() { s.Unset("wire") }, logger.LevelFatal, logger.LevelFatal, logger.LevelFatal},
		{"root can't follow", func() { s.Unset("root"); s.SetLevel("root", logger.LevelTrace) }, logger.LevelTrace,
			logger.LevelTrace, logger.LevelTrace},
		{"one is set to what it has, then root",
			func() { s.SetLevel("wire", logger.LevelTrace); s.SetLevel("root", slog.LevelWarn) }, slog.LevelWarn,
			slog.LevelWarn, logger.LevelTrace},
		{"nobody", func() { s.SetLevel("nobody", slog.LevelError); s.Unset("nobody") }, slog.LevelWarn, slog.LevelWarn,
			logger.LevelTrace},
	}
	for _, step := range steps {
		step.do()
		for _, l := range []struct {
			name string
			log  *slog.Logger
			want slog.Level
		}{{"root", root, step.root}, {"storage", storage, step.storage}, {"wire", wire, step.wire}} {
			if got, ok := s.Level(l.name); !ok || got != l.want {
				t.Errorf("%s: %s has %v, want %v", step.what, l.name, got, l.want)
			}
			for _, level := range []slog.Level{logger.LevelTrace, slog.LevelDebug, slog.LevelInfo, slog.LevelWarn,
				slog.LevelError, logger.LevelFatal} {
				l.log.Log(t.Context(), level, "x")
				if logged := out.take()[0] != ""; logged != (level >= l.want) {
					t.Errorf("%s: %s at %v logs %v: %t", step.what, l.name, l.want, level, logged)
				}
			}
		}
	}
	if _, ok := s.Level("nobody"); ok {
		t.Error("there is a logger nobody")
	}
}

func TestLevelNames(t *testing.T) {
	for level, want := range map[slog.Level]string{-100: "TRACE", logger.LevelTrace: "TRACE", slog.LevelDebug: "DEBUG",
		slog.LevelInfo: "INFO", slog.LevelInfo + 1: "WARN", slog.LevelWarn: "WARN", slog.LevelError: "ERROR",
		logger.LevelFatal: "FATAL", 100: "FATAL"} {
		if got := logger.LevelName(level); got != want {
			t.Errorf("%d is %s, want %s", level, got, want)
		}
	}
	for _, name := range strings.Split(logger.LevelNames(), ", ") {
		if level, ok := logger.ParseLevel(name); !ok || logger.LevelName(level) != name {
			t.Errorf("%s is read as %v, %t", name, level, ok)
		}
	}
	for _, name := range []string{"", "info", "OFF", "ALL", " INFO"} {
		if _, ok := logger.ParseLevel(name); ok {
			t.Errorf("%q is a level", name)
		}
	}
}
