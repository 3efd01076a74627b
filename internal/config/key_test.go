package config

import (
	"slices"
	"strings"
	"testing"
)

// addOwnKey registers a kbroker-specific topic config for the duration of the test.
func addOwnKey(t *testing.T) *Key {
	own := []Key{{Name: "kbroker.colour", Type: TypeString, Own: true, Effect: true, Doc: "The topic's colour."}}
	before := tables[Topic]
	tables[Topic] = sorted(topicKeys, own)
	t.Cleanup(func() { tables[Topic] = before })
	return &own[0]
}

func TestShown_has_hidden_and_own_settings_only_where_they_are_set(t *testing.T) {
	kafkas := Keys(Topic)
	own := addOwnKey(t)
	hidden, _ := Lookup(Topic, "internal.segment.bytes")
	if !slices.Equal(Keys(Topic), kafkas) || !slices.Contains(OwnKeys(Topic), own) {
		t.Errorf("%s counts as one of Kafka's", own.Name)
	}
	for _, k := range []*Key{own, hidden} {
		if slices.Contains(Shown(Topic, map[string]string{"retention.ms": "1"}), k) {
			t.Errorf("%s is shown where it isn't set", k.Name)
		}
		if shown := Shown(Topic, map[string]string{k.Name: "1"}); !slices.Contains(shown, k) || len(shown) != len(kafkas)+1 {
			t.Errorf("with %s set, %d settings are shown, want it and Kafka's %d", k.Name, len(shown), len(kafkas))
		}
	}
}

func TestReference_lists_kbroker_settings_separately(t *testing.T) {
	own := addOwnKey(t)
	kafkas, ours, _ := strings.Cut(Reference(), "\n## Properties that Kafka doesn't have\n")
	ours, _, _ = strings.Cut(ours, "\n## ")
	const row = "| `kbroker.colour` | The topic's colour. | string | null |  | immediately |"
	if strings.Contains(kafkas, own.Name) || !strings.Contains(ours, row) {
		t.Errorf("want the row %q only in the section of kbroker's settings, which is:\n%s", row, ours)
	}
	if strings.Contains(ours, "### Client metrics") {
		t.Error("a scope without settings has a table")
	}
}

func TestReference_lists_settings_without_effect_apart(t *testing.T) {
	effective, ignored, _ := strings.Cut(Reference(), "\n## Kafka properties without effect\n")
	for _, k := range slices.Concat(Keys(Topic), Keys(Broker), Keys(Group), Keys(ClientMetrics)) {
		row := "\n" + k.referenceRow()
		if strings.Contains(effective, row) != k.Effect || strings.Contains(ignored, row) == k.Effect {
			t.Errorf("%s (Effect: %t) is in the wrong section", k.Name, k.Effect)
		}
	}
}
