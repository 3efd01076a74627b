package broker

import (
	"context"
	"fmt"
	"net/http"
	"time"

	"github.com/kbroker/kbroker/cluster/interbroker"
	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/base/wake"
	"github.com/kbroker/kbroker/internal/control/rest"
	"github.com/kbroker/kbroker/internal/control/setup"
	"github.com/kbroker/kbroker/storage"
)

// setupBackoff is the backoff before a starting broker tries again to apply its setup file.
const setupBackoff = time.Second

// readSetup reads the setup file, if there is one.
func (b *Broker) readSetup() (err error) {
	if b.cfg.Setup == "" || b.cfg.Static.ControllerOnly() {
		return nil
	}
	if b.setup, err = setup.Read(b.cfg.Setup); err != nil {
		return fmt.Errorf("setup: %w", err)
	}
	b.settingUp.Store(true)
	return nil
}

// applySetupAtStart applies the setup file, and waits for the other brokers that this needs. before is the metadata
// from before this broker was unfenced.
func (s *state) applySetupAtStart(ctx context.Context, before *metadata.Image) error {
	b := s.broker
	defer b.settingUp.Store(false)
	if b.setup == nil || s.carryover != nil { // after a reset, that reset has decided what the cluster contains
		return nil
	}
	target := s.setupTarget(before)
	for {
		err := b.setup.Apply(ctx, target)
		if err == nil || ctx.Err() != nil {
			return ctx.Err()
		}
		otherBrokersMayHelp := s.membership != nil && setup.IsTransient(err)
		if !otherBrokersMayHelp || b.failed.Err() != nil {
			return fmt.Errorf("setup: %w", err)
		}
		b.log.Warn("waiting for other brokers to apply the setup file; start them, or restart without --setup", "error", err)
		wake.Sleep(ctx, setupBackoff)
	}
}

// ApplySetup applies the setup file again, as it was at startup. A reset calls it before clients are served.
func (b *Broker) ApplySetup(ctx context.Context) error {
	if b.setup == nil {
		return nil
	}
	s := b.current.Load()
	target := s.setupTarget(s.node.Image())
	target.AfterReset = true
	return b.setup.Apply(ctx, target)
}

// CheckSetup implements reset.Broker.
func (r resettable) CheckSetup(ctx context.Context) error {
	s := r.b.live()
	if s == nil || r.b.setup == nil {
		return nil
	}
	if err := r.b.setup.CheckReset(ctx, s.setupTarget(s.node.Image())); err != nil {
		return &rest.Problem{Status: http.StatusConflict, Text: fmt.Sprintf("no data was erased, because the setup "+
			"file can't be applied: %v. Correct the file, and restart the broker", err)}
	}
	return nil
}

func (s *state) setupTarget(before *metadata.Image) setup.Target {
	b, peers := s.broker, s.newPeerClient(interbroker.Config{Timeout: remoteCommitTimeout})
	return setup.Target{Config: b.cfg, Node: s.node, Registry: b.registry.service, Before: before, Log: b.log,
		HasAuthorizer: s.handlers.Authorizer != nil, NoteExpired: b.control.NoteExpired,
		Append: func(ctx context.Context, to storage.TopicPartition, batch []byte) error {
			return s.appendOnLeader(ctx, peers, to.Topic, to.Partition, batch)
		},
		EndOffsets: func(partitions []storage.TopicPartition) map[storage.TopicPartition]int64 {
			result := make(chan map[storage.TopicPartition]int64, 1)
			s.endOffsets(partitions, func(ends map[storage.TopicPartition]int64) { result <- ends })
			return <-result
		}}
}
