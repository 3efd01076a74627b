package main

import (
	"fmt"
	"testing"

	"github.com/spf13/pflag"

	"github.com/kbroker/kbroker/internal/config"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// configForTests calls testConfigs as for-tests does.
func configForTests(t *testing.T, args ...string) (*config.Config, error) {
	t.Helper()
	flags := pflag.NewFlagSet("", pflag.ContinueOnError)
	config.AddFlags(flags)
	testkit.Check(t, flags.Parse(args))
	configs, _, err := testConfigs(flags, testAddresses{kafka: freeAddress, http: freeAddress}, 1)
	if err != nil {
		return nil, err
	}
	return configs[0], nil
}

func TestForTests_ignores_the_variables_of_other_brokers_and_of_the_service(t *testing.T) {
	t.Setenv("KBROKER_DATA_DIR", t.TempDir())
	t.Setenv("KBROKER_PROFILE", "production")
	t.Setenv("KAFKA_NUM_PARTITONS", "3")
	cfg, err := configForTests(t)
	testkit.Check(t, err)
	if !cfg.InMemory() || cfg.Profile != config.ProfileDev || cfg.HTTP != "127.0.0.1:0" {
		t.Errorf("got data in %v, profile %s and HTTP at %s, want memory, dev and 127.0.0.1:0",
			cfg.DataDirs, cfg.Profile, cfg.HTTP)
	}
}

func TestForTests_rejects_a_broker_without_the_control_API(t *testing.T) {
	for _, args := range [][]string{{"--http=off"}, {"--control=off"}, {"--tls", "--http-tls"}} {
		_, err := configForTests(t, args...)
		expect.ErrorContains(t, fmt.Sprint("the configuration with ", args), err, "plain HTTP")
	}
}

func TestForTests_reports_dialable_addresses_and_the_first_user(t *testing.T) {
	cfg, err := configForTests(t, "--user=alice:s/cret")
	testkit.Check(t, err)
	want := testBrokerInfo{Bootstrap: "127.0.0.1:1", URL: "http://alice:s%2Fcret@[::1]:2"}
	expect.Equal(t, "the broker's addresses", newTestBrokerInfo(cfg, "[::]:1", "[::1]:2"), want)
}
