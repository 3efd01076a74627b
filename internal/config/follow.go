package config

import (
	"math"
	"strconv"
	"strings"
	"time"
)

// The names of the settings for following another Kafka.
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
		doc: "A running Kafka of whose topics this broker keeps read-only copies, at the same offsets."},
	{name: ownFollowTopic, argument: "REGEXP", repeatable: true, separator: ";",
		doc: "Which topics --follow copies, such as 'orders.*'; by default all that don't begin with _. Repeatable."},
	{name: ownFollowExclude, argument: "REGEXP", repeatable: true, separator: ";",
		doc: "Topics that --follow leaves out. _schemas comes along unless it is named here. Repeatable."},
	{name: ownFollowSince, argument: "TIME",
		doc: "How old the first records of --follow may be, such as 1h or 7d; by default all are copied. Compacted topics " +
			"are always copied whole."},
	{name: ownFollowConfig, argument: "FILE", doc: "The properties of a Java client for --follow: TLS and login."},
	{name: ownFollowWritable, argument: "BOOL", boolean: true,
		doc: "Lets clients write to a copy of --follow, which from then on is no longer followed."},
	{name: ownFollowControl, argument: "on|off",
		doc: "Whether kbroker follow may start, promote and stop links by HTTP. By default on where --control is on or " +
			"there are users of --user."},
}

// Follow is the link that the broker's own settings name.
type Follow struct {
	// From is empty if they name none.
	From            []string
	Topics, Exclude []string
	Since           string
	// File has the properties of a client for the source.
	File     string
	Writable bool
	// Control serves the calls for links by HTTP.
	Control bool
}

// follow reads the settings that begin with follow.
func (b *builder) follow(c *Config) (f Follow, err error) {
	f = Follow{From: b.own[ownFollow].values, Topics: b.own[ownFollowTopic].values,
		Exclude: b.own[ownFollowExclude].values,
		Since:   b.own[ownFollowSince].joined(), File: b.own[ownFollowConfig].joined(),
		Control: c.Control || len(c.Users()) > 0}
	for _, name := range []string{ownFollowTopic, ownFollowExclude, ownFollowSince, ownFollowConfig, ownFollowWritable} {
		if v, given := b.own[name]; given && len(f.From) == 0 {
			return f, v.problem(name, "it needs --%s with the address of a Kafka", ownFollow)
		}
	}
	if d, err := ParseDuration(f.Since); f.Since != "" && (err != nil || d < 0) {
		return f, b.own[ownFollowSince].problem(ownFollowSince, "%q is not a time (allowed: such as 30m, 1h or 7d)", f.Since)
	}
	if f.Writable, err = b.onOrOff(ownFollowWritable, false); err != nil {
		return f, err
	}
	if f.Control, err = b.onOrOff(ownFollowControl, f.Control); err != nil {
		return f, err
	}
	if len(f.From) > 0 && len(c.Listeners) == 0 {
		return f, b.own[ownFollow].problem(ownFollow, "a controller that is no broker copies nothing")
	}
	return f, nil
}

// ParseDuration reads a time as Go writes it, such as 90s or 1h30m, or in days, such as 7d. Case and spaces don't
// matter.
func ParseDuration(s string) (time.Duration, error) {
	s = strings.ToLower(strings.ReplaceAll(s, " ", ""))
	if days, err := strconv.ParseFloat(strings.TrimSuffix(s, "d"), 64); err == nil && strings.HasSuffix(s, "d") &&
		math.Abs(days) < 100_000 {
		return time.Duration(days * float64(24*time.Hour)), nil
	}
	return time.ParseDuration(s)
}

// ParseSize reads a size such as 512MiB, 1.5g or a number of bytes.
func ParseSize(s string) (int64, error) { return parseSize(s) }
