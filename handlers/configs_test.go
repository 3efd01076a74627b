package handlers

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp/cmpopts"
	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/config"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

func describeRequest(kind int8, name string, keys ...string) *kmsg.DescribeConfigsRequest {
	req := kmsg.NewPtrDescribeConfigsRequest()
	row := kmsg.NewDescribeConfigsRequestResource()
	row.ResourceType, row.ResourceName, row.ConfigNames = kmsg.ConfigResourceType(kind), name, keys
	req.Resources = append(req.Resources, row)
	req.IncludeSynonyms = true
	return req
}

// alterRequest changes the configs of a resource. The last arguments are name, value, name, value...
func alterRequest(kind int8, name string, op metadata.ConfigOp,
	settings ...string) *kmsg.IncrementalAlterConfigsRequest {
	req := kmsg.NewPtrIncrementalAlterConfigsRequest()
	row := kmsg.NewIncrementalAlterConfigsRequestResource()
	row.ResourceType, row.ResourceName = kmsg.ConfigResourceType(kind), name
	for i := 0; i+1 < len(settings); i += 2 {
		c := kmsg.NewIncrementalAlterConfigsRequestResourceConfig()
		c.Name, c.Value, c.Op = settings[i], &settings[i+1], kmsg.IncrementalAlterConfigOp(op)
		row.Configs = append(row.Configs, c)
	}
	req.Resources = append(req.Resources, row)
	return req
}

func (b *adminBroker) set(kind int8, name string, settings ...string) {
	b.t.Helper()
	row := ask[*kmsg.IncrementalAlterConfigsResponse](b, 1,
		alterRequest(kind, name, metadata.ConfigSet, settings...)).Resources[0]
	expect.ErrorCode(b.t, "IncrementalAlterConfigs of "+strings.Join(settings, " "), row.ErrorCode, nil)
}

// shown formats a config: its value, its source and its synonyms.
func shown(c configRow) string {
	s := fmt.Sprintf("%s from %d", shownText(c.Value), c.Source)
	for _, synonym := range c.ConfigSynonyms {
		s += fmt.Sprintf("; %s=%s %d", synonym.Name, shownText(synonym.Value), synonym.Source)
	}
	return s
}

func (b *adminBroker) describe(kind int8, name string, keys ...string) map[string]string {
	b.t.Helper()
	row := ask[*kmsg.DescribeConfigsResponse](b, 4, describeRequest(kind, name, keys...)).Resources[0]
	expect.ErrorCode(b.t, fmt.Sprintf("DescribeConfigs of %q", name), row.ErrorCode, nil)
	all := map[string]string{}
	for _, c := range row.Configs {
		all[c.Name] = shown(c)
	}
	return all
}

func TestDescribeConfigs_CFGAPI_01_returns_the_requested_keys_or_all(t *testing.T) {
	b := startAdmin(t)
	b.create(1, "t")
	for _, keys := range [][]string{nil, {}} {
		for v := int16(1); v <= 4; v++ {
			row := ask[*kmsg.DescribeConfigsResponse](b, v, describeRequest(metadata.ResourceTopic, "t", keys...)).Resources[0]
			what := fmt.Sprintf("DescribeConfigs v%d of the keys %#v", v, keys)
			expect.ErrorCode(t, what, row.ErrorCode, nil)
			expect.Equal(t, what+": error message", row.ErrorMessage, new(""))
			expect.Equal(t, what+": configs", len(row.Configs), len(config.Keys(config.Topic)))
		}
	}

	got := b.describe(metadata.ResourceTopic, "t", "retention.ms", "no.such.key")
	expect.Equal(t, "configs for a known and an unknown key", slices.Collect(maps.Keys(got)), []string{"retention.ms"})
}

