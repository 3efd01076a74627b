package broker

import "strings"

// logSettings warns about settings that may not have the intended effect. It runs first, since such a setting may make
// startup fail.
func (b *Broker) logSettings() {
	for _, w := range b.cfg.Warnings {
		b.log.Warn("setting may not have the intended effect", "setting", w.Place, "reason", w.Text)
	}
	for _, v := range b.cfg.SharedVariables {
		b.log.Info("a variable that clients also use configures this broker", "variable", v.Name, "value", v.Value,
			"effect", v.Effect)
	}
	if len(b.cfg.Ignored) > 0 {
		b.log.Info("ignoring settings that have no effect in kbroker", "settings", strings.Join(b.cfg.Ignored, ", "))
	}
	if b.cfg.Cluster != nil && b.cfg.Cluster.KeyNote != "" {
		b.log.Warn("the cluster key is not secret", "reason", b.cfg.Cluster.KeyNote)
	}
}
