package metadata

import (
	"cmp"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
)

// maxOfflineCauses is how many different causes ExplainOffline returns.
const maxOfflineCauses = 10

// ExplainOffline asks the controller why partitions have no leader. It changes nothing. Its result is []OfflineCause.
type ExplainOffline struct {
	// Topic limits the result to one topic, unless it is empty.
	Topic string `json:"Topic,omitempty"`
	// Standalone is the address of a standalone broker, which registers none, and never sends this operation.
	Standalone string `json:"-"`
}

// OfflineCause describes the partitions that have no leader for the same reason.
type OfflineCause struct {
	// Topic and Partition identify the first of them, and Count is their number.
	Topic     string `json:"Topic"`
	Partition int32  `json:"Partition"`
	Count     int    `json:"Count"`
	Cause     string `json:"Cause"`
	// Remedy ends with the command for an unclean election, if that would help.
	Remedy string `json:"Remedy"`
}

// Decide returns no records.
func (op ExplainOffline) Decide(img *Image, env Env) (Decision, error) {
	return Decision{Result: op.Causes(img, env)}, nil
}

// Causes returns the result.
func (op ExplainOffline) Causes(img *Image, env Env) (causes []OfflineCause) {
	var reasons []offlineReason // reasons[i] is that of causes[i]
	offlinePartitions := 0
	e := newElections(img, env)
	for t, n := range img.partitionsWhere(leaderless) {
		offlinePartitions++
		if op.Topic != "" && t.Name != op.Topic {
			continue
		}

		e.selectPartition(t, n)
		reason, waits := e.explain(t.Partitions[n])
		if i := slices.Index(reasons, reason); i >= 0 {
			causes[i].Count++
		} else if waits && len(causes) < maxOfflineCauses {
			reasons = append(reasons, reason)
			causes = append(causes,
				OfflineCause{Topic: t.Name, Partition: n, Count: 1, Cause: reason.cause, Remedy: reason.remedy})
		}
	}

	// The advice depends on the counts, so it comes last.
	for i, reason := range reasons {
		if reason.electable {
			server := cmp.Or(img.bootstrapServer(), op.Standalone)
			causes[i].Remedy += ". " + causes[i].uncleanElection(server, offlinePartitions)
		}
	}
	return causes
}

// uncleanElection advises a command that affects no partition with another cause. total counts all offline partitions.
func (c OfflineCause) uncleanElection(server string, total int) string {
	scope, repeat := fmt.Sprintf("--topic=%s --partition=%d", c.Topic, c.Partition), ""
	switch c.Count {
	case 1:
	case total:
		scope = "--all-topic-partitions"
	default:
		repeat = " for each partition"
	}
	return fmt.Sprintf("To continue instead, and possibly lose records, run%s: kbroker kafka-leader-election "+
		"--bootstrap-server %s --election-type unclean %s", repeat, server, scope)
}

// bootstrapServer returns the first advertised address of an active broker, or "".
func (i *Image) bootstrapServer() string {
	for _, b := range i.Brokers() {
		if b.Active() && len(b.Endpoints) > 0 {
			return net.JoinHostPort(b.Endpoints[0].Host, strconv.Itoa(int(b.Endpoints[0].Port)))
		}
	}
	return ""
}

type offlineReason struct {
	cause, remedy string
	// electable is set if an unclean election would give the partition a working leader.
	electable bool
}

// explain applies the offlineRules to the selected partition. waits is false if it is about to get a leader.
func (e *elections) explain(p *PartitionInfo) (reason offlineReason, waits bool) {
	regular := &election{elections: e, old: p, next: p, kind: electAny}
	if regular.decide().leader != noBroker {
		return reason, false
	}

	uncleanLeader := (&election{elections: e, old: p, next: p, kind: electUnclean}).decide().leader
	for _, rule := range offlineRules {
		if ids := rule.brokers(regular); len(ids) > 0 {
			brokers := describeBrokers(ids)
			return offlineReason{
				cause:     strings.ReplaceAll(rule.cause, "BROKERS", brokers),
				remedy:    strings.ReplaceAll(rule.remedy, "BROKERS", brokers),
				electable: !rule.passes && uncleanLeader != noBroker && !e.reportOf(uncleanLeader).Unreadable,
			}, true
		}
	}
	return reason, false
}

// describeBrokers returns text such as "broker 1" or "brokers 1, 2".
func describeBrokers(ids []int32) string {
	var names []string
	for _, id := range slices.Sorted(slices.Values(ids)) {
		names = append(names, strconv.Itoa(int(id)))
	}
	if len(names) == 1 {
		return "broker " + names[0]
	}
	return "brokers " + strings.Join(names, ", ")
}

func (e *election) replicas() []int32 { return e.next.Replicas }

func (e *election) recovering() []int32 { return e.compared().awaited }

func (e *election) stopped() []int32 {
	return keepIDs(e.next.Replicas, func(id int32) bool { return !e.active(id) || e.env.Observed.absent(id) })
}

func (e *election) stoppedCandidates() []int32 { return withinIDs(e.stopped(), e.candidates()) }

func (e *election) postponed() []int32 {
	return keepIDs(e.next.Replicas, func(id int32) bool { return e.active(id) && e.reportOf(id).Postponed })
}

func (e *election) unreadableCandidates() []int32 {
	return keepIDs(e.candidates(), func(id int32) bool {
		r := e.reportOf(id)
		return slices.Contains(e.next.Offline, id) || r.Unreadable || r.LastEpoch > e.old.LeaderEpoch
	})
}

func (e *election) stoppedBesideDamage() []int32 {
	if !slices.ContainsFunc(e.candidates(), e.damaged) {
		return nil
	}
	return e.stopped()
}

func (e *election) stoppedOnRequest() []int32 {
	if !e.stopOnLoss || len(e.candidates()) != 1 {
		return nil
	}
	return e.stopped()
}