func TestDescribeConfigs_CFGAPI_02_03_14_the_most_specific_source_applies_and_others_are_synonyms(t *testing.T) {
	b := startAdmin(t, "log.retention.hours", "2", "message.max.bytes", "1500000")
	b.create(1, "t")
	want := func(level, key, shown string) {
		t.Helper()
		expect.Equal(t, fmt.Sprintf("%s (%s)", key, level), b.describe(metadata.ResourceTopic, "t", key)[key], shown)
	}

	want("static", "max.message.bytes", "1500000 from 4; message.max.bytes=1500000 4; message.max.bytes=1048588 5")
	want("static hours", "retention.ms", "7200000 from 5")
	want("default", "segment.ms", "604800000 from 5")
	want("default", "cleanup.policy", "delete from 5; log.cleanup.policy=delete 5")
	want("no broker setting", "remote.storage.enable", "false from 5")
	want("cluster", "min.insync.replicas", "1 from 3; min.insync.replicas=1 3; min.insync.replicas=1 5")

	b.set(metadata.ResourceBroker, "", "message.max.bytes", "3000000", "log.retention.ms", "123456789")
	want("cluster", "max.message.bytes",
		"3000000 from 3; message.max.bytes=3000000 3; message.max.bytes=1500000 4; message.max.bytes=1048588 5")
	want("cluster", "retention.ms",
		"123456789 from 3; log.retention.ms=123456789 3; log.retention.hours=2 4; log.retention.hours=168 5")

	b.set(metadata.ResourceBroker, "1", "message.max.bytes", "2000000")
	want("broker", "max.message.bytes",
		"2000000 from 2; message.max.bytes=2000000 2; message.max.bytes=3000000 3; message.max.bytes=1500000 4; "+
			"message.max.bytes=1048588 5")

	b.set(metadata.ResourceTopic, "t", "max.message.bytes", " 4000000 ")
	want("topic", "max.message.bytes",
		"4000000 from 1; max.message.bytes=4000000 1; message.max.bytes=2000000 2; message.max.bytes=3000000 3; "+
			"message.max.bytes=1500000 4; message.max.bytes=1048588 5")

	plain := describeRequest(metadata.ResourceTopic, "t")
	plain.IncludeSynonyms = false
	for _, c := range ask[*kmsg.DescribeConfigsResponse](b, 4, plain).Resources[0].Configs {
		expect.Equal(t, "unrequested synonyms of "+c.Name, c.ConfigSynonyms, nil, cmpopts.EquateEmpty())
		expect.Equal(t, "unrequested documentation of "+c.Name, c.Documentation, nil)
	}
}

func TestDescribeConfigs_CFGAPI_04_05_resources_fail_independently_unless_a_type_is_unknown(t *testing.T) {
	b := startAdmin(t)
	b.create(1, "t")
	cases := []struct {
		kind int8
		name string
		code *kerr.Error
		text string
	}{
		{metadata.ResourceTopic, "t", nil, ""},
		{metadata.ResourceTopic, "missing", kerr.UnknownTopicOrPartition, ""},
		{metadata.ResourceTopic, "a/b", kerr.InvalidTopicException,
			"Topic name is invalid: 'a/b' contains one or more characters other than ASCII alphanumerics, '.', '_' and '-'"},
		{metadata.ResourceBroker, "4711", kerr.InvalidRequest,
			"Unexpected broker id, expected 1 or empty string, but received 4711"},
		{metadata.ResourceBroker, "one", kerr.InvalidRequest, "Broker id must be an integer, but it is: one"},
		{metadata.ResourceBrokerLogger, "4711", kerr.InvalidRequest,
			"Unexpected broker id, expected 1 but received 4711"},
		{metadata.ResourceBrokerLogger, "", kerr.InvalidRequest, "Broker id must not be empty"},
		{metadata.ResourceGroup, "", kerr.InvalidRequest, "Group name must not be empty"},
		{metadata.ResourceClientMetrics, "", kerr.InvalidRequest, "Client metrics subscription name must not be empty"},
		{metadata.ResourceClientMetrics, "nope", nil, ""},
	}
	req := describeRequest(metadata.ResourceTopic, "t", "retention.ms")
	for _, c := range cases[1:] {
		req.Resources = append(req.Resources, describeRequest(c.kind, c.name).Resources[0])
	}

	for i, row := range ask[*kmsg.DescribeConfigsResponse](b, 4, req).Resources {
		what := fmt.Sprintf("%s %q", row.ResourceType, row.ResourceName)
		expect.ErrorCode(t, what, row.ErrorCode, cases[i].code)
		expect.Equal(t, what+": error message", row.ErrorMessage, &cases[i].text)
		expect.Equal(t, what+" has configs", len(row.Configs) > 0, cases[i].code == nil)
	}

	req.Resources = append(req.Resources, describeRequest(99, "x").Resources[0])
	for _, row := range ask[*kmsg.DescribeConfigsResponse](b, 4, req).Resources {
		what := fmt.Sprintf("%s %q in a request with an unknown resource type", row.ResourceType, row.ResourceName)
		expect.ErrorCode(t, what, row.ErrorCode, kerr.InvalidRequest)
	}
}

