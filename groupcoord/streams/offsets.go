package streams

import (
	"github.com/twmb/franz-go/pkg/kmsg"
)

// taskOffsets tracks how up to date a member's local state is. For each task, it holds the sum of the changelog offsets
// that the member has reached, and the sum of the changelog end offsets. A member also reports tasks that it no longer
// owns but whose state it still has.
type taskOffsets struct{ current, end map[task]int64 }

// update applies the offsets that a request reports. It returns false if the request lists a task twice.
func (o *taskOffsets) update(r *kmsg.StreamsGroupHeartbeatRequest) bool {
	unique := true
	read := func(into *map[task]int64, list []kmsg.TaskOffset) {
		if list == nil {
			return // the request omits these offsets, so keep the previous ones
		}
		*into = make(map[task]int64, len(list))
		for _, x := range list {
			t := task{x.SubtopologyID, x.Partition}
			_, duplicate := (*into)[t]
			unique = unique && !duplicate
			(*into)[t] = x.Offset
		}
	}
	read(&o.current, r.TaskOffsets)
	read(&o.end, r.TaskEndOffsets)
	return unique
}

// size estimates the memory used by the offsets.
func (o *taskOffsets) size() int {
	const entry = 64
	return entry * (len(o.current) + len(o.end))
}

// size estimates the memory used by the member. Its assignment isn't counted, because the client doesn't control it.
func (m *member) size() int {
	const fixed, each = 512, 48
	n := fixed + len(m.ID) + len(m.clientID) + len(m.clientHost) + len(m.processID) + m.offsets.size()
	for _, s := range []*string{m.instanceID, m.rackID} {
		if s != nil {
			n += len(*s)
		}
	}
	if m.endpoint != nil {
		n += len(m.endpoint.host)
	}
	for _, t := range m.tags {
		n += each + len(t.key) + len(t.value)
	}
	return n
}
