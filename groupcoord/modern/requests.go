package modern

import (
	"strings"

	"github.com/kbroker/kbroker/internal/coord"
	"github.com/twmb/franz-go/pkg/kerr"
)

// Invalid validates the fields that heartbeats of consumer and streams groups share. It returns the problem, or "".
func Invalid(group string, instanceID, rackID *string, epoch, rebalanceTimeoutMillis int32) string {
	switch {
	case Blank(group):
		return "The group ID is empty."
	case instanceID != nil && Blank(*instanceID):
		return "The instance ID is empty."
	case rackID != nil && Blank(*rackID):
		return "The rack ID is empty."
	case epoch < LeavesAWhile:
		return "The member epoch is below -2."
	case epoch == LeavesAWhile && instanceID == nil:
		return "Only a static member can leave temporarily."
	case epoch == Joins && rebalanceTimeoutMillis == -1:
		return "A joining member must set its rebalance timeout."
	}
	return ""
}

// Blank reports whether an ID has nothing but white space.
func Blank(id string) bool { return strings.TrimSpace(id) == "" }

// Find returns the member that sent a heartbeat, or nil if it is new. replaces is set if m is a static member that the
// sender replaces (NGRP-14). With an error about the instance ID, m is the member that has that ID.
func (r *Roster[M]) Find(memberID string, instanceID *string, epoch int32) (m M, replaces bool, refused *kerr.Error) {
	if epoch != Joins {
		m, refused = r.Named(memberID, instanceID)
		return m, false, refused
	}
	var nobody M
	switch known, static := r.Members[memberID], r.Static(instanceID); {
	case r.Rejects(memberID, instanceID):
		return nobody, false, kerr.GroupMaxSizeReached
	case static == nobody:
		return known, false, nil
	case !isClassic(static) && static.seat().Epoch != LeavesAWhile:
		return static, false, kerr.UnreleasedInstanceID // NGRP-15
	default:
		return static, true, nil
	}
}

// WriteHeartbeat writes what a member's heartbeat changes, and renews its session. splits and done are as in
// coord.Write. appended gets the member once the records are replayed.
func (r *Roster[M]) WriteHeartbeat(out *coord.Output, memberID string, records []coord.Record, splits bool,
	appended func(*coord.Output, M), done func(*coord.Output, error)) {
	inLog := false
	out.Write(coord.Write{
		Records: records, Splits: splits,
		Appended: func(out *coord.Output) {
			inLog = true
			m := r.Members[memberID]
			r.StartSession(out, m)
			appended(out, m)
		},
		Done: func(out *coord.Output, err error) {
			if m, known := r.Members[memberID]; known && !inLog {
				r.StartSession(out, m) // it is alive, and may even be new if some of the records were written
			}
			done(out, err)
		},
	})
}

// commitByEpoch is the first version of OffsetCommit that has member epochs.
const commitByEpoch = 9

// CheckCommit is part of Group. A member that has advanced to a newer epoch may still commit, with the older epoch,
// partitions that it already owned then (NGRP-23, NGRP-24).
func (r *Roster[M]) CheckCommit(c Commit) (partition func([16]byte, int32) *kerr.Error, refused *kerr.Error) {
	if c.Epoch < 0 && len(r.Members) == 0 || c.Transactional && c.Epoch == -1 && c.MemberID == "" && c.InstanceID == nil {
		return nil, nil
	}
	m, known := r.Members[c.MemberID]
	switch {
	case !known:
		return nil, kerr.UnknownMemberID
	case !c.Transactional && !isClassic(m) && c.Version < commitByEpoch:
		return nil, kerr.UnsupportedVersion
	case c.Epoch == m.seat().Epoch:
		return nil, nil
	case c.Epoch > m.seat().Epoch:
		return nil, staleEpoch(m)
	}
	return func(topic [16]byte, partition int32) *kerr.Error {
		if since, has := r.kind.Since(m, topic, partition); !has || c.Epoch < since {
			return staleEpoch(m)
		}
		return nil
	}, nil
}

// CheckFetch is part of Group.
func (r *Roster[M]) CheckFetch(memberID string, epoch int32) *kerr.Error {
	switch m, known := r.Members[memberID]; {
	case !known:
		return kerr.UnknownMemberID
	case epoch != m.seat().Epoch:
		return staleEpoch(m)
	}
	return nil
}

// staleEpoch returns the error for a wrong epoch, which has a different code for classic members (MIGR-05).
func staleEpoch[M Member](m M) *kerr.Error {
	if isClassic(m) {
		return kerr.IllegalGeneration
	}
	return kerr.StaleMemberEpoch
}