func TestDescribeConfigs_CFGAPI_06_07_broker_configs_are_documented_and_secrets_are_hidden(t *testing.T) {
	b := startAdmin(t, "ssl.keystore.password", "secret", "num.partitions", "3")
	req := describeRequest(metadata.ResourceBroker, "1")
	req.IncludeDocumentation = true
	rows := map[string]configRow{}
	for _, c := range ask[*kmsg.DescribeConfigsResponse](b, 4, req).Resources[0].Configs {
		rows[c.Name] = c
		if c.Documentation == nil || *c.Documentation == "" {
			t.Errorf("documentation of %s: got %q, want a text", c.Name, shownText(c.Documentation))
		}
		if c.ConfigType == 0 {
			t.Errorf("type of %s: got UNKNOWN, want its type", c.Name)
		}
		if c.IsSensitive {
			expect.Equal(t, "value of the sensitive config "+c.Name, c.Value, nil)
			for _, s := range c.ConfigSynonyms {
				expect.Equal(t, "value of the sensitive synonym "+s.Name, s.Value, nil)
			}
		}
	}
	if want := len(config.Keys(config.Broker)); len(rows) < want {
		t.Errorf("broker configs: got %d, want at least %d", len(rows), want)
	}

	secret := rows["ssl.keystore.password"]
	expect.Equal(t, "ssl.keystore.password is sensitive", secret.IsSensitive, true)
	expect.Equal(t, "source of ssl.keystore.password", secret.Source, kmsg.ConfigSourceStaticBrokerConfig)
	for name, readOnly := range map[string]bool{"num.partitions": true, "auto.create.topics.enable": true,
		"message.max.bytes": false, "listeners": false} {
		expect.Equal(t, name+" is read-only", rows[name].ReadOnly, readOnly)
	}
	expect.Equal(t, "num.partitions", shown(rows["num.partitions"]), "3 from 4; num.partitions=3 4; num.partitions=1 5")
	expect.Equal(t, "log.retention.ms", shown(rows["log.retention.ms"]), "null from 5")
	_, listed := rows["leader.replication.throttled.rate"]
	expect.Equal(t, "leader.replication.throttled.rate is listed before it is set", listed, false)

	b.set(metadata.ResourceBroker, "1", "leader.replication.throttled.rate", "1000", "no.such.key", "x")
	got := b.describe(metadata.ResourceBroker, "1", "leader.replication.throttled.rate", "no.such.key")
	expect.Equal(t, "dynamic configs of the broker", got, map[string]string{
		"leader.replication.throttled.rate": "1000 from 2; leader.replication.throttled.rate=1000 2",
		"no.such.key":                       "null from 2; no.such.key=null 2",
	})
}

func TestDescribeConfigs_CFGAPI_05_CFGT_05_cluster_defaults_list_only_what_is_set_for_the_cluster(t *testing.T) {
	b := startAdmin(t)
	want := map[string]string{"min.insync.replicas": "1 from 3; min.insync.replicas=1 3"}
	expect.Equal(t, "initial cluster defaults", b.describe(metadata.ResourceBroker, ""), want)

	b.set(metadata.ResourceBroker, "", "message.max.bytes", "3000000")
	b.set(metadata.ResourceBroker, "1", "message.max.bytes", "2000000")
	want["message.max.bytes"] = "3000000 from 3; message.max.bytes=3000000 3"
	expect.Equal(t, "cluster defaults after the changes", b.describe(metadata.ResourceBroker, ""), want)
}

