package clusterlink

import (
	"strings"
	"testing"
)

func TestProbes_cover_the_patterns_that_are_not_topic_names(t *testing.T) {
	for patterns, want := range map[string]string{
		"":                        "PROBE",
		`orders shop\.carts a.b`:  "",
		"orders|carts":            "",
		"orders.*":                "ordersPROBE",
		`shop\..+ logs-[0-9]+ id`: "logs-PROBE shop.PROBE",
		"orders?|.*":              "PROBE orderPROBE",
	} {
		got := strings.Join(selection{patterns: strings.Fields(patterns)}.probes(), " ")
		if got != strings.ReplaceAll(want, "PROBE", probeTopic) {
			t.Errorf("%q: got %q, want %q", patterns, got, want)
		}
	}
}
