package tier

import (
	"context"
	"fmt"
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

func (m *Manager) badRecordKey() metadata.TieringKey { return badRecordKeyOf(m.node.NodeID()) }

func badRecordKeyOf(broker int32) metadata.TieringKey {
	return metadata.TieringKey(fmt.Sprintf("unreadable-%d", broker))
}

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

// badRecordLoop loads the previous process's record, and then keeps it up to date until ctx is done.
func (m *Manager) badRecordLoop(ctx context.Context) {
	for m.node.CatchUp(ctx) != nil {
		if !wake.Sleep(ctx, min(m.interval, retryInterval)) {
			return
		}
	}
	_, _ = m.findUnreadable(ctx, m.loadBadRecord()) // an object that can't be checked still counts as bad
	for wake.Sleep(ctx, m.interval) {
		m.saveBadRecord(ctx)
	}
}

// loadBadRecord adds the recorded objects to the bad ones, and returns them.
func (m *Manager) loadBadRecord() (keys []metadata.RemoteKey) {
	defer m.bad.loaded.Store(true)
	img := m.node.Image()
	recorded := strings.Fields(img.TieringState(m.badRecordKey()))
	if len(recorded) == 0 {
		return nil
	}
	for k := range listedSegments(img) {
		if _, found := slices.BinarySearch(recorded, keyOf(img.RemoteStoreID(), k)); found {
			m.bad.add(k, time.Time{})
			keys = append(keys, k)
		}
	}
	return keys
}

// saveBadRecord updates the record if it is outdated.
func (m *Manager) saveBadRecord(ctx context.Context) {
	if !m.bad.loaded.Load() {
		return
	}
	img := m.node.Image()
	var keys []string
	for k := range m.knownBad() {
		keys = append(keys, keyOf(img.RemoteStoreID(), k))
	}
	slices.Sort(keys)
	if value := strings.Join(keys[:min(len(keys), maxRecordedBad)], " "); value != img.TieringState(m.badRecordKey()) {
		_ = m.setState(ctx, m.badRecordKey(), value) // badRecordLoop retries
	}
}
