package rpk_test

import (
	"net/http"
	"path/filepath"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/kbrokertest"
	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestCluster_properties_change_a_running_broker(t *testing.T) {
	dir := kbrokertest.Dir(t.TempDir())
	b := kbrokertest.Start(t, dir, kbrokertest.Flag("http", "127.0.0.1:0"), kbrokertest.Set("num.partitions", "2"))
	t.Setenv("RPK_ADMIN_HOSTS", b.HTTPAddr())
	partitionsOnFirstUse := func(topic string) int {
		req := kmsg.NewPtrMetadataRequest()
		req.Version, req.AllowAutoTopicCreation, req.Topics = 4, true, []kmsg.MetadataRequestTopic{{Topic: &topic}}
		resp, err := testkit.Exchange(testkit.Dial(t, b.Addr()), req)
		testkit.Check(t, err)
		return len(resp.(*kmsg.MetadataResponse).Topics[0].Partitions)
	}
	const updated = "Successfully updated configuration. New configuration version is ~.\n"
	play(t, b.Addr(),
		step{line: "cluster config get default_topic_partitions", want: "2\n"},
		step{line: "cluster config get log_retention_ms", want: "604800000\n"},
		step{line: "cluster config set default_topic_partitions=4 kafka_batch_max_bytes=20000000", want: updated},
		step{line: "cluster config set -- log_retention_ms -1", want: updated},
		step{line: "topic create a", want: "~OK\n"},
		step{line: "topic describe a", want: "~PARTITIONS  4~max.message.bytes ~ 20000000 ~\nretention.ms ~ -1 ~"},
		step{line: "cluster config set enable_metrics_reporter false", want: "rpk: warning: ~ no effect~" + updated},
		step{line: "cluster config set enable_schema_id_validation redpanda", want: updated},
		step{line: "cluster config set enable_sasl true", want: "~doesn't support the property \"enable_sasl\"~", code: 1},
		step{line: "cluster config set enable_idempotence false", want: "~doesn't support~", code: 1},
		step{line: "cluster config set group_topic_partitions 3", want: "~.bootstrap.yaml~", code: 1},
		step{line: "cluster config set default_topic_partitions=7 auto_create_topics_enabled=maybe", want: "~maybe~", code: 1},
		step{line: "cluster config set default_topic_partitions 0", want: "~at least 1\n", code: 1},
		step{line: "cluster config get default_topic_partitions", want: "4\n"})
	if n := partitionsOnFirstUse("b"); n != 4 {
		t.Errorf("a topic created on first use has %d partitions", n)
	}
	play(t, b.Addr(), step{line: "cluster config set auto_create_topics_enabled false", want: updated})
	b.Restart(t)
	if n := partitionsOnFirstUse("c"); n != 0 {
		t.Errorf("a topic was created on first use, with %d partitions", n)
	}
	t.Setenv("RPK_ADMIN_HOSTS", b.HTTPAddr())
	play(t, b.Addr(), step{line: "cluster config set auto_create_topics_enabled= default_topic_partitions=", want: updated})
	if n := partitionsOnFirstUse("c"); n != 2 {
		t.Errorf("after the properties were removed, a new topic has %d partitions", n)
	}
}

func TestCluster_properties_are_protected_and_health_is_not(t *testing.T) {
	const set = "cluster config set default_topic_partitions 3"
	b := kbrokertest.Start(t, kbrokertest.Flag("http", "127.0.0.1:0"), kbrokertest.Flag("control", "off"))
	t.Setenv("RPK_ADMIN_HOSTS", b.HTTPAddr())
	play(t, b.Addr(), step{line: set, want: "~--control=on~", code: 1},
		step{line: "cluster health -e", want: "CLUSTER HEALTH OVERVIEW\n~\nHealthy:  ~ true\n~All nodes: ~ [1]\n~"})
	status, body := testkit.HTTP(t, http.MethodGet, "http://"+b.HTTPAddr()+"/v1/status/ready", "")
	if status != http.StatusOK || body != `{"status":"ready"}` {
		t.Errorf("status %d: %s", status, body)
	}

	b = kbrokertest.Start(t, kbrokertest.Flag("http", "127.0.0.1:0"), kbrokertest.Flag("user", "admin:secret"))
	t.Setenv("RPK_ADMIN_HOSTS", b.HTTPAddr())
	play(t, b.Addr(), step{line: set, want: "rpk: ~user~", code: 1},
		step{line: set + " -X user=admin -X pass=secret", want: "Successfully~"},
		step{line: "cluster health", want: "~Healthy:  ~ true\n~"})
}

func TestBootstrap_properties_become_variables(t *testing.T) {
	dir := t.TempDir()
	testkit.WriteFile(t, filepath.Join(dir, "redpanda.yaml"),
		"redpanda:\n  node_id: 0\n  auto_create_topics_enabled: true\n  log_segment_size: 2000000\n")
	testkit.WriteFile(t, filepath.Join(dir, ".bootstrap.yaml"), "\ufeffauto_create_topics_enabled: false\r\n"+
		"default_topic_partitions: 2\r\ndefault_topic_partitions: 4\r\nsuperusers: []\r\niceberg_enabled: true\r\n"+
		"retention_bytes: much\r\n")
	play(t, "", step{line: "bootstrap-variables " + dir + " redpanda.log_retention_ms=5 pandaproxy.x=1",
		want: "KAFKA_AUTO_CREATE_TOPICS_ENABLE=false\nKAFKA_NUM_PARTITIONS=4\nKAFKA_LOG_RETENTION_MS=5\n" +
			"KAFKA_LOG_SEGMENT_BYTES=2000000\nrpk: warning: ignoring retention_bytes: ~\n" +
			"rpk: warning: ~ no effect: iceberg_enabled\n"})
	testkit.WriteFile(t, filepath.Join(dir, ".bootstrap.yaml"), "a: [")
	play(t, "", step{line: "bootstrap-variables " + dir, want: "~.bootstrap.yaml can't be used~", code: 1})
}

func TestBootstrap_fails_if_the_broker_would_skip_a_check_of_clients(t *testing.T) {
	const (
		user, authorizer = "RP_BOOTSTRAP_USER", "KAFKA_AUTHORIZER_CLASS_NAME"
		withSASL         = "IMAGE_REDPANDA_SASL=1\n"
		withACLs         = withSASL + authorizer + "=~.StandardAuthorizer\nKAFKA_SUPER_USERS="
		basic            = "schema_registry: {schema_registry_api: [{authentication_method: http_basic}]}"
	)
	for name, c := range map[string]struct{ node, bootstrap, options, variable, want, fails string }{
		"SASL":             {options: "redpanda.enable_sasl=true", fails: user},
		"SASL in quotes":   {bootstrap: `enable_sasl: "true"`, fails: user},
		"SASL of the node": {node: "redpanda: {enable_sasl: True}", fails: user},
		"SASL of a listener": {fails: user,
			node: "redpanda: {kafka_api: [{authentication_method: none}, {authentication_method: sasl}]}"},
		"SASL of a listener, by an option": {options: "redpanda.kafka_api[0].authentication_method=sasl", fails: user},
		"SASL with a user":                 {bootstrap: "enable_sasl: true", variable: user, want: withACLs + "User:set\n"},
		"SASL that an option disables":     {bootstrap: "enable_sasl: true", options: "enable_sasl=false"},

		"SASL without ACLs": {bootstrap: "enable_sasl: true\nkafka_enable_authorization: false", variable: user,
			want: withSASL},
		"SASL of a listener without ACLs": {node: "redpanda: {kafka_api: [{authentication_method: sasl}]}",
			variable: user, want: withSASL},
		"ACLs with SASL": {node: "redpanda: {kafka_api: [{authentication_method: sasl}]}", variable: user,
			bootstrap: "superusers:\n  - a\n  - b\nkafka_enable_authorization: true", want: withACLs + "User:a;User:b\n"},
		"superusers of the node": {node: "redpanda: {enable_sasl: true, superusers: [a]}", variable: user,
			want: withACLs + "User:a\n"},

		"ACLs without SASL":       {bootstrap: "kafka_enable_authorization: true", variable: user, fails: authorizer},
		"ACLs with an authorizer": {bootstrap: "kafka_enable_authorization: true", variable: authorizer},
		"client certificates": {node: "redpanda: {kafka_api_tls: [{enabled: true, require_client_auth: true}]}",
			fails: "KAFKA_SSL_CLIENT_AUTH"},
		"disabled TLS": {node: "redpanda: {kafka_api_tls: [{enabled: false, require_client_auth: true}]}"},

		"passwords for the Admin API": {bootstrap: "admin_api_require_auth: true", fails: "admin_api_require_auth"},
		"passwords for the registry":  {node: basic, fails: "schema_registry_api.authentication_method"},
		"passwords for HTTP, with SASL": {node: basic, bootstrap: "enable_sasl: true\nadmin_api_require_auth: true",
			variable: user, want: withACLs + "User:set\n"},
		"passwords for the proxy": {node: "pandaproxy: {pandaproxy_api: [{authentication_method: http_basic}]}"},
		"nothing": {node: "redpanda: {kafka_api: [{authentication_method: none}]}",
			bootstrap: "kafka_enable_authorization: false"},
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			testkit.WriteFile(t, filepath.Join(dir, "redpanda.yaml"), c.node)
			testkit.WriteFile(t, filepath.Join(dir, ".bootstrap.yaml"), c.bootstrap)
			if c.variable != "" {
				t.Setenv(c.variable, "set")
			}
			want := step{line: "bootstrap-variables " + dir + " " + c.options, want: c.want}
			if c.fails != "" {
				want.want, want.code = "~"+c.fails+"~", 1
			}
			play(t, "", want)
		})
	}
}
