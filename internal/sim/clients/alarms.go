package clients

import (
	"context"
	"log/slog"

	"github.com/kbroker/kbroker/internal/sim/history"
)

// WatchAlarms returns a logger for which an alarm is a violation, unless justified returns true.
func (w *World) WatchAlarms(logger *slog.Logger, justified func() bool) *slog.Logger {
	return slog.New(slog.NewMultiHandler(logger.Handler(), alarmHandler{w, justified}))
}

type alarmHandler struct {
	w         *World
	justified func() bool
}

func (h alarmHandler) Enabled(_ context.Context, level slog.Level) bool {
	return level >= slog.LevelWarn
}
func (h alarmHandler) WithAttrs([]slog.Attr) slog.Handler { return h }
func (h alarmHandler) WithGroup(string) slog.Handler      { return h }

func (h alarmHandler) Handle(_ context.Context, r slog.Record) error {
	if !h.justified() && history.IsAlarm(r.Level, r.Message) {
		h.w.Broken("No false alarm", "a broker logs: %s %s", r.Level, r.Message)
	}
	return nil
}
