package handlers

import (
	"sync/atomic"
	"time"

	"github.com/kbroker/kbroker/wire"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// pendingDeletion is a partition of a DeleteRecords request whose low watermark hasn't reached the requested offset
// yet.
type pendingDeletion struct {
	part       Partition // nil once the entry is done
	before     int64
	topic, row int // indexes of the topic and the partition in the response
}

// parkedDeletion is a DeleteRecords request that is waiting for followers. An entry is complete when its low watermark
// has reached the requested offset, or this broker no longer leads the partition. The response is sent once: when all
// entries are complete, the timeout expires, or the broker stops. Incomplete entries get REQUEST_TIMED_OUT. That error
// doesn't undo the deletion: the leader has already deleted the records, and the followers will do so later. If the
// connection closes, the request is dropped.
type parkedDeletion struct {
	h    *Handlers
	r    *wire.Request
	resp *kmsg.DeleteRecordsResponse

	woken atomic.Bool // a poll is running or scheduled

	parking
	pending []pendingDeletion
}

// park parks the request. It polls the partitions again after registering as their watcher, so that a change between
// the first check and the registration is not missed.
func (p *parkedDeletion) park(timeout time.Duration) {
	p.mu.Lock()
	p.woken.Store(true)
	for i := range p.pending {
		p.pending[i].part.WatchStarts(p)
	}
	p.startWait(p.h, timeout, p.expire)
	p.mu.Unlock()
	// Call OnDisconnect without holding the mutex, because it runs the callback immediately if the connection is already
	// closed.
	p.r.OnDisconnect(p.onDisconnect)
	p.poll(false)
}

// Wake is called when the low watermark of a partition may have moved.
func (p *parkedDeletion) Wake(int64, bool) {
	if p.woken.CompareAndSwap(false, true) {
		p.h.Host.Go(func() { p.poll(false) })
	}
}

func (p *parkedDeletion) expire() { p.poll(true) }

// poll sends the response if all entries are complete. If last is true, the wait is over, so it responds in any case.
func (p *parkedDeletion) poll(last bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.waitEnded {
		return
	}
	p.woken.Store(false) // from here on, a partition change schedules another poll
	all := true
	for i := range p.pending {
		d := &p.pending[i]
		if d.part == nil {
			continue
		}
		row := &p.resp.Topics[d.topic].Partitions[d.row]
		low, err := d.part.LowWatermark()
		switch {
		case err != nil:
			row.LowWatermark, row.ErrorCode = invalidLowWatermark, p.h.code(err)
		case low >= d.before:
			row.LowWatermark = low
		case last:
			row.LowWatermark, row.ErrorCode = low, kerr.RequestTimedOut.Code
			continue
		default:
			all = false
			continue
		}
		d.part.UnwatchStarts(p)
		d.part = nil
	}
	if !all && !last {
		return
	}
	p.endWait()
	p.unwatch()
	p.r.Reply(p.resp)
}

// onDisconnect drops the request because its connection has closed.
func (p *parkedDeletion) onDisconnect() { p.abortWait(p.unwatch) }

func (p *parkedDeletion) unwatch() {
	for i := range p.pending {
		if part := p.pending[i].part; part != nil {
			part.UnwatchStarts(p)
		}
	}
}
