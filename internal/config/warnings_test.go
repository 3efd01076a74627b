package config

import (
	"fmt"
	"strings"
	"testing"
)

func serverProperties(lines ...string) given {
	return given{file: map[string]string{"server.properties": "node.id=1\n" + strings.Join(lines, "\n")}}
}

func variables(pairs ...string) given {
	g := given{env: map[string]string{}}
	for _, pair := range pairs {
		name, value, _ := strings.Cut(pair, "=")
		g.env[name] = value
	}
	return g
}

func arguments(args ...string) given { return given{args: args} }

func TestWarnings_name_the_setting_and_what_was_meant(t *testing.T) {
	const secured = "listeners=SASL_SSL://:1,PLAINTEXT://:2"
	for want, g := range map[string]given{
		"did you mean KAFKA_AUTO_CREATE_TOPICS_ENABLE?":        variables("KAFKA_AUTO_CREATE_TOPICS_ENABLED=xyzzy"),
		"did you mean KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR?": variables("KAFKA_OFFSET_TOPIC_REPLICATION_FACTOR=1"),
		"did you mean KAFKA_SASL_ENABLED_MECHANISMS?":          variables("KAFKA_SSL_ENABLED_MECHANISMS=PLAIN"),
		"did you mean KAFKA_CFG_MESSAGE_MAX_BYTES?":            variables("KAFKA_CFG_MAX_REQUEST_SIZE=1"),
		"did you mean KAFKA_ADVERTISED_LISTENERS?":             variables("KAFKA_ADVERTISED_HOST_NAME=localhost"),
		"did you mean the variable KBROKER_DATA_DIR?":          variables("KAFKA_DATA_DIR=/data"),
		"did you mean KAFKA_LISTENER_NAME_SASL__SSL_SSL_KEY_PASSWORD?": variables("KAFKA_LISTENERS=SASL_SSL://:1",
			"KAFKA_LISTENER_NAME_SASL_SSL_SSL_KEY_PASSWORD=xyzzy"),
		`line 2: ignoring unknown broker property "cruise.control.metrics.topic"`: serverProperties(
			"cruise.control.metrics.topic=xyzzy"),
		"did you mean log.retention.ms?":      serverProperties("retention.ms=1"),
		"did you mean num.partitions?":        serverProperties("KAFKA_NUM_PARTITIONS=1"),
		"did you mean log.retention.hours?":   arguments("--override", "log.retention.huors=1"),
		"with kafka-configs":                  serverProperties("leader.replication.throttled.rate=1"),
		"line 2: ignoring a line":             serverProperties(strings.Repeat("xyzzy", 12)),
		"line 2: the file isn't UTF-8":        serverProperties("broker.rack=Z\xfcrich"),
		"is treated as " + standardAuthorizer: serverProperties("authorizer.class.name=" + oldAuthorizers[0]),
		"ZooKeeper is not contacted":          serverProperties("zookeeper.connect=zookeeper:port"),
		"there is no listener OUTSIDE":        serverProperties("listener.name.outside.ssl.client.auth=required"),
		"principal.builder.class has no":      serverProperties("principal.builder.class=org.example.Builder"),
		"is used literally":                   serverProperties("ssl.key.password=${xyzzy:a}"),
		"listener.name.sasl_ssl.ssl.client":   serverProperties(secured, "ssl.client.auth=required"),
		"remain unencrypted: PLAINTEXT":       arguments("--tls", "--set", secured),
		"without a password: PLAINTEXT":       arguments("--user=a:xyzzy", "--set", secured),
		"KBROKER_LISTEN: ignored": variables("KBROKER_LISTEN=0.0.0.0:9092",
			"KAFKA_LISTENERS=PLAINTEXT://localhost:9092"),
		"KBROKER_ADVERTISE: ignored":  variables("KBROKER_ADVERTISE=a:1", "KAFKA_ADVERTISED_LISTENERS=PLAINTEXT://b:1"),
		"a duplicate entry":           serverProperties("log.cleanup.policy=delete, delete"),
		"was not expanded":            variables("KAFKA_ADVERTISED_LISTENERS=PLAINTEXT://_{HOSTNAME_COMMAND}:9092"),
		"log.dirs is ignored":         variables("KAFKA_LOG_DIRS=/a", "KBROKER_DATA_DIR=/b"),
		"metadata.log.dir is ignored": variables("KAFKA_METADATA_LOG_DIR=/a", "KBROKER_DATA_DIR=memory:"),
		"tiered storage":              variables("KAFKA_REMOTE_LOG_STORAGE_SYSTEM_ENABLE=true"),
	} {
		t.Run(want, func(t *testing.T) {
			got := mustLoad(t, g).Warnings
			if len(got) != 1 || !strings.Contains(got[0].String(), want) || strings.Contains(got[0].String(), "xyzzy") {
				t.Errorf("the warnings: got %v, want one with %q and without the secret", got, want)
			}
		})
	}
}

