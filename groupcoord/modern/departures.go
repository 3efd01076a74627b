package modern

import "github.com/kbroker/kbroker/internal/coord"

// Departure describes a member that has left its group, or that the coordinator has removed. It isn't persisted, and
// no decision depends on it.
type Departure struct {
	Group, Member, ClientID string
	// RemovedFor is why the coordinator has removed the member: one of a fixed set of texts. It is empty if the member has
	// left.
	RemovedFor string
	// ClientReason is the reason in a LeaveGroup request (KIP-800), if any.
	ClientReason string
}

// Report passes the departure to Host.Departed, once the shard's mutex is released.
func (d Departure) Report(out *coord.Output, host *Host) {
	if report := host.Departed; report != nil {
		out.Reply(func() { report(d) })
	}
}

// ReportLeave reports that a member is leaving. clientReason may be nil.
func (r *BaseGroup[M]) ReportLeave(out *coord.Output, m M, clientReason *string) {
	d := Departure{Group: r.ID, Member: m.base().ID, ClientID: m.Client()}
	if clientReason != nil {
		d.ClientReason = *clientReason
	}
	d.Report(out, &r.Host)
}
