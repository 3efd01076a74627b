package broker

import (
	"context"
	"errors"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/kbroker/kbroker/cluster/quorum"
	"github.com/kbroker/kbroker/internal/config"
)

func TestSeedTopics_retries_when_the_controller_changes(t *testing.T) {
	for _, last := range []error{nil, kerr.TopicAlreadyExists, kerr.InvalidReplicationFactor, quorum.ErrControllerMoved} {
		calls := 0
		err := seedTopics(t.Context(), func(context.Context, config.SeedTopic) error {
			if calls++; calls == 1 {
				return quorum.ErrControllerMoved
			}
			return last
		}, []config.SeedTopic{{Name: "orders"}})
		want := last
		if errors.Is(last, kerr.TopicAlreadyExists) {
			want = nil
		}
		if !errors.Is(err, want) || calls < 2 || calls > seedAttempts {
			t.Errorf("after %d attempts: %v, want %v", calls, err, want)
		}
	}
}
