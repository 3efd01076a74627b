package broker

import (
	"context"
	"strings"
	"time"

	"github.com/kbroker/kbroker/cluster/interbroker"
	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/internal/config"
	"github.com/kbroker/kbroker/internal/coord"
	"github.com/kbroker/kbroker/internal/share"
	"github.com/kbroker/kbroker/internal/share/deadletter"
)

// sharePartitions delivers records to share groups, from the partitions that this broker leads.
type sharePartitions struct {
	service *share.Service
	// stop stops the dead-letter writer.
	stop context.CancelFunc
}

// deadLetterConnections is the number of connections to another broker for dead letters. Up to that many groups can
// wait for slow commits without blocking each other.
const deadLetterConnections = 16

func (s *state) newSharePartitions() {
	ctx, stop := context.WithCancel(context.Background())
	peers := s.newPeerClient(interbroker.Config{Timeout: remoteCommitTimeout + interbroker.DefaultTimeout,
		Connections: deadLetterConnections})
	letters := deadletter.New(ctx, deadLetterTopics{s, peers}, s.broker.log, s.broker.options.Clock.Now)
	s.sharePartitions = sharePartitions{stop: stop,
		service: share.NewHosted(coord.HostOf(s.broker.options.Clock), &s.shareStates,
			letters, s.shareSettings, s.broker.cfg.Static.Int("group.share.max.share.sessions"))}
}

// deadLettersSince is the first level of the share.version feature that has dead-letter topics.
const deadLettersSince = 2

// shareSettings reads a share group's settings.
func (s *state) shareSettings(group string) *share.Settings {
	img := s.node.Image()
	l := img.GroupLayers(s.broker.cfg.Static, s.broker.cfg.NodeID, group)
	settings := &share.Settings{Rules: share.Rules{
		LockDuration:  time.Duration(l.Long(config.Group, "share.record.lock.duration.ms")) * time.Millisecond,
		DeliveryLimit: int16(l.Int(config.Group, "share.delivery.count.limit")),
		MaxInFlight:   l.Long(config.Group, "share.partition.max.record.locks"),
		Renewals:      l.Bool(config.Group, "share.renew.acknowledge.enable"),
		DeadLetters:   deadLetterTopic(l) != "" && img.Features()["share.version"] >= deadLettersSince,
		Unthrottled:   l.Static.KafkaVersion() < config.Kafka42,
	}}
	if strings.EqualFold(l.Effective(config.Group, "share.isolation.level"), "read_committed") {
		settings.Isolation = replica.ReadCommitted
	}
	switch reset := l.Effective(config.Group, "share.auto.offset.reset"); {
	case strings.EqualFold(reset, "earliest"):
		settings.Reset.Earliest = true
	default:
		if _, duration, ok := strings.Cut(reset, ":"); ok {
			settings.Reset.Since, _ = config.ISODuration(duration)
		}
	}
	return settings
}

// startSharePartitions notifies the share partitions of changes to broker and group configs.
func (s *state) startSharePartitions() {
	service := s.sharePartitions.service
	s.node.Settings().OnChange(func(config.Layers) { service.SettingsChanged("") })
	s.node.Subscribe(func(d metadata.Delta, _ *metadata.Image) {
		for _, r := range d.Configs {
			if r.Type == metadata.ResourceGroup {
				service.SettingsChanged(r.Name)
			}
		}
	})
}

func (s *sharePartitions) close() {
	if s.service != nil {
		s.service.Close()
		s.stop()
	}
}
