package config

import (
	"fmt"
	"strings"
)

// crossValidate validates the constraints between settings, as Kafka's KafkaConfig does.
func (s *Static) crossValidate() error {
	for _, name := range []string{"log.retention.ms", "log.retention.minutes", "log.retention.hours"} {
		if v, set := s.Get(name); set && trim(v) == "0" {
			return s.invalid(name, "invalid value 0: must be at least 1, or -1 for unlimited")
		} else if set {
			break // the first one that is set takes precedence over the others
		}
	}
	if s.IsSet("log.roll.ms") && s.Long("log.roll.ms") < 1 {
		return s.invalid("log.roll.ms", "invalid value %d: must be at least 1", s.Long("log.roll.ms"))
	}
	if s.IsSet("log.roll.jitter.ms") && s.Long("log.roll.jitter.ms") < 0 {
		return s.invalid("log.roll.jitter.ms", "invalid value %d: must be at least 0", s.Long("log.roll.jitter.ms"))
	}
	for _, o := range orderedPairs {
		if s.Long(o.least) > s.Long(o.most) {
			name := o.least
			if !s.IsSet(name) {
				name = o.most
			}
			return s.invalid(name, "%s (%d) must not be greater than %s (%d)", o.least, s.Long(o.least),
				o.most, s.Long(o.most))
		}
	}
	for _, prefix := range modernGroupPrefixes {
		session, heartbeat := prefix+".session.timeout.ms", prefix+".heartbeat.interval.ms"
		if s.Long(heartbeat) >= s.Long(session) {
			return s.invalid(heartbeat, "invalid value %d: must be less than %s (%d)", s.Long(heartbeat), session,
				s.Long(session))
		}
	}
	if n := s.Long("queued.max.request.bytes"); n > 0 && n < s.Long("socket.request.max.bytes") {
		return s.invalid("queued.max.request.bytes",
			"invalid value %d: must be -1, or at least socket.request.max.bytes (%d)", n, s.Long("socket.request.max.bytes"))
	}
	if s.Int("max.connections.per.ip") == 0 && s.String("max.connections.per.ip.overrides") == "" {
		return s.invalid("max.connections.per.ip",
			"invalid value 0: must be at least 1, unless max.connections.per.ip.overrides is set")
	}
	if _, err := s.ConnectionOverrides(); err != nil {
		return s.invalid("max.connections.per.ip.overrides", "%v. Use HOST:LIMIT,HOST:LIMIT", err)
	}
	if n := s.Long("log.cleaner.dedupe.buffer.size") / max(1, s.Long("log.cleaner.threads")); n <= 1<<20 {
		return s.invalid("log.cleaner.dedupe.buffer.size",
			"only %d bytes per cleaner thread, but each thread needs more than 1 MiB. Increase this value, or lower "+
				"log.cleaner.threads", n)
	}
	if n := s.Int("offsets.topic.compression.codec"); n < 0 || n > 4 {
		return s.invalid("offsets.topic.compression.codec",
			"invalid value %d: must be 0 (none), 1 (gzip), 2 (snappy), 3 (lz4) or 4 (zstd)", n)
	}
	if class := s.String("replica.selector.class"); class != "" && class != RackAwareReplicaSelector {
		return s.invalid("replica.selector.class", "unknown class %q: must be empty or %s", class, RackAwareReplicaSelector)
	}
	return nil
}

// RackAwareReplicaSelector is the value of replica.selector.class that sends consumers to a replica in their own rack
// (KIP-392).
const RackAwareReplicaSelector = "org.apache.kafka.common.replica.RackAwareReplicaSelector"

// CrossValidate validates the constraints between settings after a dynamic change.
func (s *Static) CrossValidate() error { return s.crossValidate() }

// modernGroupPrefixes start the settings of the group types whose heartbeats and sessions the broker configures.
var modernGroupPrefixes = []string{"group.consumer", "group.share", "group.streams"}

// orderedPairs lists pairs of settings in which the first must not be greater than the second.
var orderedPairs = []struct{ least, most string }{
	{"group.min.session.timeout.ms", "group.max.session.timeout.ms"},
	{"group.consumer.min.session.timeout.ms", "group.consumer.session.timeout.ms"},
	{"group.consumer.session.timeout.ms", "group.consumer.max.session.timeout.ms"},
	{"group.consumer.min.heartbeat.interval.ms", "group.consumer.heartbeat.interval.ms"},
	{"group.consumer.heartbeat.interval.ms", "group.consumer.max.heartbeat.interval.ms"},
	{"group.share.min.session.timeout.ms", "group.share.session.timeout.ms"},
	{"group.share.session.timeout.ms", "group.share.max.session.timeout.ms"},
	{"group.streams.min.session.timeout.ms", "group.streams.session.timeout.ms"},
	{"group.streams.session.timeout.ms", "group.streams.max.session.timeout.ms"},
	{"group.consumer.min.assignment.interval.ms", "group.consumer.assignment.interval.ms"},
	{"group.consumer.assignment.interval.ms", "group.consumer.max.assignment.interval.ms"},
	{"group.share.min.assignment.interval.ms", "group.share.assignment.interval.ms"},
	{"group.share.assignment.interval.ms", "group.share.max.assignment.interval.ms"},
	{"group.streams.min.assignment.interval.ms", "group.streams.assignment.interval.ms"},
	{"group.streams.assignment.interval.ms", "group.streams.max.assignment.interval.ms"},
	{"replica.fetch.wait.max.ms", "replica.socket.timeout.ms"},
	{"replica.fetch.wait.max.ms", "replica.lag.time.max.ms"},
	{"log.cleaner.min.compaction.lag.ms", "log.cleaner.max.compaction.lag.ms"},
}

func (s *Static) invalid(name, format string, args ...any) error {
	return fmt.Errorf("%s: %s: %s", s.Origin(name).place(), name, fmt.Sprintf(format, args...))
}

// ConnectionOverrides parses max.connections.per.ip.overrides: the connection limits by host. A limit
// of zero or less allows no connections.
func (s *Static) ConnectionOverrides() (map[string]int, error) {
	value := s.String("max.connections.per.ip.overrides")
	if value == "" {
		return nil, nil
	}
	limits := map[string]int{}
	for _, entry := range SplitList(value) {
		if entry == "" {
			continue
		}
		i := strings.LastIndexByte(entry, ':')
		if i <= 0 {
			return nil, fmt.Errorf("%q is not HOST:LIMIT", entry)
		}
		p, problem := parse(TypeInt, entry[i+1:])
		if problem != "" {
			return nil, fmt.Errorf("%q is not HOST:LIMIT", entry)
		}
		limits[trim(entry[:i])] = int(p.long)
	}
	return limits, nil
}
