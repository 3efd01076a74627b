package clusterlink

import (
	"cmp"
	"maps"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/base/text"
	"github.com/kbroker/kbroker/internal/config"
	"github.com/kbroker/kbroker/internal/kafkaclient"
)

const (
	// DefaultInterval is how often a link syncs topics, topic configs, groups and ACLs.
	DefaultInterval = 30 * time.Second
	minInterval     = 100 * time.Millisecond
	// DefaultWait is the default timeout of a promotion. It is shorter than the Java producer's default
	// delivery.timeout.ms (two minutes), so producers that moved to this cluster during the promotion are still retrying
	// when it ends.
	DefaultWait = 100 * time.Second
	maxWait     = time.Hour
	// DefaultQuiet is the default quiet period: how long the source must have received no writes before a promotion.
	DefaultQuiet = 10 * time.Second
	// forwardingQuiet is how long a forwarding link pauses its forwarded writes before a promotion, unless the request
	// specifies a quiet period. Direct writes to the source must still have stopped for DefaultQuiet.
	forwardingQuiet = time.Second

	maxNameLength = 64
	maxPatterns   = 1000
	minRate       = 1 << 10
)

// Start describes a new link. Durations and sizes are strings, such as 90m, 7d and 50MiB.
type Start struct {
	// From holds the source's bootstrap addresses. Properties holds the Java client properties for connecting to it.
	From       []string          `json:"from"`
	Properties map[string]string `json:"properties,omitempty"`
	// Registry is the URL of the source's schema registry, for a source whose schemas topic cannot be read.
	Registry string `json:"registry,omitempty"`
	// Topics and Exclude are regular expressions that match whole names.
	Topics  []string `json:"topics,omitempty"`
	Exclude []string `json:"exclude,omitempty"`
	// Since makes a new mirror skip records that are older than this duration.
	Since string `json:"since,omitempty"`
	// Rate is the maximum mirroring throughput, in bytes per second.
	Rate     string `json:"rate,omitempty"`
	Interval string `json:"interval,omitempty"`
	NoGroups bool   `json:"noGroups,omitempty"`
	NoACLs   bool   `json:"noAcls,omitempty"`
	Writable bool   `json:"writable,omitempty"`
	Forward  bool   `json:"forward,omitempty"`
}

// Update changes a link. Its fields are those of Start; a nil field keeps its value, and an empty one restores the
// default. Since applies only to partitions that have no records in this cluster yet.
type Update struct {
	From       *[]string          `json:"from,omitempty"`
	Properties *map[string]string `json:"properties,omitempty"`
	Registry   *string            `json:"registry,omitempty"`
	Topics     *[]string          `json:"topics,omitempty"`
	Exclude    *[]string          `json:"exclude,omitempty"`
	Since      *string            `json:"since,omitempty"`
	Rate       *string            `json:"rate,omitempty"`
	Interval   *string            `json:"interval,omitempty"`
	NoGroups   *bool              `json:"noGroups,omitempty"`
	NoACLs     *bool              `json:"noAcls,omitempty"`
	Writable   *bool              `json:"writable,omitempty"`
	Forward    *bool              `json:"forward,omitempty"`
}

func invalid(format string, args ...any) error {
	return metadata.NewAPIError(kerr.InvalidRequest, format, args...)
}

// parseDuration returns fallback for an empty value.
func parseDuration(name, value string, fallback, least, most time.Duration) (time.Duration, error) {
	if value == "" {
		return fallback, nil
	}
	switch d, err := text.ParseDuration(value); {
	case err != nil:
		return 0, invalid("%s: %v", name, err)
	case d < least:
		return 0, invalid("%s is %s; it must be at least %v", name, value, least)
	case d > most:
		return 0, invalid("%s is %s; it must be at most %v", name, value, most.Truncate(time.Hour))
	default:
		return d, nil
	}
}

// link validates the request and returns the link that it describes.
func (a Start) link(name string, now time.Time) (metadata.Link, error) {
	if len(name) > maxNameLength || metadata.CheckTopicName(name) != nil {
		return metadata.Link{}, invalid("%q is not a valid link name. Use up to %d letters, digits, '.', '_' and '-'", name,
			maxNameLength)
	}
	if len(a.From) == 0 {
		a.From = []string{a.Properties["bootstrap.servers"]}
	}
	return Update{&a.From, &a.Properties, &a.Registry, &a.Topics, &a.Exclude, &a.Since, &a.Rate, &a.Interval, &a.NoGroups,
		&a.NoACLs, &a.Writable, &a.Forward}.apply(metadata.Link{Name: name}, now)
}

