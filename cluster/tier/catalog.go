package tier

import (
	"context"
	"errors"
	"path"
	"reflect"
	"slices"
	"sort"
	"sync/atomic"
	"time"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/base/parallel"
	"github.com/kbroker/kbroker/internal/base/wake"
	"github.com/kbroker/kbroker/internal/objectstore"
)

// publishSpacing is the least time between two updates of the descriptions, so that a burst of changes shares one.
const publishSpacing = 250 * time.Millisecond

// descriptionsPerSweep is how many descriptions a periodic listing of the store downloads.
const descriptionsPerSweep = 16

// describeTimeout is how long a check waits for a missing description to be written.
const describeTimeout = 10 * time.Second

// maxDescriptionDelay is how long the descriptions may wait for a listing of the store before Status reports that.
const maxDescriptionDelay = 5 * time.Minute

var errDescriptionsDelayed = errors.New("the topics' descriptions wait for a slow listing of the object store, so a " +
	"restore may apply earlier configs")

// catalog keeps a description of every tiered topic in the store, while this broker is the sweeper.
type catalog struct {
	*env
	deleter   smallDeleter
	queue     *deletionQueue
	changes   *catalogChanges
	identity  *storeIdentity
	ownership *ownership

	failure failure

	// busy is held while descriptions are written or deleted. It guards the fields below.
	busy lock
	// registered is the store ID whose object in clustersDir this process has written.
	registered string
	// written has the descriptions that this process wrote last.
	written map[metadata.TopicID]*description
	// lastChecked is the last topic whose description checkDescriptions has downloaded.
	lastChecked string
	// emptySince is when a listing first showed no objects in a directory with a tombstone.
	emptySince map[string]time.Time
}

// catalogChanges tells the catalog that the stored descriptions may be outdated.
type catalogChanges struct {
	// dirty is set if the metadata has changed since the descriptions were written.
	dirty atomic.Bool
	// wanted signals a change that shouldn't wait for the next task interval.
	wanted chan struct{}
}

// noteChange marks the descriptions as outdated if a metadata change concerns a tiered topic. New segments can wait,
// because a restore finds them without a description.
func (c *catalogChanges) noteChange(d metadata.Delta, img *metadata.Image) {
	wasTiered := func(t *metadata.TopicInfo) bool {
		return t != nil && len(t.Partitions) > 0 && t.Partitions[0].Remote != nil
	}
	affectsTiered := func(r metadata.ConfigResource) bool {
		if r.Type == metadata.ResourceBroker { // topics inherit its configs
			return img.NumTieredPartitions() > 0
		}
		return r.Type == metadata.ResourceTopic && wasTiered(img.Topic(r.Name))
	}
	urgent := slices.ContainsFunc(d.DeletedTopics, wasTiered) || slices.ContainsFunc(d.Configs, affectsTiered)

	for _, p := range d.Partitions {
		var before *metadata.RemoteLog
		if p.Old != nil {
			before = p.Old.Remote
		}
		after := p.New.Remote
		if after == nil || after == before {
			continue
		}

		c.dirty.Store(true)
		if before == nil || before.Start != after.Start {
			urgent = true
		}
	}

	if urgent {
		c.refresh()
	}
}

// refresh makes the sweeper compare the stored descriptions with the metadata now. That is also needed after a failure
// of the store, which may have returned without the latest writes.
func (c *catalogChanges) refresh() {
	c.dirty.Store(true)
	wake.Signal(c.wanted)
}

// undescribed returns those of the topics that have no intact description. A restore wouldn't find them.
func (ct *catalog) undescribed(
	ctx context.Context, img *metadata.Image, topics []string, stored map[metadata.TopicID][]string,
) ([]string, error) {
	// While deletions are suspended, the stored descriptions are kept on purpose.
	return findUndescribed(ctx, ct.cfg.Store, ct.parallelism, img, topics, stored,
		func(d *description) bool { return !ct.ownership.suspended() && d.hasEarlierConfigs(img) })
}

// Undescribed returns the names of the topics whose description in the store is missing or corrupt. It leaves out the
// topics whose objects are all from a version that wrote no descriptions.
func Undescribed(ctx context.Context, store objectstore.Store, img *metadata.Image) ([]string, error) {
	if img.RemoteStoreID() == "" { // a restored cluster gets its directory when it starts
		return nil, nil
	}
	if err := readMarker(ctx, store, img.RemoteStoreID()); err != nil {
		return nil, err
	}
	listing, err := list(ctx, store, img.RemoteStoreID()+"/"+topicsDir)
	if err != nil {
		return nil, err
	}
	names, err := findUndescribed(ctx, store, parallelRequests, img, uploadedTopics(img), descriptionNames(listing, ""),
		func(d *description) bool { return d.hasEarlierConfigs(img) })
	hasTagged := func(p *metadata.PartitionInfo) bool {
		return !p.Remote.Empty() && slices.ContainsFunc(p.Remote.Segments, tagged)
	}
	return slices.DeleteFunc(names, func(name string) bool {
		return !slices.ContainsFunc(img.Topic(name).Partitions, hasTagged)
	}), err
}