func TestDescribeConfigs_CFGAPI_17_18_CFGG_01_groups_and_client_metrics_have_defaults_and_own_values(t *testing.T) {
	b := startAdmin(t)
	unset := b.describe(metadata.ResourceGroup, "g")
	expect.Equal(t, "configs of a group", len(unset), len(config.Keys(config.Group)))
	expect.Equal(t, "default of consumer.session.timeout.ms", unset["consumer.session.timeout.ms"],
		"45000 from 5; group.consumer.session.timeout.ms=45000 5")
	expect.Equal(t, "default of share.auto.offset.reset", unset["share.auto.offset.reset"],
		"latest from 5; share.auto.offset.reset=latest 5")

	b.set(metadata.ResourceGroup, "g", "consumer.session.timeout.ms", "50000", "share.auto.offset.reset", "earliest")
	set := b.describe(metadata.ResourceGroup, "g")
	expect.Equal(t, "consumer.session.timeout.ms of the group", set["consumer.session.timeout.ms"],
		"50000 from 8; consumer.session.timeout.ms=50000 8; group.consumer.session.timeout.ms=45000 5")
	expect.Equal(t, "share.auto.offset.reset of the group", set["share.auto.offset.reset"],
		"earliest from 8; share.auto.offset.reset=earliest 8; share.auto.offset.reset=latest 5")

	b.set(metadata.ResourceClientMetrics, "m", "metrics", "org.apache.kafka.", "interval.ms", "60000")
	expect.Equal(t, "configs of the client metrics subscription", b.describe(metadata.ResourceClientMetrics, "m"),
		map[string]string{
			"interval.ms": "60000 from 7; interval.ms=60000 7",
			"match":       " from 5",
			"metrics":     "org.apache.kafka. from 7; metrics=org.apache.kafka. 7",
		})
}

func TestAlterConfigs_CFGAPI_08_10_11_13_only_valid_changes_apply_and_the_legacy_API_replaces_all(t *testing.T) {
	b := startAdmin(t)
	b.create(1, "t")
	b.set(metadata.ResourceTopic, "t", "retention.ms", "1000")
	topicSettings := func() map[string]string {
		return b.node.Image().Configs(metadata.ConfigResource{Type: metadata.ResourceTopic, Name: "t"})
	}

	for v := int16(0); v <= 1; v++ {
		req := alterRequest(metadata.ResourceTopic, "t", metadata.ConfigSet, "retention.ms", "55")
		req.ValidateOnly = true
		what := fmt.Sprintf("IncrementalAlterConfigs v%d", v)
		validated := ask[*kmsg.IncrementalAlterConfigsResponse](b, v, req).Resources[0]
		expect.ErrorCode(t, what+", validate only", validated.ErrorCode, nil)

		req = alterRequest(metadata.ResourceTopic, "t", metadata.ConfigSet, "segment.ms", "5", "retention.ms", "never")
		invalid := ask[*kmsg.IncrementalAlterConfigsResponse](b, v, req).Resources[0]
		expect.ErrorCode(t, what+" with an invalid value", invalid.ErrorCode, kerr.InvalidConfig)
		expect.Equal(t, what+": error message", invalid.ErrorMessage,
			new("Invalid value never for configuration retention.ms: Not a number of type LONG"))
	}
	expect.Equal(t, "configs after validated and rejected changes", topicSettings(),
		map[string]string{"retention.ms": "1000"})

	for v := int16(0); v <= 2; v++ {
		req := kmsg.NewPtrAlterConfigsRequest()
		row := kmsg.NewAlterConfigsRequestResource()
		row.ResourceType, row.ResourceName = kmsg.ConfigResourceTypeTopic, "t"
		c := kmsg.NewAlterConfigsRequestResourceConfig()
		c.Name, c.Value = "segment.ms", text(fmt.Sprint(888+v))
		row.Configs = append(row.Configs, c)
		missing := row
		missing.ResourceName = "missing"
		req.Resources = append(req.Resources, row, missing)
		rows := ask[*kmsg.AlterConfigsResponse](b, v, req).Resources

		what := fmt.Sprintf("AlterConfigs v%d", v)
		expect.ErrorCode(t, what+" of a topic", rows[0].ErrorCode, nil)
		expect.ErrorCode(t, what+" of a missing topic", rows[1].ErrorCode, kerr.UnknownTopicOrPartition)
		expect.Equal(t, "configs after "+what, topicSettings(), map[string]string{"segment.ms": fmt.Sprint(888 + v)})
	}
}

