package broker

import (
	"log/slog"
	"time"

	"github.com/kbroker/kbroker/groupcoord/modern"
	"github.com/kbroker/kbroker/internal/base/logger"
	"github.com/kbroker/kbroker/internal/config"
)

// These limit the lines of a minute about the rebalances of groups.
const (
	maxRebalanceLines         = 1000
	maxRebalanceLinesPerGroup = 100
)

// routineLevel returns the log level of events that operators need, but that would clutter a developer's terminal.
func (b *Broker) routineLevel() slog.Level {
	if b.cfg.Profile == config.ProfileProduction {
		return slog.LevelInfo
	}
	return slog.LevelDebug
}

// reportRebalance counts and logs a rebalance that has ended.
func (b *Broker) reportRebalance(r modern.Rebalance) {
	took := time.Duration(r.DurationMillis) * time.Millisecond
	b.http.ObserveRebalance(r.Type, string(r.Result), took)

	level := b.routineLevel() // applications restart all the time in development
	group := logger.Untrusted(r.Group)
	attrs := []slog.Attr{
		slog.String("group", group), slog.String("type", r.Type), slog.String("reason", r.Reason),
		slog.Duration("duration", took), slog.String("result", string(r.Result)),
		slog.Int("generation", int(r.Generation)), slog.Int("members", r.Members),
	}
	if r.Member != "" {
		attrs = append(attrs, slog.String("member", logger.Untrusted(r.Member)))
	}
	if r.ClientReason != "" {
		attrs = append(attrs, slog.String("client_reason", r.ClientReason))
	}
	b.rebalanceLines.Log(level, group, "group rebalance ended", attrs...)
}
