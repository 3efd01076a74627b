package brokers

import (
	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/internal/sim/events"
)

// This file stands in for the goroutines of replica.ISRChanges.

// isrChanged schedules one request with all of the leaders' pending ISR changes.
func (l *life) isrChanged(p *replica.Partition) {
	l.isr = append(l.isr, p)
	if len(l.isr) == 1 && !l.isrBusy {
		l.Later(events.Millisecond, "isr", l.sendISR)
	}
}

func (l *life) sendISR() {
	if l.isrBusy || len(l.isr) == 0 {
		return
	}
	changed := l.isr
	l.isr = nil
	op := metadata.AlterPartitions{BrokerID: l.n.id, BrokerEpoch: l.brokerEpoch()}
	var of []*replica.Partition
	for _, p := range changed {
		if a, ok := p.ISRChange(); ok {
			l.checkProposal(p, a)
			op.Partitions, of = append(op.Partitions, a), append(of, p)
		}
	}
	if len(of) == 0 {
		return
	}
	l.isrBusy = true
	l.w.failSoon(l)
	l.alterPartitions(op, func(result any, err error) {
		l.isrBusy = false
		rows, _ := result.([]metadata.AlteredPartition)
		for i, p := range of {
			if err != nil || i >= len(rows) {
				p.OnISRResponse(l.now(), op.Partitions[i], nil)
				continue
			}
			if rows[i].Err == nil {
				l.w.stats.ISRChanges++
			}
			p.OnISRResponse(l.now(), op.Partitions[i], &rows[i])
		}
		if len(l.isr) > 0 {
			l.Later(events.Millisecond, "isr", l.sendISR)
		}
	})
}
