package share

// DeadLetterRange is a range of records that will not be delivered again, and must be written to the group's
// dead-letter topic (KIP-1191).
type DeadLetterRange struct {
	First, Last int64
	Deliveries  int16
	// Rejected is set if a member has rejected the records. If it is false, they have reached the delivery count limit.
	Rejected bool
}

// takeDeadLetters returns the records that must be written to the dead-letter topic. It returns each range only once,
// and the caller must call onDeadLettered for each range after the write.
func (p *Partition) takeDeadLetters(rules *Rules) (dead []DeadLetterRange) {
	for i := range p.runs {
		r := &p.runs[i]
		if r.state != Archiving || r.deadLettering || !r.idle() {
			continue
		}
		r.deadLettering = true
		dead = append(dead, DeadLetterRange{r.first, r.last, r.deliveries, r.rejected || r.deliveries < rules.DeliveryLimit})
	}
	return dead
}

// onDeadLettered archives records once they have been written to the dead-letter topic, or once that write has failed.
// The change still has to be persisted.
func (p *Partition) onDeadLettered(first, last int64) {
	first, last = max(first, p.start), min(last, p.end-1)
	if first > last {
		return // the records have been deleted from the log
	}
	p.rewrite(first, last, func(r run, add func(run)) {
		if r.state == Archiving && r.idle() {
			r.next = Archived
		}
		add(r)
	})
}
