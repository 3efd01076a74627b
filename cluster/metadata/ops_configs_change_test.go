package metadata

import (
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/kbroker/kbroker/internal/config"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// Each value would be valid at the start, or by itself.
func TestAlterConfigs_CFGAPI_12_a_broker_rejects_invalid_dynamic_changes(t *testing.T) {
	static, err := config.NewStatic(
		config.Setting{Name: "log.dirs", Value: "/a,/b"}, config.Setting{Name: "num.io.threads", Value: "7"},
		config.Setting{Name: "listeners", Value: "PLAINTEXT://:9092,OTHER://:9093"},
		config.Setting{Name: "listener.security.protocol.map", Value: "PLAINTEXT:PLAINTEXT,OTHER:PLAINTEXT"},
	)
	testkit.Check(t, err)
	for _, c := range []struct {
		before  []string // settings of the cluster before the change
		changes []ConfigChange
		text    string // error message; empty means accepted
	}{
		{nil, set("num.io.threads", "14"), ""},
		{nil, set("num.io.threads", "15"),
			"Dynamic thread count update validation failed for num.io.threads=15, value should not be greater than double " +
				"the current value 7"},
		{nil, set("num.io.threads", "3"), ""},
		{nil, set("num.io.threads", "2"),
			"Dynamic thread count update validation failed for num.io.threads=2, value should be at least half the current " +
				"value 7"},
		{[]string{"num.io.threads", "14"}, set("num.io.threads", "28"), ""},
		{[]string{"num.io.threads", "28"}, remove("num.io.threads"),
			"Dynamic thread count update validation failed for num.io.threads=7, value should be at least half the current " +
				"value 28"},
		{nil, set("listener.name.other.num.network.threads", "6"), ""},
		{nil, set("listener.name.other.num.network.threads", "7"),
			"Dynamic thread count update validation failed for num.network.threads=7, value should not be greater than " +
				"double the current value 3"},
		{nil, set("listener.name.nobody.num.network.threads", "7"), ""},
		{nil, set("log.cleaner.threads", "2"), ""},
		{nil, set("log.cleaner.threads", "3"),
			"Log cleaner threads cannot be increased to more than double the current value 1"},
		{nil, set("log.cleaner.threads", "0"), "Log cleaner threads should be at least 1"},
		{[]string{"log.cleaner.threads", "4"}, set("log.cleaner.threads", "1"),
			"Log cleaner threads cannot be reduced to less than half the current value 4"},
		{nil, set("max.connections", "0"), "Invalid max.connections 0"},
		{nil, set("max.connections", "1"), ""},
		{nil, set("max.connection.creation.rate", "0"), "Invalid max.connection.creation.rate 0"},
		{nil, set("listener.name.other.max.connections", "0"), "Invalid max.connections 0"},
		{nil, set("listener.name.nobody.max.connections", "0"), ""},
		{nil, set("metric.reporters", "org.example.Reporter"),
			"Invalid value org.example.Reporter for configuration metric.reporters: Class org.example.Reporter could not be " +
				"found."},
		{nil, set("metric.reporters", "org.apache.kafka.common.metrics.JmxReporter"), ""},
		{nil, set("metric.reporters", ""), ""},
		{nil, set("group.consumer.assignment.interval.ms", "15001"),
			"group.consumer.assignment.interval.ms: group.consumer.assignment.interval.ms (15001) must not be greater " +
				"than group.consumer.max.assignment.interval.ms (15000)"},
		{nil, set("log.local.retention.ms", "604800001"),
			"Invalid value 604800001 for configuration log.local.retention.ms: Value must not be more than log.retention.ms " +
				"property value: 604800000"},
		{nil, set("log.local.retention.ms", "-1"),
			"Invalid value -1 for configuration log.local.retention.ms: Value must not be -1 as log.retention.ms value is " +
				"set as 604800000."},
		{[]string{"log.retention.ms", "-1"}, set("log.local.retention.ms", "-1"), ""},
		{[]string{"log.local.retention.ms", "5000"}, set("log.remote.copy.lag.ms", "5001"),
			"Invalid value 5001 for configuration log.remote.copy.lag.ms: Value must not exceed log.local.retention.ms " +
				"(effective value: 5000)"},
		{nil, set("log.retention.bytes", "-5"), ""},
		{nil, set("log.cleanup.policy", "delete,delete"),
			"Configuration 'log.cleanup.policy' values must not be duplicated."},
		{nil, set("config.providers", "a,,a"), ""},
	} {
		var before []Record
		for i := 0; i+1 < len(c.before); i += 2 {
			before = append(before, ConfigRecord{allOf, c.before[i], &c.before[i+1]})
		}
		img := adminImage(t, 1, before...)
		op := AlterConfigs{Incremental: true, NodeID: 1, Resources: []ConfigAlteration{{allOf, c.changes}}}
		want := kerr.InvalidRequest
		if c.text == "" {
			want = nil
		}
		got, _ := decide[[]*APIError](t, img, op.ValidatedLocally(img, static))
		change := c.changes[0]
		what := "removing " + change.Key
		if change.Value != nil {
			what = "setting " + change.Key + "=" + *change.Value
		}
		checkAPIError(t, fmt.Sprintf("%s for a cluster that has %v", what, c.before), got[0], want, c.text)
	}

	for _, c := range []struct{ key, value, text string }{
		{"cordoned.log.dirs", "/a", ""},
		{"cordoned.log.dirs", "*", ""},
		{"cordoned.log.dirs", "/a,/c",
			"All entries in cordoned.log.dirs must be present in log.dirs or log.dir. Missing entries : /c"},
		{"principal.builder.class", "x",
			"Invalid value x for configuration principal.builder.class: Class x could not be found."},
		{"ssl.engine.factory.class", "",
			"Invalid value  for configuration ssl.engine.factory.class: Class  could not be found."},
		{"ssl.keystore.location", "/x",
			"These security configs can be dynamically updated only per-listener using the listener prefix: " +
				"[ssl.keystore.location]"},
		{"ssl.protocol", "TLSv1.2", ""},
		{"listeners", "PLAINTEXT://:9",
			"listeners cannot be changed dynamically; restart the broker with the new value"},
		{"listeners", "", "listeners cannot be changed dynamically; restart the broker with the new value"},
		{"listeners", "PLAINTEXT://:9092,OTHER://:9093", ""},
		{"listener.name.other.plain.sasl.jaas.config", "x",
			"listener.name.other.plain.sasl.jaas.config cannot be changed dynamically; restart the broker with the new value"},
	} {
		want := kerr.InvalidRequest
		if c.text == "" {
			want = nil
		}
		op := AlterConfigs{Incremental: true, NodeID: 1, Resources: []ConfigAlteration{{broker1, set(c.key, c.value)}}}
		img := adminImage(t, 1)
		got, _ := decide[[]*APIError](t, img, op.ValidatedLocally(img, static))
		checkAPIError(t, "setting "+c.key+"="+c.value+" for broker 1", got[0], want, c.text)
	}
}

// A group's settings are also checked against the broker's defaults for groups.
func TestAlterConfigs_CFGAPI_17_CFGG_03_CFGG_04_the_broker_bounds_group_configs(t *testing.T) {
	static, err := config.NewStatic(config.Setting{Name: "group.share.session.timeout.ms", Value: "60000"},
		config.Setting{Name: "group.share.max.heartbeat.interval.ms", Value: "50000"})
	testkit.Check(t, err)
	for _, c := range []struct{ key, value, text string }{
		{"share.heartbeat.interval.ms", "50000", ""}, // the broker's session timeout is longer than the default
		{"share.heartbeat.interval.ms", "50001", "share.heartbeat.interval.ms must be in the range 5000 to 50000 inclusive."},
		{"errors.deadletterqueue.topic.name", "dead", ""},
		{"errors.deadletterqueue.topic.name", "__dead",
			"errors.deadletterqueue.topic.name: DLQ topic name must not start with '__'"},
		{"errors.deadletterqueue.copy.record.enable", "true", ""},
		{"errors.deadletterqueue.copy.record.enable", "maybe",
			"Invalid value maybe for configuration errors.deadletterqueue.copy.record.enable: Expected value to be either " +
				"true or false"},
		{"streams.num.warmup.replicas", "20", ""},
		{"streams.num.warmup.replicas", "21", "streams.num.warmup.replicas must be less than or equal to 20"},
		{"streams.task.offset.interval.ms", "14999",
			"streams.task.offset.interval.ms must be greater than or equal to 15000"},
		{"streams.task.offset.interval.ms", "15000", ""},
		{"streams.rack.aware.assignment.tags", "a,b", ""},
		{"streams.rack.aware.assignment.tags", "a,b,a",
			"streams.rack.aware.assignment.tags must not contain duplicate tag keys."},
		{"streams.acceptable.recovery.lag", "-1",
			"Invalid value -1 for configuration streams.acceptable.recovery.lag: Value must be at least 0"},
		{"streams.initial.rebalance.delay.ms", "0", ""},
	} {
		want := kerr.InvalidConfig
		if c.text == "" {
			want = nil
		}
		op := AlterConfigs{Incremental: true, NodeID: 1, Resources: []ConfigAlteration{{groupG, set(c.key, c.value)}}}
		got, _ := decideOn[[]*APIError](t, adminImage(t, 1), static, op)
		checkAPIError(t, "setting "+c.key+"="+c.value, got[0], want, c.text)
	}
}
