package broker

import (
	"context"
)

// Kill stops the broker as kill -9 does: its connections break, and it transfers no leadership, sends no more responses
// and flushes nothing. All acknowledged records are still present after a restart. Kill returns when all components
// have stopped, and its result is the error of any component that had failed earlier. Only the first call of Kill or
// Stop has an effect.
func (b *Broker) Kill() error {
	b.stopOnce.Do(func() {
		if b.failed.Err() != nil {
			b.stopErr = context.Cause(b.failed)
		}
		b.kill()
	})
	return b.stopErr
}

func (b *Broker) kill() {
	s := b.beginStop()

	b.stopWire()
	s.stopBrokers()
	s.membership.disconnect()
	b.stopHTTP()

	// The connections are already closed, so the responses to parked requests reach no client.
	s.completeParked()
	s.end()
	_ = b.components.Wait() // errors don't matter for a killed broker

	b.encryption.Close()
	s.abandon()
}

// abandon closes the data without writing anything.
func (s *state) abandon() {
	if s.manager != nil {
		s.manager.Abandon()
	}
	if s.metadata != nil {
		// Closing only releases the directory lock, which a process exit would do too.
		_ = s.metadata.Close()
	}
}

// disconnect closes the connections to the other brokers.
func (m *membership) disconnect() {
	if m != nil {
		m.stopPeers()
	}
}
