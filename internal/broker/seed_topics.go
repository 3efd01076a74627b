package broker

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/quorum"
	"github.com/kbroker/kbroker/internal/config"
)

// seedBrokersTimeout is how long a starting broker waits for other brokers that are starting at the same time.
const seedBrokersTimeout = 10 * time.Second

// awaitSeedBrokers waits until there are enough brokers for the replicas of the cluster's first topics. In a new
// cluster, it waits for all bootstrap brokers, because clients may create topics as soon as one of them is ready. In an
// existing cluster, it waits until the number of brokers reaches the replication factor of the --topic topics.
func (s *state) awaitSeedBrokers(ctx context.Context) {
	if s.membership == nil {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, seedBrokersTimeout)
	defer cancel()
	// If the wait times out, the topics are created with fewer replicas.
	_ = s.node.AwaitImage(ctx, s.enoughSeedBrokers)
}

// enoughSeedBrokers reports whether awaitSeedBrokers may return.
func (s *state) enoughSeedBrokers(img *metadata.Image) bool {
	unfenced := 0
	for _, info := range img.Brokers() {
		if !info.Fenced {
			unfenced++
		}
	}

	// In a new cluster, wait for all initial voters. After a restart, formed.Voters is empty, so there is no such wait.
	formed := s.membership.formed
	if len(formed.InitialVoters) > 0 && unfenced < len(formed.Voters) {
		return false
	}

	isMissing := func(t config.SeedTopic) bool { return img.Topic(t.Name) == nil }
	if !slices.ContainsFunc(s.broker.cfg.Topics, isMissing) {
		return true
	}
	expectedBrokers := max(s.membership.cfg.BootstrapExpect, len(formed.Voters))
	return unfenced >= min(metadata.DefaultReplicas(img, s.broker.cfg.Static), expectedBrokers)
}

// seedAttempts is how often the creation of a topic is attempted while the active controller keeps changing.
const seedAttempts = 5

// seedTopics creates the topics of --topic that don't exist yet.
func seedTopics(
	ctx context.Context, create func(context.Context, config.SeedTopic) error, topics []config.SeedTopic,
) error {
	for _, t := range topics {
		err := create(ctx, t)
		for attempt := 1; attempt < seedAttempts && errors.Is(err, quorum.ErrControllerMoved); attempt++ {
			err = create(ctx, t)
		}
		// Another broker or an earlier attempt may have created the topic.
		if err != nil && !errors.Is(err, kerr.TopicAlreadyExists) {
			return fmt.Errorf("topic: can't create %q: %w", t.Name, err)
		}
	}
	return nil
}
