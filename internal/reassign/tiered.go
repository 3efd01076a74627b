package reassign

import (
	"context"
	"errors"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/internal/base/listoffsets"
	"github.com/kbroker/kbroker/internal/base/offsetspec"
)

// describeTiers sets TieredBytes for the partitions of tiered topics. Kafka's protocol doesn't report that size, so it
// is estimated from offsets, as if all local records had the same size. TieredBytes stays 0 if a broker rejects a
// request.
func (r *run) describeTiers(ctx context.Context, st *state) error {
	const enableKey = "remote.storage.enable"
	configs, err := r.topicConfigs(ctx, slices.Sorted(maps.Keys(st.internal)), enableKey)
	if _, rejected := errors.AsType[*kerr.Error](err); err != nil && !rejected {
		return err
	}
	byLeader := map[int32][]partitionID{}
	for _, p := range st.partitions {
		leader := st.details[idOf(p)].leader
		if configs[p.Topic][enableKey].value == "true" && st.registered(leader) && !slices.Contains(st.fenced, leader) {
			byLeader[leader] = append(byLeader[leader], idOf(p))
		}
	}
	shares := map[partitionID]float64{}
	for leader, partitions := range byLeader {
		if err := r.addTieredShares(ctx, leader, partitions, shares); err != nil {
			return err
		}
	}
	for i, p := range st.partitions {
		st.partitions[i].TieredBytes = int64(float64(p.Bytes) * shares[idOf(p)])
		if m, moving := st.moving[idOf(p)]; moving {
			m.TieredBytes = st.partitions[i].TieredBytes
			st.moving[idOf(p)] = m
		}
	}
	return nil
}

// addTieredShares stores, for each of a leader's partitions, the fraction of its local records that is also in tiered
// storage.
func (r *run) addTieredShares(ctx context.Context, leader int32, partitions []partitionID,
	shares map[partitionID]float64) error {
	var offsets [3]map[partitionID]int64
	for i, timestamp := range []int64{offsetspec.EarliestLocal, offsetspec.LatestTiered, offsetspec.Latest} {
		var err error
		if offsets[i], err = r.listOffsets(ctx, leader, partitions, timestamp); err != nil {
			return err
		}
	}
	for id, localStart := range offsets[0] {
		lastTiered, found := offsets[1][id]
		if end := offsets[2][id]; found && localStart <= lastTiered && lastTiered < end {
			shares[id] = float64(lastTiered+1-localStart) / float64(end-localStart)
		}
	}
	return nil
}

// listOffsets returns the offsets for a timestamp. Partitions with an error are omitted.
func (r *run) listOffsets(ctx context.Context, leader int32, partitions []partitionID,
	timestamp int64) (map[partitionID]int64, error) {
	query := listoffsets.Query{Timestamp: timestamp}
	for _, id := range partitions {
		query.Partitions = append(query.Partitions, listoffsets.Partition{Topic: id.topic, Partition: id.partition})
	}
	toLeader := func(ctx context.Context, req kmsg.Request) (kmsg.Response, error) { return r.Send(ctx, leader, req) }
	results, err := query.Send(ctx, listoffsets.RequestorFunc(toLeader))
	if err != nil {
		return nil, err
	}

	offsets := map[partitionID]int64{}
	for id, result := range results {
		if result.Err == nil {
			offsets[partitionID{id.Topic, id.Partition}] = result.Offset
		}
	}
	return offsets, nil
}
