package tier

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"sync"
	"time"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/base/wake"
)

// The replicas of a partition delete the same records at about the same time, so one download can serve them all. A
// replica announces in the metadata that it is checking an object, and then that the object was intact. The others wait
// for that, and read only the object's index. If an announcement is missed or fails, the object is downloaded again.

const (
	// checkSlots is the number of values of metadata.Image.TieringState that hold the latest announcements.
	checkSlots = 64
	// maxSharedChecks limits sharedChecks.intact.
	maxSharedChecks = 100_000
	// announceTimeout is short, so that a full disk doesn't wait for a controller that is down.
	announceTimeout = time.Second
	// A replica waits for another one's download for minSharedWait, plus the time that it takes at minSharedRate, in
	// bytes per second. It looks at the metadata once per sharedPoll.
	minSharedWait = time.Second
	minSharedRate = 4 << 20
	sharedPoll    = 10 * time.Millisecond
)

// announcement is the value of a slot, as JSON.
type announcement struct {
	Object string `json:"object"`
	Broker int32  `json:"broker"`
	Millis int64  `json:"millis"`
	// Intact is false while the download runs.
	Intact bool `json:"intact,omitempty"`
}

func checkSlot(n uint64) metadata.TieringKey {
	return metadata.TieringKey(fmt.Sprintf("download-%d", n%checkSlots))
}

func parseAnnouncement(value string) (a announcement) {
	_ = json.Unmarshal([]byte(value), &a) // an empty slot announces nothing
	return a
}

// sharedChecks knows which objects any broker has recently found intact.
type sharedChecks struct {
	*env

	mu sync.Mutex
	// seen has the value of each slot at the last call of observe.
	seen [checkSlots]string
	// intact has the time of each object's check, by key. prunedAt is when its old entries were last removed.
	intact   map[string]time.Time
	prunedAt time.Time
}

// isRecent reports whether a check still counts. One from before this process doesn't: a broker that was down may have
// the last copy.
func (sc *sharedChecks) isRecent(checked time.Time) bool {
	return checked.After(sc.started) && time.Since(checked).Abs() < sc.listingInterval()
}

// observe remembers the results that img announces.
func (sc *sharedChecks) observe(img *metadata.Image) {
	sc.mu.Lock()
	defer sc.mu.Unlock()
	if time.Since(sc.prunedAt) >= sc.recheckInterval() {
		maps.DeleteFunc(sc.intact, func(_ string, checked time.Time) bool { return !sc.isRecent(checked) })
		sc.prunedAt = time.Now()
	}
	for n := range uint64(checkSlots) {
		value := img.TieringState(checkSlot(n))
		if value == sc.seen[n] {
			continue
		}
		sc.seen[n] = value
		if a := parseAnnouncement(value); a.Intact && len(sc.intact) < maxSharedChecks {
			sc.intact[a.Object] = time.UnixMilli(a.Millis)
		}
	}
}

func (sc *sharedChecks) foundIntact(img *metadata.Image, key string) bool {
	sc.observe(img)
	sc.mu.Lock()
	defer sc.mu.Unlock()
	return sc.isRecent(sc.intact[key])
}

// downloadOnce calls download and announces its result, unless a replica has recently found the object intact.
func (sc *sharedChecks) downloadOnce(
	ctx context.Context, k metadata.RemoteKey, download func() error,
) (downloaded bool, _ error) {
	key, slot := keyOf(sc.node.Image().RemoteStoreID(), k), checkSlot(k.Segment.Nonce)
	wait := minSharedWait + time.Duration(k.Segment.ObjectBytes)*time.Second/minSharedRate
	for deadline := time.Now().Add(wait); time.Now().Before(deadline) && ctx.Err() == nil; {
		img := sc.node.Image()
		if sc.foundIntact(img, key) {
			return false, nil
		}
		value := img.TieringState(slot)
		a := parseAnnouncement(value)
		running := !a.Intact && time.Since(time.UnixMilli(a.Millis)) < wait
		if running && a.Object == key && a.Broker == sc.node.NodeID() {
			break
		}
		if running {
			wake.Sleep(ctx, sharedPoll)
		} else if sc.announce(ctx, slot, value, announcement{Object: key, Millis: time.Now().UnixMilli()}) != nil {
			return true, download()
		}
	}
	var result announcement
	err := download()
	if err == nil {
		result = announcement{Object: key, Millis: time.Now().UnixMilli(), Intact: true}
	}
	_ = sc.announce(ctx, slot, sc.node.Image().TieringState(slot), result) // without it, the others download too
	return true, err
}

// announce replaces a slot's value if that is still old.
func (sc *sharedChecks) announce(ctx context.Context, slot metadata.TieringKey, old string, a announcement) error {
	ctx, cancel := context.WithTimeout(ctx, announceTimeout)
	defer cancel()
	a.Broker = sc.node.NodeID()
	value, _ := json.Marshal(a) // cannot fail for numbers and strings
	return sc.do(ctx, metadata.SetTieringState{Key: slot, Old: old, New: string(value)})
}
