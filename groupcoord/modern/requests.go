package modern

import (
	"strings"

	"github.com/kbroker/kbroker/internal/coord"
	"github.com/twmb/franz-go/pkg/kerr"
)

// ValidateHeartbeat validates the fields that heartbeats of consumer and streams groups share. It returns an error
// message, or "" if the fields are valid.
func ValidateHeartbeat(group string, instanceID, rackID *string, epoch, rebalanceTimeoutMillis int32) string {
	switch {
	case Blank(group):
		return "GroupId can't be empty."
	case instanceID != nil && Blank(*instanceID):
		return "InstanceId can't be empty."
	case rackID != nil && Blank(*rackID):
		return "RackId can't be empty."
	case epoch < StaticLeaveEpoch:
		return "MemberEpoch must be at least -2."
	case epoch == StaticLeaveEpoch && instanceID == nil:
		return "InstanceId must be set when MemberEpoch is -2."
	case epoch == JoinEpoch && rebalanceTimeoutMillis == -1:
		return "RebalanceTimeoutMs must be set when (re-)joining."
	}
	return ""
}

// Blank reports whether an ID is empty or consists only of white space.
func Blank(id string) bool { return strings.TrimSpace(id) == "" }

// Find returns the member that sent a heartbeat, or nil if the sender is not a member yet. If the sender takes over the
// instance ID of a static member, m is that static member and replaces is true (rule NGRP-14 in kafka-rules.md). If the
// error is FENCED_INSTANCE_ID or UNRELEASED_INSTANCE_ID, m is the member that currently owns that ID.
func (r *BaseGroup[M]) Find(memberID string, instanceID *string,
	epoch int32) (m M, replaces bool, kafkaErr *kerr.Error) {
	if epoch != JoinEpoch {
		m, kafkaErr = r.ValidateMember(memberID, instanceID)
		return m, false, kafkaErr
	}

	var none M
	static := r.StaticMember(instanceID)
	switch {
	case r.IsFullFor(memberID, instanceID):
		return none, false, kerr.GroupMaxSizeReached
	case static == none:
		return r.Members[memberID], false, nil
	case !isClassic(static) && static.base().Epoch != StaticLeaveEpoch:
		return static, false, kerr.UnreleasedInstanceID // see rule NGRP-15 in kafka-rules.md
	default:
		return static, true, nil
	}
}

// WriteHeartbeat writes the records of a heartbeat and renews the member's session. allowSplit and done correspond to
// the fields of coord.Write. bumpReason says why the records bump the group epoch, and is empty if they don't. appended
// is called with the member once the records are replayed.
func (r *BaseGroup[M]) WriteHeartbeat(out *coord.Output, memberID string, records []coord.Record, allowSplit bool,
	bumpReason string, appended func(*coord.Output, M), done func(*coord.Output, error)) {
	inLog := false
	out.Write(coord.Write{
		Records: records, AllowSplit: allowSplit,
		Appended: func(out *coord.Output) {
			inLog = true
			m := r.Members[memberID]
			r.StartSession(out, m)
			if bumpReason != "" {
				r.Rebalancing(Cause{Reason: bumpReason, Member: memberID})(out)
			} else if len(records) > 0 {
				r.endRebalanceIfComplete(out)
			}
			appended(out, m)
		},
		Done: func(out *coord.Output, err error) {
			if m, known := r.Members[memberID]; known && !inLog {
				// The write failed, but some of its records may have been appended and created the member. The heartbeat shows that
				// the member is alive, so start its session.
				r.StartSession(out, m)
			}
			done(out, err)
		},
	})
}

// commitByEpoch is the first version of OffsetCommit that supports member epochs.
const commitByEpoch = 9

// CheckCommit implements Group. A member that has advanced to a newer epoch may still use an older epoch to commit
// offsets for partitions that it already owned in that epoch (NGRP-23, NGRP-24).
func (r *BaseGroup[M]) CheckCommit(c Commit) (partition func([16]byte, int32) *kerr.Error, kafkaErr *kerr.Error) {
	if c.Epoch < 0 && len(r.Members) == 0 {
		return nil, nil // a client that isn't a member may commit while the group is empty (OFFS-02)
	}
	if c.Transactional && c.Epoch == -1 && c.MemberID == "" && c.InstanceID == nil {
		return nil, nil // producers that predate KIP-447 don't send these fields, so there is nothing to validate
	}

	m, known := r.Members[c.MemberID]
	switch {
	case !known:
		return nil, kerr.UnknownMemberID
	case !c.Transactional && !isClassic(m) && c.Version < commitByEpoch:
		return nil, kerr.UnsupportedVersion
	case c.Epoch == m.base().Epoch:
		return nil, nil
	case c.Epoch > m.base().Epoch || c.ExactEpoch:
		return nil, staleEpochError(m)
	}
	return func(topic [16]byte, partition int32) *kerr.Error {
		if since, has := r.hooks.AssignmentEpoch(m, topic, partition); !has || c.Epoch < since {
			return staleEpochError(m)
		}
		return nil
	}, nil
}

// CheckFetch implements Group.
func (r *BaseGroup[M]) CheckFetch(memberID string, epoch int32) *kerr.Error {
	switch m, known := r.Members[memberID]; {
	case !known:
		return kerr.UnknownMemberID
	case epoch != m.base().Epoch:
		return staleEpochError(m)
	}
	return nil
}

// staleEpochError returns the error for a request with the wrong epoch. Classic members get a different error code than
// other members (MIGR-05).
func staleEpochError[M Member](m M) *kerr.Error {
	if isClassic(m) {
		return kerr.IllegalGeneration
	}
	return kerr.StaleMemberEpoch
}
