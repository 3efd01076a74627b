package config

import (
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

func TestGroups_have_an_assignment_interval_from_4_3_on(t *testing.T) {
	for release, want := range map[KafkaVersion]int{Kafka42: 0, Kafka43: 1000} {
		layers := Layers{Static: testkit.Must(NewStaticOf(release))}
		for _, groupType := range []string{"consumer", "share", "streams"} {
			if got := layers.Int(Group, groupType+".assignment.interval.ms"); got != want {
				t.Errorf("%s groups in %s: %d ms, want %d", groupType, release, got, want)
			}
		}
	}
}
