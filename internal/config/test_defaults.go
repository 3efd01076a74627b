package config

import "strconv"

// testHeartbeatMillis replaces the default heartbeat interval of 5 seconds on a test broker. When a test resets the
// broker, group members notice only at their next heartbeat.
const testHeartbeatMillis = 100

// withTestDefaults returns a copy of s with the defaults of a test broker. They yield to the user's settings: a setting
// that is set keeps its value, and a default stays within the limits that other settings impose.
func (s *Static) withTestDefaults() (*Static, error) {
	defaults := map[string]int64{"group.streams.initial.rebalance.delay.ms": 0}
	for _, prefix := range modernGroupPrefixes {
		minimum := prefix + ".min.heartbeat.interval.ms"
		defaults[minimum] = 1

		// A member must be able to miss a heartbeat without losing its session.
		session := s.Long(prefix + ".session.timeout.ms")
		interval := min(testHeartbeatMillis, session/3)
		if s.IsSet(minimum) {
			interval = max(interval, s.Long(minimum))
		}
		interval = min(interval, s.Long(prefix+".max.heartbeat.interval.ms"), session-1)
		defaults[prefix+".heartbeat.interval.ms"] = max(interval, 1)
	}

	var settings []Setting
	origin := Origin{Kind: FromProfile, Name: "test"}
	for name, value := range defaults {
		if !s.IsSet(name) {
			settings = append(settings, Setting{Name: name, Value: strconv.FormatInt(value, 10), Origin: origin})
		}
	}
	return s.With(settings...)
}