// uploadedTopics returns the names of the topics that have objects, sorted.
func uploadedTopics(img *metadata.Image) []string {
	uploaded := func(p *metadata.PartitionInfo) bool { return p.Remote.Active() && !p.Remote.Empty() }
	return slices.DeleteFunc(slices.Clone(img.TopicNames()), func(name string) bool {
		return !slices.ContainsFunc(img.Topic(name).Partitions, uploaded)
	})
}

func findUndescribed(
	ctx context.Context, store objectstore.Store, parallelism int, img *metadata.Image, topics []string,
	stored map[metadata.TopicID][]string, outdated func(*description) bool,
) ([]string, error) {
	names := slices.Clone(topics) // a name is cleared once its topic is known to be described
	err := parallel.ForEach(ctx, parallelism, len(names), func(_ context.Context, i int) error {
		t := img.Topic(names[i])
		if len(stored[t.ID]) == 0 {
			return nil
		}

		d, err := readDescription(ctx, store, img.RemoteStoreID(), stored[t.ID])
		switch {
		case errors.Is(err, errBadDescription):
			return nil
		case errors.Is(err, objectstore.ErrNotFound): // the sweeper may have just replaced it
			names[i] = ""
			return nil
		case err != nil:
			return err
		}

		wrongName := d.Tiered && d.Name != t.Name
		if !wrongName && !outdated(d) {
			names[i] = ""
		}
		return nil
	})
	return slices.DeleteFunc(names, func(name string) bool { return name == "" }), err
}

// checkDescriptions makes the next call of publish replace the descriptions that weren't found intact. It downloads
// at most limit of them, and continues where the last call ended.
func (ct *catalog) checkDescriptions(ctx context.Context, s *surveyed, limit int) {
	if ct.busy.acquire(ctx) != nil {
		return
	}
	defer ct.busy.release()
	all, stored := uploadedTopics(s.img), descriptionNames(s.objects, topicsDir+"/")
	next := sort.Search(len(all), func(i int) bool { return all[i] > ct.lastChecked })
	var chosen []string
	for n, name := range slices.Concat(all[next:], all[:next]) {
		if n < limit {
			ct.lastChecked = name
		}
		if n < limit || len(stored[s.img.Topic(name).ID]) == 0 {
			chosen = append(chosen, name)
		}
	}
	// After an error, the names include the unchecked topics, and publish reports it if the store keeps failing.
	names, _ := ct.undescribed(ctx, s.img, chosen, stored)
	for _, name := range names {
		delete(ct.written, s.img.Topic(name).ID)
		ct.registered = "" // what has damaged the descriptions may have removed that object too
		ct.changes.dirty.Store(true)
	}
}

// awaitDescriptions waits for the sweeper to describe the named topics again, and reports the outcome.
func (ct *catalog) awaitDescriptions(ctx context.Context, img *metadata.Image, topics []string, report *Report) error {
	var left []string
	for deadline := time.Now().Add(describeTimeout); ; {
		listing, err := ct.listSmall(ctx, img.RemoteStoreID()+"/"+topicsDir)
		if err != nil {
			return err
		}
		if left, err = ct.undescribed(ctx, img, topics, descriptionNames(listing, "")); err != nil {
			return err
		}
		if len(left) == 0 || time.Now().After(deadline) || !wake.Sleep(ctx, publishSpacing) {
			break
		}
	}
	for _, name := range topics {
		if slices.Contains(left, name) {
			report.Problems = append(report.Problems, name+": the topic's description, which a restore needs, is "+
				"missing, outdated or corrupt. kbroker status shows why it can't be written")
		} else {
			report.Done = append(report.Done, name+": wrote the topic's description, which was missing, outdated or corrupt")
		}
	}
	return nil
}

// publishLoop keeps the descriptions up to date while this broker is the sweeper, until ctx is done.
func (ct *catalog) publishLoop(ctx context.Context) {
	var waitingSince time.Time
	for {
		select {
		case <-ctx.Done():
			return
		case <-ct.changes.wanted:
		case <-time.After(ct.interval):
		}
		switch {
		case !ct.queue.active.Load() || ct.queue.surveyed.Load() || !ct.changes.dirty.Load() || !ct.identity.verified():
			waitingSince = time.Time{}
		case waitingSince.IsZero():
			waitingSince = time.Now()
		case time.Since(waitingSince) >= maxDescriptionDelay:
			ct.failure.set(errDescriptionsDelayed)
		}
		if !ct.queue.active.Load() {
			ct.failure.clear()
		} else if ct.queue.surveyed.Load() && ct.changes.dirty.Load() {
			_ = ct.publish(ctx) // publish logs its own errors
			wake.Sleep(ctx, min(ct.interval, publishSpacing))
		}
	}
}

