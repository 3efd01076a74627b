package broker

import "context"

// Kill ends the broker as kill -9 ends a process: its connections break, and nothing is handed over, answered or
// flushed. Everything that was acknowledged is there when the broker starts again. Kill returns when all parts have
// ended. Its error names the part that had failed before, if any. After Stop it does nothing, nor does Stop after it.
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
	b.turn <- struct{}{} // for good: nobody replaces the state any more
	release(b.reserved)
	s := b.current.Load()
	b.stopWire()
	s.stopBrokers()
	s.membership.cut()
	b.stopHTTP()
	s.answerParked() // nobody gets these answers any more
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
		_ = b.metadata.Close() // a lock, which the process's end releases anyway
	}
}

// cut ends the connections to the other brokers.
func (m *membership) cut() {
	if m != nil {
		m.stopPeers()
	}
}
