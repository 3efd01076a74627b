package tier

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/base/wake"
)

// No listing reveals a corrupt object. Each broker therefore records the keys of its bad objects in the metadata, and
// checks those objects again when it starts.

// maxRecordedBad limits a broker's record. One object is enough to fail its status.
const maxRecordedBad = 100

func (ck *checker) badRecordKey() metadata.TieringKey { return badRecordKeyOf(ck.node.NodeID()) }

func badRecordKeyOf(broker int32) metadata.TieringKey { return brokerKey("unreadable", broker) }

// recordedBad returns the objects among keys that one of the brokers has recorded.
func recordedBad(img *metadata.Image, brokers []int32, keys []metadata.RemoteKey) []metadata.RemoteKey {
	var recorded []string
	for _, id := range brokers {
		recorded = append(recorded, strings.Fields(img.TieringState(badRecordKeyOf(id)))...)
	}
	return slices.DeleteFunc(keys, func(k metadata.RemoteKey) bool {
		return len(recorded) == 0 || !slices.Contains(recorded, keyOf(img.RemoteStoreID(), k))
	})
}

// reportedByAny returns the objects that this broker knows to be bad, or another one has recorded.
func (ck *checker) reportedByAny() (keys []metadata.RemoteKey) {
	img, bad, recorded := ck.node.Image(), ck.knownBad(), map[string]bool{}
	for _, b := range img.Brokers() {
		for key := range strings.FieldsSeq(img.TieringState(badRecordKeyOf(b.ID))) {
			recorded[key] = true
		}
	}
	if len(recorded) == 0 {
		return listedAmong(img, bad)
	}
	for k := range listedSegments(img) {
		if bad[k] || recorded[keyOf(img.RemoteStoreID(), k)] {
			keys = append(keys, k)
		}
	}
	return keys
}

// badRecordLoop loads the previous process's record, and then keeps it up to date until ctx is done.
func (ck *checker) badRecordLoop(ctx context.Context) {
	for ck.node.CatchUp(ctx) != nil {
		if !wake.Sleep(ctx, min(ck.interval, retryInterval)) {
			return
		}
	}
	recorded := ck.loadBadRecord()
	for len(recorded) > 0 && !ck.identity.verified() { // until then, no object is compared with the local log
		if !wake.Sleep(ctx, min(ck.interval, retryInterval)) {
			return
		}
	}
	_, _ = ck.findUnreadable(ctx, recorded) // an object that can't be checked still counts as bad
	for {
		select {
		case <-ctx.Done():
			return
		case <-ck.resolved:
			_, _ = ck.findUnreadable(ctx, ck.suspects())
		case <-time.After(ck.interval):
		}
		ck.saveBadRecord(ctx)
	}
}

// loadBadRecord adds the recorded objects to the bad ones, and returns them.
func (ck *checker) loadBadRecord() (keys []metadata.RemoteKey) {
	defer ck.bad.loaded.Store(true)
	img := ck.node.Image()
	recorded := strings.Fields(img.TieringState(ck.badRecordKey()))
	if len(recorded) == 0 {
		return nil
	}
	for k := range listedSegments(img) {
		if _, found := slices.BinarySearch(recorded, keyOf(img.RemoteStoreID(), k)); found {
			ck.bad.add(k, time.Time{})
			keys = append(keys, k)
		}
	}
	// An object that differs from the local log would pass its check while that log is still closed.
	for p := range ck.node.Partitions {
		isOwn := func(k metadata.RemoteKey) bool { return k.Topic == p.TopicID() && k.Partition == p.Name().Partition }
		if slices.ContainsFunc(keys, isOwn) {
			_, _ = p.Log() // the node reports a log that can't be opened
		}
	}
	return keys
}

// saveBadRecord updates the record if it is outdated.
func (ck *checker) saveBadRecord(ctx context.Context) {
	if !ck.bad.loaded.Load() {
		return
	}
	img := ck.node.Image()
	var keys []string
	for k := range ck.knownBad() {
		keys = append(keys, keyOf(img.RemoteStoreID(), k))
	}
	slices.Sort(keys)
	value := strings.Join(keys[:min(len(keys), maxRecordedBad)], " ")
	_ = ck.updateState(ctx, ck.badRecordKey(), value) // badRecordLoop retries
}
