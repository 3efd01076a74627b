package clusterlink

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/config"
)

// Names of notes about a topic. The topic's name follows.
const (
	// troubleNote, with the broker's id and a slash, says why that broker doesn't get on with the topic.
	troubleNote = "trouble/"
	// eventNote is the last thing that has happened to the copy and that users should know.
	eventNote = "event/"
)

// lookTime is how often the copier reads the copies' reports.
const lookTime = 100 * time.Millisecond

// copier keeps a fetcher running for each broker of the source that leads a partition which this broker leads, too.
// Its loop owns everything but shared.
type copier struct {
	*link
	copies   map[partition]*partitionCopy
	fetchers map[int32]*runningFetcher
	// troubles are those that the metadata have of this broker, by topic.
	troubles map[string]string
	rate     rate
	// shared is replaced, never changed.
	shared atomic.Pointer[copierView]
}

// copierView is what others may know of a copier.
type copierView struct {
	copies []*partitionCopy
	// topics are the source's newest metadata.
	topics map[string]sourceTopic
}

type runningFetcher struct {
	origins map[*partitionCopy]origin
	stop    func()
}

func newCopier(l *link) *copier {
	c := &copier{link: l, fetchers: map[int32]*runningFetcher{}}
	c.shared.Store(&copierView{})
	return c
}

func (c *copier) run(ctx context.Context) {
	defer c.assign(ctx, nil)
	var index uint64
	var pause time.Duration
	var askAt time.Time
	stale := false
	for {
		news, img := c.news.Wait(), c.Node.Image()
		changed := img.Index != index
		if changed {
			index, stale = img.Index, c.findCopies(img) || stale
		}
		if stale = c.readReports(ctx, img) || stale; stale && !time.Now().Before(askAt) {
			if stale, changed = !c.refresh(ctx, img), true; time.Since(askAt) > longestPause {
				pause = 0
			}
			pause = min(longer(pause), time.Second)
			askAt = time.Now().Add(pause)
		}
		if changed {
			c.assign(ctx, c.origins(img))
		}
		wait := lookTime
		if len(c.copies) == 0 {
			wait = c.interval()
		}
		if !sleep(ctx, wait, news) {
			return
		}
	}
}

// findCopies finds the partitions that this broker has to copy. It returns true if any is new.
func (c *copier) findCopies(img *metadata.Image) (added bool) {
	copies, active := map[partition]*partitionCopy{}, 0
	for _, name := range img.FollowedTopics(c.Name) {
		if state, _ := img.FollowState(name); state != metadata.Following && state != metadata.Promoting {
			continue
		}
		for n, info := range img.Topic(name).Partitions {
			local, err := c.Node.Partition(name, int32(n))
			if err != nil || info.Leader != c.Node.NodeID() {
				continue
			}
			known := c.copies[local.Name()]
			if known == nil || known.local != local {
				known, added = newCopy(local, time.Now()), true
			}
			copies[known.tp] = known
		}
	}
	for _, b := range img.Brokers() {
		if b.Active() {
			active++
		}
	}
	c.copies = copies
	c.rate.set(c.BytesPerSecond / int64(max(active, 1)))
	c.shared.Store(&copierView{slices.Collect(maps.Values(copies)), c.shared.Load().topics})
	return added
}

// readReports passes on what the copies have to say. It returns true if the source's metadata have to be asked for.
func (c *copier) readReports(ctx context.Context, img *metadata.Image) (stale bool) {
	own := troubleNote + strconv.Itoa(int(c.Node.NodeID())) + "/"
	notes, troubles, stops := map[string]string{}, map[string]string{}, map[string]string{}
	for tp, known := range c.copies {
		known.tell(func(r *report) {
			if r.event != "" {
				c.log.Warn("the copy has changed", "topic", tp.Topic, "how", r.event)
				notes[eventNote+tp.Topic] = time.Now().UTC().Format(time.RFC3339) + " " + r.event
			}
			if r.trouble != "" {
				troubles[tp.Topic] = max(troubles[tp.Topic], r.trouble)
			}
			if r.stop != "" {
				stops[tp.Topic] = r.stop
			}
			stale, r.stale, r.event = stale || r.stale, false, ""
		})
	}
	if c.troubles == nil { // those of an earlier process
		c.troubles = img.LinkNotes(c.Name, own)
	}
	for topic := range c.troubles {
		notes[own+topic] = ""
	}
	for topic, trouble := range troubles {
		notes[own+topic] = trouble
	}
	if c.note(ctx, notes) == nil {
		c.troubles = troubles
	}
	for topic, reason := range stops {
		c.stopTopic(ctx, topic, reason)
	}
	return stale
}

// stopTopic ends the copying of a topic, which keeps what it has.
func (l *link) stopTopic(ctx context.Context, topic, reason string) {
	_, err := l.do(ctx, metadata.MoveFollowed{Link: l.Name, Topics: []metadata.MovedTopic{{Name: topic, Reason: reason}},
		From: []metadata.FollowState{metadata.Following, metadata.Promoting}, To: metadata.Stopped})
	if err == nil {
		l.log.Warn("a topic is no longer copied", "topic", topic, "reason", reason)
	}
}

