package broker

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/handlers"
	"github.com/kbroker/kbroker/internal/config"
)

// seedBrokersTimeout is how long a starting broker waits for other brokers that are starting at the same time.
const seedBrokersTimeout = 10 * time.Second

// awaitSeedBrokers waits until there are enough brokers for the replicas of the cluster's first topics. In a new
// cluster, it waits for all bootstrap brokers, because clients may create topics as soon as one of them is ready. In an
// existing cluster, it waits until the number of brokers reaches the replication factor of the --topic topics.
func (b *state) awaitSeedBrokers(ctx context.Context) {
	if b.membership == nil {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, seedBrokersTimeout)
	defer cancel()
	// If the wait times out, the topics are created with fewer replicas.
	_ = b.node.AwaitImage(ctx, b.enoughSeedBrokers)
}

func (b *state) enoughSeedBrokers(img *metadata.Image) bool {
	active := 0
	for _, info := range img.Brokers() {
		if !info.Fenced {
			active++
		}
	}
	formed := b.membership.formed
	// In a new cluster, wait for all initial voters. After a restart, formed.Voters is empty, so there is no such wait.
	if len(formed.InitialVoters) > 0 && active < len(formed.Voters) {
		return false
	}
	missing := slices.ContainsFunc(b.cfg.Topics, func(t config.SeedTopic) bool { return img.Topic(t.Name) == nil })
	return !missing || active >= min(metadata.DefaultReplicas(img, b.cfg.Static),
		max(b.membership.cfg.BootstrapExpect, len(formed.Voters)))
}

// seedTopics creates the topics of --topic that don't exist yet.
func seedTopics(ctx context.Context, h *handlers.Handlers, topics []config.SeedTopic) error {
	for _, t := range topics {
		// Brokers that start together may create the same topic. The later ones find that it already exists.
		if err := h.SeedTopic(ctx, t); err != nil && !errors.Is(err, kerr.TopicAlreadyExists) {
			return fmt.Errorf("topic: can't create %q: %w", t.Name, err)
		}
	}
	return nil
}