// apply validates the update and returns the changed link.
func (u Update) apply(l metadata.Link, now time.Time) (_ metadata.Link, err error) {
	l.Groups, l.Rights = !*cmp.Or(u.NoGroups, new(!l.Groups)), !*cmp.Or(u.NoACLs, new(!l.Rights))
	l.Writable, l.Forward = *cmp.Or(u.Writable, &l.Writable), *cmp.Or(u.Forward, &l.Forward)
	l.Topics, l.Exclude = nonEmpty(*cmp.Or(u.Topics, &l.Topics)), nonEmpty(*cmp.Or(u.Exclude, &l.Exclude))
	l.Properties = u.properties(l.Properties)
	switch {
	case l.Writable && l.Forward:
		return l, invalid("forward and writable are mutually exclusive: forward sends writes to the source, whereas " +
			"writable accepts them in this cluster and stops mirroring the topic")
	case len(l.Topics)+len(l.Exclude) > maxPatterns:
		return l, invalid("a link can have at most %d topic patterns", maxPatterns)
	}
	if l.From, err = kafkaclient.Addresses(strings.Join(*cmp.Or(u.From, &l.From), ",")); err != nil {
		return l, invalid("from: %v", err)
	}
	if _, err := newSelection(l); err != nil {
		return l, invalid("topics: %v", err)
	}
	if u.Since != nil {
		since, err := parseDuration("since", *u.Since, -1, 0, now.Sub(time.UnixMilli(1)))
		if err != nil {
			return l, err
		}
		l.SinceMillis = 0
		if since >= 0 {
			l.SinceMillis = now.Add(-since).UnixMilli()
		}
	}
	if u.Interval != nil {
		interval, err := parseDuration("interval", *u.Interval, DefaultInterval, minInterval, offsetRenewalInterval)
		if err != nil {
			return l, err
		}
		l.IntervalMillis = interval.Milliseconds()
	}
	if u.Rate != nil {
		l.BytesPerSecond, err = config.ParseSize(strings.TrimSuffix(cmp.Or(*u.Rate, "0"), "/s"))
		tooLow := l.BytesPerSecond != 0 && l.BytesPerSecond < minRate
		if err != nil || tooLow {
			return l, invalid("rate is %q; it must be a size of at least 1KiB, such as 50MiB, or 0 for no limit", *u.Rate)
		}
	}
	return l, nil
}

// properties returns a link's properties after the update. The existing registry URL is kept unless the update
// specifies a new one.
func (u Update) properties(old map[string]string) map[string]string {
	properties := map[string]string{registryURLProperty: old[registryURLProperty]}
	maps.Copy(properties, *cmp.Or(u.Properties, &old))
	if u.Registry != nil && (*u.Registry != "" || u.Properties == nil) {
		properties[registryURLProperty] = *u.Registry
	}
	if properties[registryURLProperty] == "" {
		delete(properties, registryURLProperty)
	}
	if len(properties) == 0 {
		return nil
	}
	return properties
}

// nonEmpty returns the items that are not empty. It returns nil if there are none, so that the result compares equal to
// the same field of a stored link.
func nonEmpty(items []string) (kept []string) {
	for _, item := range items {
		if item != "" {
			kept = append(kept, item)
		}
	}
	return kept
}

// Promote holds the arguments of a promotion request: the topics to promote, and the options.
type Promote struct {
	// Topics are topic names. If it is empty, all of the link's topics are promoted.
	Topics []string `json:"topics,omitempty"`
	// Wait is the timeout of the promotion. Quiet is the quiet period: how long the source must have received no writes
	// before the topics are promoted.
	Wait  string `json:"wait,omitempty"`
	Quiet string `json:"quiet,omitempty"`
	// Force promotes the topics without waiting for them to catch up, for example because the source is gone.
	Force bool `json:"force,omitempty"`
	// AcceptLoss promotes the topics even if they differ from the source in ways that waiting would not resolve.
	AcceptLoss bool `json:"acceptLoss,omitempty"`
}

// promotion validates the request and returns the promotion that it describes.
func (a Promote) promotion(l metadata.Link, now time.Time) (p metadata.Promotion, err error) {
	p = metadata.Promotion{BegunMillis: now.UnixMilli(), Force: a.Force, AcceptLoss: a.AcceptLoss, All: len(a.Topics) == 0}
	quiet := DefaultQuiet
	if l.Forward && a.Quiet == "" {
		quiet, p.DirectQuietMillis = forwardingQuiet, DefaultQuiet.Milliseconds()
	}
	wait, wrongWait := parseDuration("wait", a.Wait, DefaultWait, time.Millisecond, maxWait)
	quiet, wrongQuiet := parseDuration("quiet", a.Quiet, quiet, 0, maxWait)
	p.DeadlineMillis, p.QuietMillis = now.Add(wait).UnixMilli(), quiet.Milliseconds()
	switch {
	case wrongWait != nil || wrongQuiet != nil:
		return p, cmp.Or(wrongWait, wrongQuiet)
	case !a.Force && wait <= quiet:
		return p, invalid("wait (%v) must be longer than quiet (%v), or the promotion would time out before the quiet "+
			"period ends", wait, quiet)
	case !a.Force && l.Restored:
		return p, invalid("%s", l.RestoredNotice())
	case !a.Force && l.Paused:
		return p, invalid("the link is paused, so its mirror topics cannot catch up. Resume it first")
	}
	return p, nil
}
