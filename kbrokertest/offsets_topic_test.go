package kbrokertest_test

import (
	"testing"

	"github.com/kbroker/kbroker/kbrokertest"
)

func TestKafkaVersion_selects_the_version_of_stored_offsets(t *testing.T) {
	for release, want := range map[string]byte{"3.9": 3, "4.0": 3, "4.1": 4} {
		b := kbrokertest.Start(t, kbrokertest.KafkaVersion(release))
		b.ProduceText(t, "orders", "a")
		b.SetOffsets(t, "billing", kbrokertest.NewOffset{Topic: "orders", Offset: "end"})
		if got := b.Records(t, "__consumer_offsets", 1)[0].Value[1]; got != want {
			t.Errorf("Kafka %s: version %d, want %d", release, got, want)
		}
		b.Stop()
		b.Restart(t)
		b.Wait(t, kbrokertest.Group("billing").CaughtUp())
	}
}
