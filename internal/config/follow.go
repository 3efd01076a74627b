package config

import (
	"github.com/kbroker/kbroker/internal/base/text"
)

// The names of the settings for the cluster link of --follow.
const (
	ownFollow         = "follow"
	ownFollowTopic    = "follow-topic"
	ownFollowExclude  = "follow-exclude"
	ownFollowSince    = "follow-since"
	ownFollowConfig   = "follow-config"
	ownFollowWritable = "follow-writable"
	ownFollowControl  = "follow-control"
)

var followSettings = []ownSetting{
	{name: ownFollow, argument: "HOST:PORT", repeatable: true, separator: ",",
		doc: "Mirror topics from the Kafka cluster at this address. The mirror topics are read-only, and records keep " +
			"their offsets."},
	{name: ownFollowTopic, argument: "REGEXP", repeatable: true, separator: ";",
		doc: "With --follow, mirror the topics whose whole name matches REGEXP, such as 'orders.*'. The default is all " +
			"topics whose names do not start with an underscore. _schemas is always mirrored, unless --follow-exclude matches " +
			"it. Repeatable."},
	{name: ownFollowExclude, argument: "REGEXP", repeatable: true, separator: ";",
		doc: "With --follow, do not mirror the topics whose whole name matches REGEXP. Takes precedence over " +
			"--follow-topic. Repeatable."},
	{name: ownFollowSince, argument: "DURATION",
		doc: "When --follow creates a mirror topic, skip records older than this duration, such as 1h or 7d. Compacted " +
			"topics are always mirrored in full."},
	{name: ownFollowConfig, argument: "FILE", doc: "Java client properties file with the TLS and SASL settings " +
		"for --follow."},
	{name: ownFollowWritable, argument: "BOOL", boolean: true,
		doc: "Allow writes to mirror topics. Mirroring of a topic stops when a client first produces to it."},
	{name: ownFollowControl, argument: "on|off",
		doc: "Allow 'kbroker follow' to manage cluster links over HTTP. On by default if --control is on or --user is set."},
}

// Follow is the cluster link configured by --follow and the related flags.
type Follow struct {
	// From holds the source cluster's bootstrap addresses. It is empty if there is no link.
	From            []string
	Topics, Exclude []string
	Since           string
	// File is the path of the client properties for the source cluster.
	File     string
	Writable bool
	// Control enables the HTTP API for links.
	Control bool
}

// clusterLink reads --follow and the --follow-* flags.
func (b *builder) clusterLink(c *Config) (f Follow, err error) {
	f = Follow{From: b.own[ownFollow].values, Topics: b.own[ownFollowTopic].values,
		Exclude: b.own[ownFollowExclude].values,
		Since:   b.own[ownFollowSince].joined(), File: b.own[ownFollowConfig].joined(),
		Control: c.Control || len(c.Users()) > 0}
	for _, name := range []string{ownFollowTopic, ownFollowExclude, ownFollowSince, ownFollowConfig, ownFollowWritable} {
		if v, given := b.own[name]; given && len(f.From) == 0 {
			return f, v.problem(name, "this setting requires --%s with the address of a Kafka cluster", ownFollow)
		}
	}
	if d, err := text.ParseDuration(f.Since); f.Since != "" && (err != nil || d < 0) {
		return f, b.own[ownFollowSince].problem(ownFollowSince, "%q is not a duration such as 30m, 1h or 7d", f.Since)
	}
	if f.Writable, err = b.onOrOff(ownFollowWritable, false); err != nil {
		return f, err
	}
	if f.Control, err = b.onOrOff(ownFollowControl, f.Control); err != nil {
		return f, err
	}
	if len(f.From) > 0 && len(c.Listeners) == 0 {
		return f, b.own[ownFollow].problem(ownFollow, "a dedicated controller cannot mirror topics. Use this setting on a "+
			"broker instead")
	}
	return f, nil
}

// ParseSize reads a size such as 512MiB, 1.5g or a number of bytes.
func ParseSize(s string) (int64, error) { return parseSize(s) }
