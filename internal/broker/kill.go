package broker

import "context"

// Kill stops the broker as kill -9 does: its connections break, and it hands over no leadership, sends no more
// responses and flushes nothing. All acknowledged records are there when it starts again. Kill returns when all parts
// have stopped. Its error names a part that had failed earlier, if any. Only the first call of Kill or Stop has an
// effect.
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
	b.operator.leave()
	b.ready.Store(false)
	b.turn <- struct{}{} // never released: the state is no longer replaced
	release(b.reserved)
	s := b.current.Load()
	b.stopWire()
	s.stopBrokers()
	s.membership.cut()
	b.stopHTTP()
	s.completeParked() // these responses reach no client
	s.end()
	_ = b.parts.Wait() // whatever failed, the broker is gone
	b.encryption.close()
	s.abandon()
}

// abandon closes the data without writing anything.
func (b *state) abandon() {
	if b.manager != nil {
		b.manager.Abandon()
	}
	if b.metadata != nil {
		_ = b.metadata.Close() // a lock, which the process's exit releases anyway
	}
}

// cut closes the connections to the other brokers.
func (m *membership) cut() {
	if m != nil {
		m.stopPeers()
	}
}
