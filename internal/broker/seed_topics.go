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

// seedBrokersTimeout is how long an almost ready broker waits for others that start at the same time.
const seedBrokersTimeout = 10 * time.Second

// awaitSeedBrokers waits, before a cluster's first topics are created, until there are enough brokers for their
// replicas. In a new cluster it waits for all brokers that form it, since clients may create topics as soon as one of
// them is ready. In an existing cluster it waits for as many brokers as seeded topics should have replicas.
func (b *state) awaitSeedBrokers(ctx context.Context) {
	if b.membership == nil {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, seedBrokersTimeout)
	defer cancel()
	_ = b.node.AwaitImage(ctx, b.enoughSeedBrokers) // on timeout, the topics get fewer replicas
}

func (b *state) enoughSeedBrokers(img *metadata.Image) bool {
	active := 0
	for _, info := range img.Brokers() {
		if !info.Fenced {
			active++
		}
	}
	formed := b.membership.formed
	if len(formed.Founders) > 0 && active < len(formed.Voters) { // Voters is empty if there is already a metadata log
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
