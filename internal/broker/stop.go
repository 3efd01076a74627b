package broker

import (
	"context"
	"errors"
	"sync"
)

// Stop shuts the broker down gracefully, and returns when all of its components have stopped. It returns the error of
// the first component that failed.
func (b *Broker) Stop() error {
	b.stopOnce.Do(func() { b.stopErr = b.stop() })
	return b.stopErr
}

// stop performs the steps that the package documentation lists. It also undoes a partial startup, so any component may
// be missing.
func (b *Broker) stop() error {
	s := b.beginStop()

	servesClients := b.server != nil
	mayHandOverVote := s.node != nil && s.node.MayHandOverVote()
	if (servesClients || mayHandOverVote) && b.failed.Err() == nil {
		s.controlledShutdown()
	}

	// Finish the clients' requests while the node and the followers still run, so that they get real responses.
	ctx, cancel := context.WithTimeout(context.Background(), drainTimeout)
	defer cancel()
	if servesClients {
		b.drainRequests(ctx, s)
	}
	s.completeParked()
	var err error
	if servesClients {
		err = b.closeConnections(ctx)
	}

	b.stopWire()
	b.stopHTTP()
	s.end()
	// Skip the error if it is the one that Start returns, so that it isn't reported twice.
	if failure := b.components.Wait(); !errors.Is(b.startErr, failure) {
		err = errors.Join(err, failure)
	}

	// Nothing writes any more, so the directories can be marked as cleanly closed.
	b.encryption.Close()
	return errors.Join(err, s.close())
}

// beginStop is the first step of both Stop and Kill. It marks the broker as not ready, and returns its final state.
func (b *Broker) beginStop() *state {
	b.operator.leave()
	b.ready.Store(false)
	// The lock is never released, so that no reset can replace the state after this point.
	b.stateLock <- struct{}{}
	b.reserved.Release() // the ports of a startup that didn't complete
	return b.current.Load()
}

// drainRequests stops reading requests, and waits for at most commitTimeout until the appended records are committed.
func (b *Broker) drainRequests(ctx context.Context, s *state) {
	ctx, cancel := context.WithTimeout(ctx, commitTimeout)
	defer cancel()
	b.server.Drain(ctx)
	s.awaitCommits(ctx)
	if ctx.Err() != nil {
		b.log.Info("shutdown timeout expired", "pending", "requests", "timeout", commitTimeout)
	}
}

// closeConnections closes each client connection once its responses are sent, or when ctx expires. A slow client isn't
// an error.
func (b *Broker) closeConnections(ctx context.Context) error {
	err := b.server.Shutdown(ctx)
	if errors.Is(err, context.DeadlineExceeded) {
		b.log.Info("shutdown timeout expired", "pending", "responses", "timeout", drainTimeout)
		return nil
	}
	return err
}

// controlledShutdown transfers the leadership of this broker's partitions to other brokers.
func (s *state) controlledShutdown() {
	if err := s.node.Drain(context.Background()); err != nil {
		s.broker.log.Warn("failed to transfer partition leadership during controlled shutdown", "error", err)
	}
}

// awaitCommits waits until all appended records are committed or ctx is done, so that waiting producers get their
// responses. If the whole cluster is shutting down, followers may already have stopped, so the wait is limited to
// clusterStopCommitTimeout.
func (s *state) awaitCommits(ctx context.Context) {
	if s.node.AllBrokersStopping() {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, clusterStopCommitTimeout)
		defer cancel()
	}

	var uncommitted sync.WaitGroup
	for _, log := range s.manager.Logs() {
		partition, err := s.node.Partition(log.Partition().Topic, log.Partition().Partition)
		logEndOffset := log.LogEndOffset()
		if err != nil || logEndOffset == 0 {
			continue
		}

		uncommitted.Add(1)
		done := sync.OnceFunc(uncommitted.Done) // the commit may race with ctx
		alreadyCommitted, withdraw := partition.AwaitCommitted(logEndOffset-1, partition.LeaderEpoch(),
			func(error) { done() })
		if alreadyCommitted {
			done()
			continue
		}
		stopWatching := context.AfterFunc(ctx, func() {
			withdraw()
			done()
		})
		defer stopWatching()
	}
	uncommitted.Wait()
}

// completeParked responds to all parked requests, and unloads the coordinators.
func (s *state) completeParked() {
	s.stopReqs()
	s.sharePartitions.close()
	s.coordinators.close()
	s.shareStates.close()
}

// end stops all components that are still running, and waits for them to exit. The Broker reports their errors.
func (s *state) end() {
	// For a broker, Stop does this before it drains the clients' requests. A dedicated controller has no such step.
	if s.node != nil && s.broker.cfg.Static.ControllerOnly() {
		s.controlledShutdown()
	}

	s.stopBrokers()
	s.membership.leave()
	s.stopNode()
	_ = s.running.Wait()

	// The node has needed the internal port for its last messages.
	s.membership.stop()
}

// close flushes the logs and marks the directories as cleanly closed.
func (s *state) close() (err error) {
	if s.manager != nil {
		err = s.manager.Close()
	}
	if s.metadata != nil {
		err = errors.Join(err, s.metadata.Close())
	}
	return err
}
