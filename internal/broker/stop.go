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

func (b *Broker) stop() error {
	b.operator.leave()
	b.ready.Store(false)
	// The lock is never released, so that no reset can replace the state after this point.
	b.stateLock <- struct{}{}
	b.reserved.Release()
	s := b.current.Load()
	if b.server != nil && b.failed.Err() == nil {
		s.controlledShutdown()
	}
	ctx, cancel := context.WithTimeout(context.Background(), drainTimeout)
	defer cancel()
	if b.server != nil {
		committed, cancel := context.WithTimeout(ctx, commitTimeout)
		b.server.Drain(committed)
		s.awaitCommits(committed)
		if committed.Err() != nil {
			b.log.Info("shutdown timeout expired", "pending", "requests", "timeout", commitTimeout)
		}
		cancel()
	}
	s.completeParked()
	var err error
	if b.server != nil {
		err = b.server.Shutdown(ctx)
		if errors.Is(err, context.DeadlineExceeded) {
			b.log.Info("shutdown timeout expired", "pending", "responses", "timeout", drainTimeout)
			err = nil
		}
	}
	b.stopWire()
	b.stopHTTP()
	s.end()
	// Skip the error if it is the one that Start returns, so that it isn't reported twice.
	if e := b.components.Wait(); !errors.Is(b.startErr, e) {
		err = errors.Join(err, e)
	}
	b.encryption.Close()
	return errors.Join(err, s.close())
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
	var left sync.WaitGroup
	for _, l := range s.manager.Logs() {
		p, err := s.node.Partition(l.Partition().Topic, l.Partition().Partition)
		end := l.LogEndOffset()
		if err != nil || end == 0 {
			continue
		}
		left.Add(1)
		done := sync.OnceFunc(left.Done)
		already, withdraw := p.AwaitCommitted(end-1, p.LeaderEpoch(), func(error) { done() })
		if already {
			done()
			continue
		}
		defer context.AfterFunc(ctx, func() { withdraw(); done() })()
	}
	left.Wait()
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
	if s.node != nil && s.broker.cfg.Static.ControllerOnly() {
		s.controlledShutdown()
	}
	s.stopBrokers()
	s.membership.leave()
	s.stopNode()
	_ = s.running.Wait()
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
