package share

// DeadRecords are records that are no longer delivered and belong in the group's dead-letter topic (KIP-1191).
type DeadRecords struct {
	First, Last int64
	Deliveries  int16
	// Rejected reports that a member has rejected them. Otherwise they were delivered as often as is allowed.
	Rejected bool
}

// takeDead returns the records that are to be written to the dead-letter topic, each once. buried has to be called for
// each range.
func (p *Partition) takeDead(rules *Rules) (dead []DeadRecords) {
	for i := range p.runs {
		r := &p.runs[i]
		if r.state != Archiving || r.buried || !r.idle() {
			continue
		}
		r.buried = true
		dead = append(dead, DeadRecords{r.first, r.last, r.deliveries, r.rejected || r.deliveries < rules.DeliveryLimit})
	}
	return dead
}

// buried archives records that were written to the dead-letter topic, or that can't be. That has to be stored.
func (p *Partition) buried(first, last int64) {
	first, last = max(first, p.start), min(last, p.end-1)
	if first > last {
		return // the log doesn't have them any more
	}
	p.rewrite(first, last, func(r run, add func(run)) {
		if r.state == Archiving && r.idle() {
			r.next = Archived
		}
		add(r)
	})
}
