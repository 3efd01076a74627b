package config

import (
	"strings"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/expect"
)

func TestSharedVariables_a_value_for_clients_is_skipped_with_a_warning(t *testing.T) {
	for _, variable := range []string{"KAFKA_COMPRESSION_TYPE=none", `KAFKA_COMPRESSION_TYPE="NONE"`,
		"KAFKA_FETCH_MAX_BYTES=100", "KAFKA_COMPRESSION_GZIP_LEVEL=0"} {
		t.Run(variable, func(t *testing.T) {
			c := mustLoad(t, variables(variable))
			name, _, _ := strings.Cut(variable, "=")
			if len(c.Warnings) != 1 || c.Warnings[0].Place != "environment "+name {
				t.Errorf("the warnings: got %v, want one about %s", c.Warnings, name)
			}
			expect.Equal(t, "whether the property is set", c.Static.IsSet(propertyOfVariable(name)), false)
		})
	}
}

func TestSharedVariables_a_skipped_value_leaves_that_of_the_file(t *testing.T) {
	g := serverProperties("compression.type=gzip")
	g.env = map[string]string{"KAFKA_COMPRESSION_TYPE": "none"}
	got, _ := mustLoad(t, g).Static.Get("compression.type")
	expect.Equal(t, "compression.type", got, "gzip")
}

func TestSharedVariables_other_invalid_values_prevent_the_start(t *testing.T) {
	for name, g := range map[string]given{
		"no client accepts it":     variables("KAFKA_COMPRESSION_TYPE=brotli"),
		"it has Bitnami's prefix":  variables("KAFKA_CFG_COMPRESSION_TYPE=none"),
		"it is in a broker's file": serverProperties("compression.type=none"),
		"it concerns security":     variables("KAFKA_SSL_CLIENT_AUTH=true"),
	} {
		t.Run(name, func(t *testing.T) {
			if _, err := load(t, g); err == nil {
				t.Error("loading the configuration: got no error, want one")
			}
		})
	}
}

func TestSharedVariables_those_that_change_a_default_are_listed(t *testing.T) {
	c := mustLoad(t, variables("KAFKA_COMPRESSION_TYPE=snappy", "KAFKA_CONNECTIONS_MAX_IDLE_MS=600000",
		"KAFKA_CFG_FETCH_MAX_BYTES=2048", "KAFKA_NUM_PARTITIONS=3"))
	expect.Equal(t, "the shared variables", c.SharedVariables,
		[]SharedVariable{{"KAFKA_COMPRESSION_TYPE", "snappy", sharedProperties["compression.type"].effect}})
}