func TestWarnings_none_for_a_valid_configuration(t *testing.T) {
	c := mustLoad(t, variables("KBROKER_LISTEN="+imageListen, "KAFKA_HEAP_OPTS=-Xmx1g", "KAFKA_ENABLE_KRAFT=yes",
		"KAFKA_CFG_LISTENERS=SASL_SSL://:1,CONTROLLER://:2", "KAFKA_CFG_CONTROLLER_LISTENER_NAMES=CONTROLLER",
		"KAFKA_CFG_LISTENER_NAME_SASL_SSL_SSL_CLIENT_AUTH=required", "KAFKA_CFG_SSL_CLIENT_AUTH=required",
		"KAFKA_CFG_LISTENER_NAME_CONTROLLER_SSL_CLIENT_AUTH=none", "KAFKA_CLIENT_PASSWORDS=a", "KAFKA_TLS_CLIENT_AUTH=none"))
	if len(c.Warnings) > 0 {
		t.Errorf("warnings: got %q, want none", c.Warnings)
	}
}

func TestWarnings_a_misspelled_variable_is_not_applied(t *testing.T) {
	if c := mustLoad(t, variables("KAFKA_NUM_PARTITION=5")); c.Static.Int("num.partitions") != 1 {
		t.Errorf("num.partitions with a misspelled variable: got %d, want the default 1", c.Static.Int("num.partitions"))
	}
}

func TestWarnings_are_bounded(t *testing.T) {
	lines := make([]string, 50*maxWarnings)
	for i := range lines {
		lines[i] = fmt.Sprintf("plugin.setting.%d=1", i)
	}
	if got := mustLoad(t, serverProperties(lines...)).Warnings; len(got) != maxWarnings+1 ||
		!strings.Contains(got[maxWarnings].Text, "omitted") {
		t.Errorf("got %d warnings, want %d and a note that the rest is omitted", len(got), maxWarnings)
	}
}

func TestLoad_rejects_settings_that_would_be_less_secure_than_requested(t *testing.T) {
	packaged := serverProperties("listeners=PLAINTEXT://localhost:9092")
	packaged.env = map[string]string{"KBROKER_TLS": "true"}
	controllers := func(voters, protocol string) given {
		return variables("CLUSTER_ID=x", "KAFKA_NODE_ID=1", "KAFKA_CONTROLLER_QUORUM_VOTERS="+voters,
			"KAFKA_CONTROLLER_LISTENER_NAMES=C", "KAFKA_LISTENER_SECURITY_PROTOCOL_MAP=PLAINTEXT:PLAINTEXT,C:"+protocol)
	}
	for want, g := range map[string]given{
		"KBROKER_TLS: nothing would be encrypted": packaged,
		"--tls-cert: nothing would be encrypted":  arguments("--tls-cert=a", "--tls-key=b", "--listen=PLAINTEXT://:1"),
		"tls is a kbroker flag":                   serverProperties("tls=true"),
		`unknown broker property "bootstrap.servers"`: {
			file: map[string]string{"client.properties": "bootstrap.servers=a:1"}},
		"listener C uses SSL":            controllers("1@a:9093,2@b:9093", "SSL"),
		"listener C uses SASL_PLAINTEXT": controllers("1@localhost:9093,2@localhost:9094", "SASL_PLAINTEXT"),
		"certificates are configured":    arguments("--gossip=localhost:1", "--internal-names=a"),
		"1 passwords for 2 users": variables("KAFKA_LISTENERS=SASL_PLAINTEXT://:1", "KAFKA_CLIENT_USERS=a,b",
			"KAFKA_CLIENT_PASSWORDS=xyzzy"),
		"0 passwords for 1 users": variables("KAFKA_LISTENERS=SASL_PLAINTEXT://:1", "KAFKA_CLIENT_USERS=a"),
	} {
		t.Run(want, func(t *testing.T) {
			if _, err := load(t, g); err == nil || !strings.Contains(err.Error(), want) ||
				strings.Contains(err.Error(), "xyzzy") {
				t.Errorf("loading: got error %v, want one with %q and without the secret", err, want)
			}
		})
	}
	for variable, key := range map[string]string{"KBROKER_CLUSTER_KEY=" + clusterKey: clusterKey,
		"KBROKER_INSECURE_CLUSTER=true": derivedKeyPrefix + "x"} { // the key that older versions have
		g := controllers("1@a:9093,2@b:9093", "SSL")
		name, value, _ := strings.Cut(variable, "=")
		g.env[name] = value
		if c := mustLoad(t, g); string(c.Cluster.Key) != key {
			t.Errorf("the cluster key with %s: got %q, want %q", name, string(c.Cluster.Key), key)
		}
	}
	mustLoad(t, arguments("--tls-cert=a", "--tls-key=b", "--http-tls", "--listen=PLAINTEXT://:1"))
}

