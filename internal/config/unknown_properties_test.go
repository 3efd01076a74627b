package config

import (
	"strings"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

func TestSet_ignores_a_former_Kafka_property_with_a_warning(t *testing.T) {
	for _, name := range formerProperties {
		c, err := load(t, given{args: []string{"--set", name + "=9999"}})
		testkit.Check(t, err)
		if len(c.Warnings) != 1 || !strings.HasPrefix(c.Warnings[0].Text, "ignoring "+name+",") {
			t.Errorf("%s: got the warnings %v, want one that it is ignored", name, c.Warnings)
		}
		if got := c.Listeners[0].Addresses[0]; got != "localhost:9092" {
			t.Errorf("%s: the broker listens on %s, want localhost:9092", name, got)
		}
	}
	if _, err := load(t, given{args: []string{"--set", "prot=9999"}}); err == nil {
		t.Error("a misspelled property was accepted")
	}
}
