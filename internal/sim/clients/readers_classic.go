package clients

import (
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// classicProtocol is the classic group protocol, in which the group leader computes the assignment.
type classicProtocol struct{}

func (classicProtocol) commitVersion() int16 { return 8 }

// step joins the group if necessary, and otherwise sends a Heartbeat.
func (c classicProtocol) step(r *reader) bool {
	if r.epoch == 0 {
		return c.join(r)
	}
	begin := r.w.Now
	switch code, responded := r.heartbeat(); {
	case !responded:
	case code == 0:
		r.confirmed(begin)
	case code == kerr.RebalanceInProgress.Code:
		r.confirmed(begin)
		return c.join(r)
	default:
		c.out(r, code)
		return false
	}
	return true
}

func (classicProtocol) out(r *reader, code int16) {
	r.out(code)
	if !mayKeepID(code) {
		r.id = ""
	}
}

// join joins with the member's owned partitions, and applies the assignment. If it had to revoke any, it joins again,
// so that they can be reassigned (KIP-429).
func (c classicProtocol) join(r *reader) bool {
	w := r.w
	for !w.Over {
		partitions, begin, code := r.rejoin(r.numbers())
		switch {
		case code == kerr.RebalanceInProgress.Code:
			r.sleep(w.Between(10*millisecond, 200*millisecond))
			continue
		case code != 0:
			c.out(r, code)
			continue
		}
		gaveUp := r.takeNumbers(partitions)
		r.confirmed(begin)
		if !gaveUp {
			w.Count.Rebalances++
			return true
		}
	}
	return false
}

func (classicProtocol) leave(r *reader) {
	req := kmsg.NewPtrLeaveGroupRequest()
	req.Version, req.Group = 3, r.group
	req.Members = []kmsg.LeaveGroupRequestMember{{MemberID: r.id, InstanceID: r.instance}}
	_, _ = call[*kmsg.LeaveGroupResponse](r.Client, To{Group: r.group}, req)
}
