package broker

import "strings"

// logSettings says which settings don't do what they seem to. It comes first: one of them may be why the start fails.
func (b *Broker) logSettings() {
	for _, w := range b.cfg.Warnings {
		b.log.Warn("a setting doesn't do what it seems to", "setting", w.Place, "reason", w.Text)
	}
	if len(b.cfg.Ignored) > 0 {
		b.log.Info("settings without a meaning here are ignored", "settings", strings.Join(b.cfg.Ignored, ", "))
	}
	if b.cfg.Cluster != nil && b.cfg.Cluster.KeyNote != "" {
		b.log.Warn("the cluster's key may not be what it looks like", "reason", b.cfg.Cluster.KeyNote)
	}
}
