package config

import (
	"slices"
	"strconv"
	"testing"

	"github.com/spf13/pflag"

	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

func parsedFlags(t *testing.T, args ...string) *pflag.FlagSet {
	t.Helper()
	flags := pflag.NewFlagSet("kbroker", pflag.ContinueOnError)
	AddFlags(flags)
	testkit.Check(t, flags.Parse(args))
	return flags
}

// constrainedPairs returns the pairs of settings that Kafka compares at startup.
func constrainedPairs() [][2]string {
	var pairs [][2]string
	for _, pair := range orderedPairs {
		pairs = append(pairs, [2]string{pair.least, pair.most})
	}
	for _, prefix := range modernGroupPrefixes {
		heartbeat := prefix + ".heartbeat.interval.ms"
		pairs = append(pairs,
			[2]string{prefix + ".min.heartbeat.interval.ms", heartbeat},
			[2]string{heartbeat, prefix + ".max.heartbeat.interval.ms"},
			[2]string{prefix + ".min.heartbeat.interval.ms", prefix + ".max.heartbeat.interval.ms"},
			[2]string{prefix + ".min.session.timeout.ms", prefix + ".session.timeout.ms"},
			[2]string{heartbeat, prefix + ".session.timeout.ms"})
	}
	return pairs
}

func TestTestDefaults_accept_every_pair_of_settings_that_the_usual_defaults_accept(t *testing.T) {
	values := []string{"", "50", "500", "5000", "50000"} // "" leaves the setting unset
	for _, pair := range constrainedPairs() {
		for _, first := range values {
			for _, second := range values {
				var settings []Setting
				for i, value := range []string{first, second} {
					if value != "" {
						settings = append(settings, Setting{Name: pair[i], Value: value})
					}
				}
				checkTestDefaultsYield(t, settings)
			}
		}
	}
}

func checkTestDefaultsYield(t *testing.T, settings []Setting) {
	t.Helper()
	usual, err := NewStatic(settings...)
	if err != nil || usual.crossValidate() != nil {
		return
	}
	forTests := testkit.Must(usual.withTestDefaults())
	if err := forTests.crossValidate(); err != nil {
		t.Errorf("a test broker rejects %v: %v", settings, err)
	}
	for _, setting := range settings {
		if got, _ := forTests.Get(setting.Name); got != setting.Value {
			t.Errorf("with %v, %s is %s, want %s", settings, setting.Name, got, setting.Value)
		}
	}
}

// If the table had a default of its own for one setting of a pair, it could conflict with a value that Kafka accepts.
func TestDefaults_of_constrained_settings_are_those_of_Kafka(t *testing.T) {
	static, sections := readDescribed(t, "kafka_4.4.0_fresh.json")
	for _, kafka := range sections["broker"] {
		isConstrained := slices.ContainsFunc(constrainedPairs(), func(pair [2]string) bool {
			return slices.Contains(pair[:], kafka.Name)
		})
		if got, _ := static.Get(kafka.Name); isConstrained && got != *kafka.Value {
			t.Errorf("the default of %s is %s, want %s", kafka.Name, got, *kafka.Value)
		}
	}
}

func TestLoadForTests_fits_the_heartbeat_interval_to_the_settings(t *testing.T) {
	for _, prefix := range modernGroupPrefixes {
		set := "--set=" + prefix
		file := testkit.TempFile(t, "server.properties", prefix+".heartbeat.interval.ms=700\n")
		for _, c := range []struct {
			args []string
			want int
		}{
			{nil, 100},
			{[]string{set + ".min.heartbeat.interval.ms=500"}, 500},
			{[]string{set + ".max.heartbeat.interval.ms=50"}, 50},
			{[]string{set + ".heartbeat.interval.ms=20"}, 20},
			{[]string{set + ".min.session.timeout.ms=90", set + ".session.timeout.ms=90"}, 30},
			{[]string{"--config=" + file}, 700},
		} {
			cfg, err := LoadForTests(newMerger(), parsedFlags(t, c.args...), nil)
			if err != nil {
				t.Errorf("loading the configuration with %v: %v", c.args, err)
				continue
			}
			if got, _ := cfg.Static.Get(prefix + ".heartbeat.interval.ms"); got != strconv.Itoa(c.want) {
				t.Errorf("%s with %v: the heartbeat interval is %s, want %d", prefix, c.args, got, c.want)
			}
		}
	}
}
