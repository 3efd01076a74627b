package tier

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/cluster/tier/object"
	"github.com/kbroker/kbroker/internal/base/parallel"
	"github.com/kbroker/kbroker/internal/config"
)

// The only evidence that an object is intact is a download that passes its checksums. A size, an ETag or a modification
// time stays the same when a disk below the store corrupts the bytes. Replicas share it (shared_checks.go).

const (
	// maxChecks limits concurrent checks, because each holds its object in memory.
	maxChecks = 4
	// checkAttempts is how many downloads must fail for a check to fail, so that one bad response decides nothing.
	checkAttempts = 3
	// maxBadObjects limits badObjects. A forgotten object is found again before it matters.
	maxBadObjects = 10_000
	// maxUnchecked is how many failed downloads findUnreadable continues past.
	maxUnchecked = 100
)

var errSomeUnchecked = errors.New("the store works, but not all objects could be checked")

// checker downloads and verifies objects, and remembers the bad ones (bad_record.go).
type checker struct {
	*env
	identity *storeIdentity
	shared   *sharedChecks

	// resolved signals that an operator's command may have changed the state of the bad objects.
	resolved chan struct{}
	// checks is a semaphore that limits concurrent downloads.
	checks chan struct{}
	bad    badObjects
	// differing are the intact objects that have other records than the local log.
	differing   badObjects
	failedCheck atomic.Pointer[failedCheck]
}

// badObjects are the objects that were missing or corrupt at their last check.
type badObjects struct {
	// loaded is true once the objects that the previous process recorded have been added.
	loaded atomic.Bool
	mu     sync.Mutex
	// checkedAt has the time of each one's last check.
	checkedAt map[metadata.RemoteKey]time.Time
}

// add records a failed check, and reports whether the object is new.
func (b *badObjects) add(k metadata.RemoteKey, now time.Time) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	_, known := b.checkedAt[k]
	if known || len(b.checkedAt) < maxBadObjects {
		b.checkedAt[k] = now
	}
	return !known
}

func (b *badObjects) remove(k metadata.RemoteKey) {
	b.mu.Lock()
	defer b.mu.Unlock()
	delete(b.checkedAt, k)
}

// checkAgain ends the wait before the next checks, because an operator may have replaced the objects.
func (b *badObjects) checkAgain() {
	b.mu.Lock()
	defer b.mu.Unlock()
	for k := range b.checkedAt {
		b.checkedAt[k] = time.Time{}
	}
}

func (b *badObjects) has(k metadata.RemoteKey) bool {
	_, bad := b.lastCheck(k)
	return bad
}

func (b *badObjects) lastCheck(k metadata.RemoteKey) (at time.Time, bad bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	at, bad = b.checkedAt[k]
	return at, bad
}

// listed returns the objects that img lists, and forgets the others.
func (b *badObjects) listed(img *metadata.Image) map[metadata.RemoteKey]bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	keys := map[metadata.RemoteKey]bool{}
	for k := range b.checkedAt {
		if isListed(img, k) {
			keys[k] = true
		} else {
			delete(b.checkedAt, k)
		}
	}
	return keys
}

// knownBad returns the objects that a check or a read has found missing, corrupt or different.
func (ck *checker) knownBad() map[metadata.RemoteKey]bool {
	img := ck.node.Image()
	keys := ck.bad.listed(img)
	maps.Copy(keys, ck.differing.listed(img))
	if ck.cfg.Reader != nil {
		for _, u := range ck.cfg.Reader.Stats(img).Unreadable {
			keys[u.Key()] = true
		}
	}
	return keys
}

// forget removes an object from knownBad.
func (ck *checker) forget(k metadata.RemoteKey) {
	ck.bad.remove(k)
	ck.differing.remove(k)
	if ck.cfg.Reader != nil {
		ck.cfg.Reader.ForgetUnreadable(k)
	}
}

// suspects returns knownBad in the order of listedSegments.
func (ck *checker) suspects() []metadata.RemoteKey {
	return listedAmong(ck.node.Image(), ck.knownBad())
}

func remoteKey(p *replica.Partition, s metadata.RemoteSegment) metadata.RemoteKey {
	return metadata.RemoteKey{Topic: p.TopicID(), Partition: p.Name().Partition, Segment: s}
}

// checkObject downloads an object and records the result. It returns ErrUnreadable if the object is missing or corrupt,
// errSuperseded if it has expired meanwhile, and another error if the store fails. p is the local replica, or nil.
func (ck *checker) checkObject(ctx context.Context, p *replica.Partition, k metadata.RemoteKey) error {
	storeID := ck.node.Image().RemoteStoreID()
	err := ck.download(ctx, p, keyOf(storeID, k), k)
	if err == nil {
		ck.forget(k)
		return ck.removeLosses(ctx, k)
	}
	if errors.Is(err, errDifferentRecords) {
		ck.bad.remove(k)
		ck.differing.add(k, time.Now())
	}
	if !isMissingOrCorrupt(err) {
		return err
	}
	ck.differing.remove(k)
	if !isListed(ck.node.Image(), k) {
		return errSuperseded
	}
	if err := ck.identity.checkMarker(ctx, storeID); err != nil { // a maintenance page looks like a corrupt object
		return err
	}
	if ck.isSettled(ctx, p, k) {
		ck.forget(k)
	} else if ck.bad.add(k, time.Now()) {
		ck.log.Error("an object in tiered storage is missing or corrupt; keeping any local copy of its records. Run "+
			"kbroker tier check", "error", err)
	}
	return asUnreadable(err)
}