// refresh asks for the source's metadata, and raises this cluster's leader epochs to the source's. It returns false if
// that has to be done again.
func (c *copier) refresh(ctx context.Context, img *metadata.Image) bool {
	names := slices.Sorted(maps.Keys(byTopic(c.copies)))
	if len(names) == 0 {
		return true
	}
	topics, err := c.source.topics(ctx, names)
	if err != nil {
		return false
	}
	c.shared.Store(&copierView{c.shared.Load().copies, topics})
	whole, raised := true, map[string]metadata.SourceTopic{}
	for tp, known := range c.copies {
		t := topics[tp.Topic]
		f, _ := img.Followed(tp.Topic)
		n, r := int(tp.Partition), known.reported()
		switch stop := madeAnew(f, t); {
		case stop != "":
			known.tell(func(r *report) { r.stop = stop })
		case t.err != nil || n >= len(t.leaders) || t.leaders[n] < 0:
			whole = false
			trouble := fmt.Sprintf("partition %d has no leader at the source", n)
			if t.err != nil {
				trouble = inWords(t.err)
			}
			known.tell(func(r *report) { r.trouble = trouble })
		case max(t.epochs[n], r.epoch) > known.local.LeaderEpoch():
			if raised[tp.Topic].Name == "" {
				raised[tp.Topic] = metadata.SourceTopic{Name: tp.Topic, ID: t.id, LeaderEpochs: slices.Clone(t.epochs)}
			}
			raised[tp.Topic].LeaderEpochs[n] = max(t.epochs[n], r.epoch)
		}
	}
	_, err = c.followTopics(ctx, slices.Collect(maps.Values(raised)))
	return whole && err == nil
}

// madeAnew says why a topic of the source is no longer the one that was copied; empty if it is, or may be.
func madeAnew(f metadata.Followed, t sourceTopic) string {
	none := metadata.TopicID{}
	if t.err == nil && t.id != none && f.SourceID != none && t.id != f.SourceID {
		return "it was deleted and made anew at the source; delete the copy to get the new one"
	}
	return ""
}

// origins returns where each copy is fetched, by the source's broker.
func (c *copier) origins(img *metadata.Image) map[int32]map[*partitionCopy]origin {
	all, topics := map[int32]map[*partitionCopy]origin{}, c.shared.Load().topics
	lives := map[string]time.Duration{}
	for tp, known := range c.copies {
		t, n := topics[tp.Topic], int(tp.Partition)
		if t.err != nil || n >= len(t.leaders) || t.leaders[n] < 0 || known.reported().stop != "" {
			continue
		}
		life, ok := lives[tp.Topic]
		if !ok {
			layers := img.Layers(c.Static, c.Node.NodeID(), tp.Topic)
			if life = -1; slices.Contains(layers.List(config.Topic, "cleanup.policy"), "compact") {
				life = time.Duration(min(layers.Long(config.Topic, "delete.retention.ms"), 1<<40)) * time.Millisecond
			}
			lives[tp.Topic] = life
		}
		if all[t.leaders[n]] == nil {
			all[t.leaders[n]] = map[*partitionCopy]origin{}
		}
		all[t.leaders[n]][known] = origin{t.id, t.addresses[t.leaders[n]], t.epochs[n], life}
	}
	return all
}

// assign stops the fetchers whose partitions have changed, and only then starts the new ones: a copy has one owner.
func (c *copier) assign(ctx context.Context, wanted map[int32]map[*partitionCopy]origin) {
	for broker, f := range c.fetchers {
		if !maps.Equal(f.origins, wanted[broker]) {
			f.stop()
			delete(c.fetchers, broker)
		}
	}
	for broker, origins := range wanted {
		if c.fetchers[broker] != nil {
			continue
		}
		copies := slices.SortedFunc(maps.Keys(origins), func(a, b *partitionCopy) int {
			return cmp.Or(cmp.Compare(a.tp.Topic, b.tp.Topic), cmp.Compare(a.tp.Partition, b.tp.Partition))
		})
		for _, known := range copies {
			if known.origin != origins[known] {
				known.origin, known.restUntil = origins[known], time.Time{}
			}
		}
		fetching, cancel := context.WithCancel(ctx)
		var running sync.WaitGroup
		running.Go(func() { c.fetch(fetching, copies) })
		c.fetchers[broker] = &runningFetcher{origins, func() { cancel(); running.Wait() }}
	}
}

// fetch copies partitions that have the same leader at the source, until ctx ends.
func (c *copier) fetch(ctx context.Context, copies []*partitionCopy) {
	conn := &fetchConn{source: c.source, address: copies[0].address}
	defer conn.close()
	f := newFetcher(conn, copies, c.SinceMillis, time.Now)
	for ctx.Err() == nil {
		f.maxBytes = c.rate.fetchBytes()
		bytes, asked := f.round(ctx)
		if pause := c.rate.take(time.Now(), bytes); pause > 0 {
			sleep(ctx, pause, nil)
		} else if !asked {
			sleep(ctx, firstPause/4, nil)
		}
	}
}

// rate keeps a broker's fetchers together below some bytes a second.
type rate struct {
	mu sync.Mutex
	// perSecond is 0 without a limit.
	perSecond int64
	// paidUntil is when the bytes so far have had their time.
	paidUntil time.Time
}

func (r *rate) set(perSecond int64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.perSecond = perSecond
}

// fetchBytes returns how much a fetch should ask for: no more than a quarter of a second's worth.
func (r *rate) fetchBytes() int32 {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.perSecond == 0 {
		return fetchBytes
	}
	return int32(min(max(r.perSecond/4, 1), fetchBytes))
}

// take returns how long to pause after these bytes.
func (r *rate) take(now time.Time, bytes int) time.Duration {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.perSecond == 0 || bytes == 0 {
		return 0
	}
	if r.paidUntil.Before(now) {
		r.paidUntil = now
	}
	r.paidUntil = r.paidUntil.Add(time.Duration(int64(bytes) * int64(time.Second) / r.perSecond))
	return r.paidUntil.Sub(now)
}