func TestAlterConfigs_CFGAPI_11_rows_keep_the_order_of_the_request(t *testing.T) {
	b := startAdmin(t)
	b.create(1, "t")
	req := alterRequest(metadata.ResourceBrokerLogger, "9", metadata.ConfigSet, "root", "INFO")
	for _, more := range []*kmsg.IncrementalAlterConfigsRequest{
		alterRequest(metadata.ResourceTopic, "missing", metadata.ConfigSet, "retention.ms", "5"),
		alterRequest(metadata.ResourceBrokerLogger, "1", metadata.ConfigAppend, "root", "INFO"),
		alterRequest(metadata.ResourceTopic, "t", metadata.ConfigSet, "retention.ms", "5"),
	} {
		req.Resources = append(req.Resources, more.Resources...)
	}
	var codes []int16
	for _, row := range ask[*kmsg.IncrementalAlterConfigsResponse](b, 1, req).Resources {
		codes = append(codes, row.ErrorCode)
	}
	expect.Equal(t, "error codes of the resources", codes,
		[]int16{kerr.InvalidRequest.Code, kerr.UnknownTopicOrPartition.Code, kerr.InvalidRequest.Code, 0})
}

func TestAlterConfigs_CFGAPI_19_log_levels_are_validated_and_inherited_from_the_root_logger(t *testing.T) {
	b := startAdmin(t)
	for _, c := range []struct {
		node, logger, level string
		op                  metadata.ConfigOp
		code                *kerr.Error
		text                string
	}{
		{"1", "nosuch", "INFO", metadata.ConfigSet, kerr.InvalidConfig, "Logger nosuch does not exist!"},
		{"1", "root", "LOUD", metadata.ConfigSet, kerr.InvalidConfig,
			"Cannot set the log level of root to LOUD as it is not a supported log level. Valid log levels are DEBUG, ERROR, " +
				"FATAL, INFO, TRACE, WARN"},
		{"1", "root", "INFO", metadata.ConfigDelete, kerr.InvalidRequest,
			"Removing the log level of the root logger is not allowed"},
		{"1", "root", "INFO", metadata.ConfigAppend, kerr.InvalidRequest,
			"APPEND operation is not allowed for the BROKER_LOGGER resource"},
		{"9", "root", "INFO", metadata.ConfigSet, kerr.InvalidRequest, "Unexpected node id. Expected 1, but received 9"},
		{"x", "root", "INFO", metadata.ConfigSet, kerr.InvalidRequest, "Node id must be an integer, but it is: x"},
	} {
		row := ask[*kmsg.IncrementalAlterConfigsResponse](b, 1,
			alterRequest(metadata.ResourceBrokerLogger, c.node, c.op, c.logger, c.level)).Resources[0]
		what := fmt.Sprintf("operation %d with level %s on logger %s of node %s", c.op, c.level, c.logger, c.node)
		expect.ErrorCode(t, what, row.ErrorCode, c.code)
		expect.Equal(t, what+": error message", row.ErrorMessage, &c.text)
	}

	levels := func(root, storage string) {
		t.Helper()
		want := map[string]string{"root": root + " from 6", "storage": storage + " from 6"}
		expect.Equal(t, "log levels", b.describe(metadata.ResourceBrokerLogger, "1"), want)
	}
	// The changes are "logger=LEVEL", or "logger" to delete its level.
	alter := func(code *kerr.Error, validateOnly bool, changes ...string) {
		t.Helper()
		req := alterRequest(metadata.ResourceBrokerLogger, "1", metadata.ConfigSet, "", "")
		req.ValidateOnly, req.Resources[0].Configs = validateOnly, nil
		for _, change := range changes {
			c := kmsg.NewIncrementalAlterConfigsRequestResourceConfig()
			name, level, set := strings.Cut(change, "=")
			c.Name, c.Op = name, kmsg.IncrementalAlterConfigOpDelete
			if set {
				c.Op, c.Value = kmsg.IncrementalAlterConfigOpSet, &level
			}
			req.Resources[0].Configs = append(req.Resources[0].Configs, c)
		}
		row := ask[*kmsg.IncrementalAlterConfigsResponse](b, 1, req).Resources[0]
		expect.ErrorCode(t, fmt.Sprintf("change of the log levels %q", changes), row.ErrorCode, code)
	}

	levels("INFO", "INFO")
	alter(nil, true, "root=DEBUG", "storage=ERROR")
	levels("INFO", "INFO")
	alter(kerr.InvalidConfig, false, "root=DEBUG", "nosuch=ERROR")
	alter(kerr.InvalidRequest, false, "root=DEBUG", "root=ERROR")
	levels("INFO", "INFO")
	alter(nil, false, "storage=FATAL")
	levels("INFO", "FATAL")
	alter(nil, false, "root=WARN")
	levels("WARN", "FATAL")
	alter(nil, false, "storage")
	levels("WARN", "WARN")
	alter(nil, false, "storage")
	alter(nil, false, "root=TRACE")
	levels("TRACE", "TRACE")
	expect.Equal(t, "log levels of a known and an unknown logger",
		b.describe(metadata.ResourceBrokerLogger, "1", "storage", "nosuch"), map[string]string{"storage": "TRACE from 6"})
}