// download reads an object with one request, which is what stores charge for, and verifies it.
func (ck *checker) download(ctx context.Context, p *replica.Partition, key string, k metadata.RemoteKey) error {
	s := k.Segment
	select {
	case ck.checks <- struct{}{}:
		defer func() { <-ck.checks }()
	case <-ctx.Done():
		return ctx.Err()
	}
	buffer := object.NewBuffer(s.ObjectBytes)
	defer buffer.Free()
	ctx, cancel := context.WithTimeout(ctx, transferTimeout(s.ObjectBytes))
	defer cancel()
	for attempt := 1; ; attempt++ {
		err := ck.cfg.Store.ReadAt(ctx, key, buffer.Bytes, 0)
		if err == nil {
			err = object.Check(buffer.Bytes, s)
		}
		if err == nil {
			err = ck.compareWithLocal(p, k, buffer.Bytes[:s.Bytes])
		}
		if err == nil {
			return nil
		}
		if attempt == checkAttempts || ctx.Err() != nil {
			return fmt.Errorf("checking %s: %w", key, err)
		}
	}
}

// findUnreadable downloads objects, and returns the missing and corrupt ones.
func (ck *checker) findUnreadable(ctx context.Context, keys []metadata.RemoteKey) ([]metadata.RemoteKey, error) {
	hosted := ck.hostedByID()
	unreadable := make([]bool, len(keys))
	var unchecked failure
	var failures atomic.Int32
	err := parallel.ForEach(ctx, min(ck.parallelism, maxChecks), len(keys), func(_ context.Context, i int) error {
		err := ck.checkObject(ctx, hosted[partitionID{topic: keys[i].Topic, partition: keys[i].Partition}], keys[i])
		unreadable[i] = errors.Is(err, ErrUnreadable)
		if err == nil || unreadable[i] || errors.Is(err, errSuperseded) || errors.Is(err, errDifferentRecords) {
			return nil
		}
		unchecked.set(fmt.Errorf("%w: %w", errSomeUnchecked, err))
		if failures.Add(1) > maxUnchecked {
			return err
		}
		return ck.identity.checkMarker(ctx, ck.node.Image().RemoteStoreID())
	})
	var found []metadata.RemoteKey
	for i, k := range keys {
		if unreadable[i] {
			found = append(found, k)
		}
	}
	return found, cmp.Or(err, unchecked.get())
}

// requireIntact returns nil only if it has just found the objects of all the segments intact. Its callers retry often,
// so it starts with the known bad objects, and downloads those only once per recheckRounds.
func (ck *checker) requireIntact(ctx context.Context, p *replica.Partition, segments ...metadata.RemoteSegment) error {
	var suspects, others []metadata.RemoteKey
	for _, s := range segments {
		k := remoteKey(p, s)
		switch at, bad := ck.bad.lastCheck(k); {
		case !bad:
			others = append(others, k)
		case time.Since(at) < ck.recheckInterval():
			return fmt.Errorf("%w: %s", ErrUnreadable, keyOf(ck.node.Image().RemoteStoreID(), k))
		default:
			suspects = append(suspects, k)
		}
	}
	for _, k := range slices.Concat(suspects, others) {
		err := ck.checkObject(ctx, p, k)
		if remote := p.RemoteLog(); errors.Is(err, errSuperseded) && remote != nil && k.Segment.End <= remote.Start {
			continue // its records have expired
		}
		ck.recordStoreResult(ctx, k, err)
		if err != nil {
			return err
		}
	}
	return nil
}

// requireReleasable is requireIntact for a replica that is about to delete an object's records. It avoids the download
// if another replica has just done that, or the operator relies on the store's checksums.
func (ck *checker) requireReleasable(ctx context.Context, p *replica.Partition, s metadata.RemoteSegment) error {
	img, k := ck.node.Image(), remoteKey(p, s)
	info := partitionOf(img, k)
	download := func() error { return ck.requireIntact(ctx, p, s) }
	switch {
	case info == nil || ck.knownBad()[k] || len(recordedBad(img, info.Replicas, []metadata.RemoteKey{k})) > 0:
		return download()
	case !ck.cfg.Static.Bool(config.RemoteVerifyDownload):
	case len(info.Replicas) == 1:
		return download()
	default:
		if downloaded, err := ck.shared.downloadOnce(ctx, k, download); downloaded {
			return err
		}
	}
	if !ck.indexMatches(ctx, p, k) { // only the records can tell why
		return download()
	}
	ck.recordStoreResult(ctx, k, nil)
	return nil
}

// failedCheck is a check that the store has failed, so that the object's state is unknown.
type failedCheck struct {
	key metadata.RemoteKey
	err error
	at  time.Time
}

// recordStoreResult updates checkError. The success of another object doesn't clear it, because a store can deny access
// to single objects.
func (ck *checker) recordStoreResult(ctx context.Context, k metadata.RemoteKey, err error) {
	switch last := ck.failedCheck.Load(); {
	case err == nil || errors.Is(err, ErrUnreadable) || errors.Is(err, errSuperseded):
		if last != nil && last.key == k {
			ck.failedCheck.CompareAndSwap(last, nil)
		}
	case ctx.Err() == nil:
		if ck.checkError() == nil {
			ck.log.Warn("cannot check an object in tiered storage; keeping its local copy and retrying", "error", err)
		}
		ck.failedCheck.Store(&failedCheck{key: k, err: err, at: time.Now()})
	}
}

// checkError returns the error of a recent failedCheck. An old one is ignored: nothing waits for that object any more.
func (ck *checker) checkError() error {
	last := ck.failedCheck.Load()
	if last == nil || time.Since(last.at) >= ck.recheckInterval() || !isListed(ck.node.Image(), last.key) {
		return nil
	}
	return last.err
}