// onSweeperChanged forgets the error that this broker has had as the sweeper.
func (ct *catalog) onSweeperChanged() { ct.failure.clear() }

// publish writes the descriptions that are out of date. The store must have been surveyed.
func (ct *catalog) publish(ctx context.Context) error {
	if err := ct.busy.acquire(ctx); err != nil {
		return err
	}
	defer ct.busy.release()
	if !ct.changes.dirty.Swap(false) {
		return nil
	}
	err := ct.writeDescriptions(ctx)
	if err != nil || ct.ownership.suspended() {
		ct.changes.dirty.Store(true)
	}
	if err == nil {
		ct.failure.clear()
	} else if ctx.Err() == nil && ct.failure.set(err) {
		ct.log.Warn("cannot describe the tiered topics in the object store; retrying", "error", err)
	}
	return err
}

func (ct *catalog) writeDescriptions(ctx context.Context) error {
	storeID, err := ct.identity.verify(ctx)
	if err == nil { // writes succeed even if a directory was unmounted
		err = ct.identity.checkMarker(ctx, storeID)
	}
	if err != nil {
		return err
	}
	// The listing comes first, so that img is newer than every description that it replaces.
	dir := storeID + "/" + topicsDir
	objects, err := ct.listSmall(ctx, dir)
	if err != nil {
		return err
	}
	claimed, err := ct.ownership.checkClaims(ctx, renewClaim)
	if err != nil && !errors.Is(err, ErrSharedStore) && !errors.Is(err, ErrTakenOver) {
		return err
	}
	img, stored := ct.node.Image(), descriptionNames(objects, "")
	// After a rollback, the stored descriptions are the newer ones, and a reattachment needs them.
	keepStored := ct.ownership.suspended() || !ct.queue.surveyed.Load()
	if ct.registered != storeID || len(stored) < len(ct.written) { // what has removed descriptions may have removed it too
		if err := putSmall(ctx, ct.cfg.Store, clusterKey(storeID), []byte(clusterText)); err != nil {
			return err
		}
		ct.registered = storeID
	}
	current := map[metadata.TopicID]*description{}
	var outdated []*description
	for _, d := range ct.describe(img, claimed.token) {
		last := ct.written[d.id]
		switch {
		case last != nil && slices.Equal(stored[d.id], []string{descriptionName(d.id, last.Index)}) &&
			reflect.DeepEqual(last.topicState, d.topicState):
			current[d.id] = last
		case keepStored && len(stored[d.id]) > 0:
			ct.changes.dirty.Store(true)
		default:
			current[d.id], outdated = d, append(outdated, d)
		}
	}
	err = parallel.ForEach(ctx, ct.parallelism, len(outdated), func(_ context.Context, i int) error {
		return ct.replaceDescription(ctx, dir, outdated[i], stored[outdated[i].id])
	})
	if err == nil && len(outdated) > 0 {
		err = ct.identity.checkMarker(ctx, storeID)
	}
	if err != nil {
		for _, d := range outdated {
			delete(current, d.id)
		}
	}
	ct.written = current
	return err
}

// ensureDescribed writes a topic's description if the sweeper hasn't yet. A leader calls it before a partition's first
// upload, because objects without a description can be neither restored nor reattached.
func (ct *catalog) ensureDescribed(ctx context.Context, storeID string, topic metadata.TopicID) error {
	dir := storeID + "/" + topicsDir
	objects, err := ct.listSmall(ctx, dir)
	if err != nil {
		return err
	}
	var firstIndex uint64
	if names := descriptionNames(objects, "")[topic]; len(names) > 0 {
		stored, err := readDescription(ctx, ct.cfg.Store, storeID, names)
		replaced := errors.Is(err, objectstore.ErrNotFound) || errors.Is(err, errBadDescription)
		described, failed := err == nil && stored.Tiered, err != nil && !replaced
		if described || failed {
			return err
		}
		if err == nil { // the new description must sort last, even if the metadata was rolled back
			firstIndex = stored.Index + 1
		}
	}
	img := ct.node.Image()
	t := img.TopicByID(topic)
	if t == nil {
		return errSuperseded
	}
	claim := ""
	if claims := img.RemoteStoreClaims(); len(claims) > 0 {
		claim = claims[len(claims)-1]
	}
	d := ct.describeOne(img, claim, t.ID)
	d.Index = max(d.Index, firstIndex)
	return ct.replaceDescription(ctx, dir, d, nil)
}