// AlterConfigs, which replaces all configs, doesn't work for loggers.
func TestAlterConfigs_CFGAPI_19_loggers_are_altered_incrementally_only(t *testing.T) {
	b := startAdmin(t)
	level := "DEBUG"
	req := kmsg.NewPtrAlterConfigsRequest()
	res := kmsg.NewAlterConfigsRequestResource()
	res.ResourceType, res.ResourceName = kmsg.ConfigResourceTypeBrokerLogger, "1"
	res.Configs = []kmsg.AlterConfigsRequestResourceConfig{{Name: "root", Value: &level}}
	req.Resources = append(req.Resources, res)
	row := ask[*kmsg.AlterConfigsResponse](b, 2, req).Resources[0]
	expect.ErrorCode(t, "AlterConfigs of a logger", row.ErrorCode, kerr.InvalidRequest)
	expect.Equal(t, "error message", row.ErrorMessage, new("Unknown resource type 8"))
	expect.Equal(t, "level of the root logger", b.describe(metadata.ResourceBrokerLogger, "1")["root"], "INFO from 6")
}

func TestListConfigResources_CFGAPI_20_lists_the_resources_of_the_requested_types(t *testing.T) {
	b := startAdmin(t)
	b.create(1, "t")
	b.set(metadata.ResourceGroup, "g", "consumer.session.timeout.ms", "50000")
	b.set(metadata.ResourceClientMetrics, "m", "interval.ms", "60000")
	for _, c := range []struct {
		version int16
		types   []int8
		want    string
	}{
		{0, nil, "[m 0]"},
		{1, nil, "[t 2 1 4 1 8 m 16 g 32]"},
		{1, []int8{32, 2, 2}, "[t 2 g 32]"},
		{1, []int8{16}, "[m 16]"},
	} {
		req := kmsg.NewPtrListConfigResourcesRequest()
		req.ResourceTypes = c.types
		var got []any
		for _, row := range ask[*kmsg.ListConfigResourcesResponse](b, c.version, req).ConfigResources {
			if c.version == 0 {
				row.Type = 0 // version 0 doesn't have the field
			}
			got = append(got, row.Name, row.Type)
		}
		expect.Equal(t, fmt.Sprintf("v%d: names and types of the resources for %v", c.version, c.types), fmt.Sprint(got),
			c.want)
	}

	req := kmsg.NewPtrListConfigResourcesRequest()
	req.ResourceTypes = []int8{2, 77}
	resp := ask[*kmsg.ListConfigResourcesResponse](b, 1, req)
	expect.ErrorCode(t, "ListConfigResources with an unknown type", resp.ErrorCode, kerr.UnsupportedVersion)
	expect.Equal(t, "its resources", resp.ConfigResources, nil, cmpopts.EquateEmpty())
}
