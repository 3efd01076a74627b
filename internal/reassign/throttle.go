package reassign

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/internal/reassign/balance"
)

const (
	leaderListKey   = "leader.replication.throttled.replicas"
	followerListKey = "follower.replication.throttled.replicas"
	leaderRateKey   = "leader.replication.throttled.rate"
	followerRateKey = "follower.replication.throttled.rate"
)

// throttle sets the replication throttle for these moves. If Options.Throttle is 0, it removes any throttle that an
// earlier run set for them. A throttled.replicas config with the value * is left unchanged: an operator has set that
// value, and it already covers all replicas. The throttles of other reassignments in progress are kept.
func (r *run) throttle(ctx context.Context, moves []balance.Move) error {
	lists := map[string]map[string][]string{} // by topic and key
	for _, m := range moves {
		if len(m.Added()) == 0 {
			continue
		}
		if lists[m.Topic] == nil {
			lists[m.Topic] = map[string][]string{leaderListKey: nil, followerListKey: nil}
		}
		for key, brokers := range map[string][]int32{leaderListKey: m.Replicas, followerListKey: m.Added()} {
			for _, id := range brokers {
				lists[m.Topic][key] = append(lists[m.Topic][key], fmt.Sprintf("%d:%d", m.Partition.Partition, id))
			}
		}
	}
	topics := slices.Sorted(maps.Keys(lists))
	current, err := r.topicConfigs(ctx, topics, leaderListKey, followerListKey)
	if err != nil {
		return err
	}
	st := &state{moving: map[partitionID]balance.Move{}}
	if err := r.listReassignments(ctx, st); err != nil {
		return err
	}
	for _, m := range moves {
		delete(st.moving, idOf(m.Partition))
	}
	var changes []change
	for _, topic := range topics {
		for _, key := range []string{leaderListKey, followerListKey} {
			switch is := current[topic][key]; {
			case strings.TrimSpace(is.value) == "*":
			case r.Throttle > 0:
				list := append(st.entriesOfMoving(topic, is.value), lists[topic][key]...)
				changes = append(changes, change{topic, key, strings.Join(list, ",")})
			case is.isOverride:
				// An earlier run has set a throttle. Mark this run as throttled, so that removeThrottles also removes the earlier
				// run's rate.
				r.throttled = true
				changes = append(changes, change{topic, key, strings.Join(st.entriesOfMoving(topic, is.value), ",")})
			}
		}
	}
	if r.Throttle > 0 && len(topics) > 0 {
		r.throttled = true
		if err := r.setRate(ctx, strconv.FormatInt(r.Throttle, 10)); err != nil {
			return err
		}
	}
	return r.alterConfigs(ctx, AnyBroker, kmsg.ConfigResourceTypeTopic, changes...)
}

// entriesOfMoving returns the entries of a topic's throttled.replicas list whose partitions are being reassigned.
func (st *state) entriesOfMoving(topic, list string) (entries []string) {
	for entry := range strings.SplitSeq(list, ",") {
		entry = strings.TrimSpace(entry)
		number, _, _ := strings.Cut(entry, ":")
		partition, err := strconv.ParseInt(number, 10, 32)
		if _, moving := st.moving[partitionID{topic, int32(partition)}]; err == nil && moving {
			entries = append(entries, entry)
		}
	}
	return entries
}

func (r *run) setRate(ctx context.Context, rate string) error {
	return r.alterConfigs(ctx, AnyBroker, kmsg.ConfigResourceTypeBroker, change{"", leaderRateKey, rate},
		change{"", followerRateKey, rate})
}

// removeThrottles removes the throttles of finished moves, including those of an interrupted run. It keeps the
// throttles that another reassignment still needs.
func (r *run) removeThrottles(ctx context.Context) error {
	st, err := r.describe(ctx)
	if err != nil {
		return err
	}
	busy := map[string]bool{}
	for id := range st.moving {
		busy[id.topic] = true
	}
	topics := slices.Sorted(maps.Keys(st.internal))
	current, err := r.topicConfigs(ctx, topics, leaderListKey, followerListKey)
	if err != nil {
		return err
	}
	var changes []change
	rateInUse := false
	for _, topic := range topics {
		for _, key := range []string{leaderListKey, followerListKey} {
			switch is := current[topic][key]; {
			case !is.isOverride || !strings.Contains(is.value, ":"):
			case busy[topic]:
				rateInUse = true
			case r.selected(topic):
				changes = append(changes, change{resource: topic, key: key})
			}
		}
	}
	// Remove the rate first. If this run is interrupted, the next run sees from the topics' throttled.replicas configs
	// that it has to clean up.
	if (len(changes) > 0 || r.throttled) && !rateInUse {
		if err := r.setRate(ctx, ""); err != nil {
			return err
		}
	}
	r.throttled = false
	return r.alterConfigs(ctx, AnyBroker, kmsg.ConfigResourceTypeTopic, changes...)
}