func TestLoad_reads_values_as_Kafka_and_its_images_do(t *testing.T) {
	const jaas, variable = "listener.name.a.plain.sasl.jaas.config", "KAFKA_LISTENER_NAME_A_PLAIN_SASL_JAAS_CONFIG="
	for name, c := range map[string]struct {
		given          given
		property, want string
	}{
		"joined lines": {variables(variable + "M required \\\n  a=\"b\" \\\r\nc=\"d\";\n"), jaas,
			`M required a="b" c="d";`},
		"folded lines":   {variables(variable + `M required \ a="b";`), jaas, `M required  a="b";`},
		"escaped quotes": {variables(variable + `M required a=\"b\";`), jaas, `M required a="b";`},
		"JAAS's escapes": {variables(variable + `M required a="b\"c";`), jaas, `M required a="b\"c";`},
		"a list on lines": {variables("KAFKA_SASL_ENABLED_MECHANISMS=PLAIN,\\\n  OAUTHBEARER"), "sasl.enabled.mechanisms",
			"PLAIN,OAUTHBEARER"},
		"a backslash in a password": {variables(`KAFKA_SSL_KEY_PASSWORD=a\tb`), "ssl.key.password", `a\tb`},
		"doubled backslashes in rules": {variables(`KAFKA_SSL_PRINCIPAL_MAPPING_RULES=RULE:CN=(\\w+)/$1/`),
			"ssl.principal.mapping.rules", `RULE:CN=(\w+)/$1/`},
		"Latin-1":             {serverProperties("broker.rack=Z\xfcrich"), "broker.rack", "Zürich"},
		"Latin-1 in comments": {serverProperties("# \xfc", "broker.rack=Zürich"), "broker.rack", "Zürich"},
		"a colon":             {arguments("--set", "num.partitions:3"), "num.partitions", "3"},
		"a colon in a value":  {arguments("--set", "listeners=PLAINTEXT://:3"), "listeners", "PLAINTEXT://:3"},
		"AUTO":                {arguments("--advertise", "AUTO"), "advertised.listeners", ""},
		"no advertised host":  {variables("KAFKA_ADVERTISED_LISTENERS=PLAINTEXT://:1"), "advertised.listeners", ""},
		"spaces behind a listener's name": {serverProperties("inter.broker.listener.name=PLAINTEXT  "), "listeners",
			"PLAINTEXT://localhost:9092"},
	} {
		t.Run(name, func(t *testing.T) {
			if got, _ := mustLoad(t, c.given).Static.Get(c.property); got != c.want {
				t.Errorf("%s is %q, want %q", c.property, got, c.want)
			}
		})
	}
}

func TestImageUsers_exist_only_with_a_SASL_listener(t *testing.T) {
	g := variables("KAFKA_CLIENT_USERS=alice;bob", "KAFKA_CLIENT_PASSWORDS=a, b", "KAFKA_INTER_BROKER_PASSWORD=c,d",
		"KAFKA_BROKER_USER=bob", "KAFKA_BROKER_PASSWORD=other")
	if c := mustLoad(t, g); len(c.ImageUsers()) > 0 || c.Listeners[0].Protocol != Plaintext {
		t.Errorf("without a SASL listener: got the users %v and protocol %s, want none and PLAINTEXT",
			c.ImageUsers(), c.Listeners[0].Protocol)
	}
	g.env["KAFKA_CFG_LISTENERS"] = "SASL_PLAINTEXT://:1"
	if u := mustLoad(t, g).ImageUsers(); len(u) != 3 || u["alice"] != "a" || u["bob"] != "b" || u["user"] != "c,d" {
		t.Errorf("the users: got %v, want alice, bob and user, with the first password given for each", u)
	}
}

func TestLoad_accepts_unusable_values_that_another_setting_overrides(t *testing.T) {
	mustLoad(t, serverProperties("log.retention.hours=0", "log.retention.ms=1000"))
	mustLoad(t, serverProperties("controller.quorum.voters=", "controller.quorum.bootstrap.servers=localhost:9093"))
	if _, err := load(t, serverProperties("log.retention.hours=1", "log.retention.minutes=0")); err == nil {
		t.Error("an effective retention of 0 minutes: got no error, want one")
	}
}

func TestWarnings_another_host_is_advertised_for_the_default_listener(t *testing.T) {
	const remote = "advertised.listeners=PLAINTEXT://other-host:9092"
	for name, c := range map[string]struct {
		given
		warns bool
	}{
		"only that property":   {serverProperties(remote), true},
		"with listeners":       {serverProperties(remote, "listeners=PLAINTEXT://localhost:9092"), false},
		"localhost":            {serverProperties("advertised.listeners=PLAINTEXT://localhost:9092"), false},
		"a container variable": {variables("KAFKA_ADVERTISED_LISTENERS=PLAINTEXT://other-host:9092"), false},
	} {
		t.Run(name, func(t *testing.T) {
			got := mustLoad(t, c.given).Warnings
			names := len(got) == 1 && strings.Contains(got[0].Text, "set listeners=PLAINTEXT://:9092")
			if names != c.warns || !c.warns && len(got) > 0 {
				t.Errorf("got the warnings %v; want one that names listeners: %t", got, c.warns)
			}
		})
	}
}