// describeOne returns the description of a topic, which may have been deleted.
func (ct *catalog) describeOne(img *metadata.Image, claim string, id metadata.TopicID) *description {
	d := &description{ClusterID: img.ClusterID, Index: img.Index, Claim: claim, WrittenMillis: ct.cfg.Clock.NowMillis(),
		id: id}
	if t := img.TopicByID(id); t != nil {
		d.topicState = describeTopic(t, img.Layers(ct.cfg.Static, ct.node.NodeID(), t.Name))
	}
	return d
}

// describe returns the descriptions of all topics that are or were tiered.
func (ct *catalog) describe(img *metadata.Image, claim string) (all []*description) {
	for _, name := range img.TopicNames() {
		if t := img.Topic(name); len(t.Partitions) > 0 && t.Partitions[0].Remote != nil {
			all = append(all, ct.describeOne(img, claim, t.ID))
		}
	}
	for _, dir := range img.Tombstones() {
		if id, ok := parseTopicDir(dir); ok && img.TopicByID(id) == nil {
			all = append(all, ct.describeOne(img, claim, id))
		}
	}
	return all
}

func (ct *catalog) replaceDescription(ctx context.Context, dir string, d *description, earlier []string) error {
	name := descriptionName(d.id, d.Index)
	err := putSmall(ctx, ct.cfg.Store, dir+"/"+name, d.encode())
	if errors.Is(err, errForgedResponse) && ct.isOvertaken(ctx, dir, d, earlier) {
		err = nil
	}
	if err != nil {
		return err
	}
	for _, old := range earlier {
		if old == name {
			continue
		}
		if err := ct.deleter.deleteSmall(ctx, dir+"/"+old); err != nil {
			return err
		}
	}
	return nil
}

// isOvertaken reports whether another writer has just replaced d with a description that is at least as recent. The
// sweeper and the leaders of a new topic write at the same time.
func (ct *catalog) isOvertaken(ctx context.Context, dir string, d *description, earlier []string) bool {
	own := descriptionName(d.id, d.Index)
	for range maxInspections {
		listing, err := ct.listSmall(ctx, dir)
		names := slices.DeleteFunc(descriptionNames(listing, "")[d.id], func(name string) bool {
			outdated := name != own && slices.Contains(earlier, name)
			return name < own || outdated
		})
		if err != nil || len(names) == 0 {
			return false
		}
		if _, err = readDescription(ctx, ct.cfg.Store, path.Dir(dir), names); !errors.Is(err, objectstore.ErrNotFound) {
			return err == nil
		}
	}
	return false
}

// removeTombstones removes the tombstones and descriptions of directories that have been empty for a whole listing
// interval. An upload that was in progress at the deletion has arrived by then. After a failure, the next listing tries
// again.
func (ct *catalog) removeTombstones(ctx context.Context, s *surveyed) {
	tombstones := s.img.Tombstones()
	if len(tombstones) == 0 || ct.ownership.suspended() || ct.busy.acquire(ctx) != nil {
		return
	}
	defer ct.busy.release()
	occupied := map[string]bool{}
	for _, k := range s.garbage {
		occupied[metadata.TopicDir(k.Topic)], occupied[partitionDir(k)] = true, true
		occupied[objectTombstone(k)] = true
	}
	for _, dir := range awaitingTakeOver(s.img) {
		occupied[dir] = true
	}
	stored, emptySince := descriptionNames(s.objects, topicsDir+"/"), map[string]time.Time{}
	var expired []string
	for _, dir := range tombstones {
		since, known := ct.emptySince[dir]
		switch {
		case occupied[dir]:
		case !known:
			emptySince[dir] = time.Now()
		case time.Since(since) >= ct.listingInterval() && ct.deleteDescriptions(ctx, s.img, dir, stored) == nil:
			expired = append(expired, dir)
		default:
			emptySince[dir] = since
		}
	}
	ct.emptySince = emptySince
	if len(expired) > 0 {
		_ = ct.do(ctx, metadata.ChangeTombstones{Remove: expired})
	}
}

func (ct *catalog) deleteDescriptions(
	ctx context.Context, img *metadata.Image, dir string, stored map[metadata.TopicID][]string,
) (err error) {
	if id, ok := parseTopicDir(dir); ok && img.TopicByID(id) == nil {
		for _, name := range stored[id] {
			key := img.RemoteStoreID() + "/" + topicsDir + "/" + name
			err = errors.Join(err, ct.deleter.deleteSmall(ctx, key))
		}
	}
	return err
}
