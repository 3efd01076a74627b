package clusterlink

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/cluster/metadata"
)

const (
	// promotionLook is how often a promotion asks both sides for their ends.
	promotionLook = 50 * time.Millisecond
	// forcedAskTime is how long a forced promotion waits for a source that may be gone.
	forcedAskTime = 2 * time.Second
	// adoptionTime is how long sealed topics wait for the coordinators to take over transactional ids.
	adoptionTime = 5 * time.Second
)

// handOver is what the steward knows of a promotion under way. Another steward begins its count anew.
type handOver struct {
	metadata.Promotion
	// ends are the source's, which haven't moved since still.
	ends  map[partition]int64
	still time.Time
	// waitsFor is why the last attempt didn't seal.
	waitsFor string
}

// promoteTopics takes topics from Promoting to Promoted while this broker is the steward, and ends a link that is
// ending.
func (l *link) promoteTopics(ctx context.Context) {
	underWay := map[metadata.Promotion]*handOver{}
	for {
		news, img := l.news.Wait(), l.Node.Image()
		wait := l.interval()
		if l.isSteward(img) && l.promoteOnce(ctx, img, underWay) {
			wait = promotionLook
		}
		if !sleep(ctx, wait, news) {
			return
		}
	}
}

// promoteOnce takes each promotion a step on. It returns false if there is nothing to do.
func (l *link) promoteOnce(ctx context.Context, img *metadata.Image, underWay map[metadata.Promotion]*handOver) bool {
	promoting, sealed, copies := map[metadata.Promotion][]string{}, []string(nil), []metadata.MovedTopic(nil)
	for _, name := range img.FollowedTopics(l.Name) {
		switch state, _ := img.FollowState(name); state {
		case metadata.Promoting:
			f, _ := img.Followed(name)
			promoting[f.Promotion] = append(promoting[f.Promotion], name)
		case metadata.Sealed:
			sealed = append(sealed, name)
		case metadata.Following, metadata.Stopped:
			copies = append(copies, metadata.MovedTopic{Name: name})
		}
	}
	maps.DeleteFunc(underWay, func(p metadata.Promotion, _ *handOver) bool { return promoting[p] == nil })
	var failures []error
	for p, topics := range promoting {
		if underWay[p] == nil {
			underWay[p] = &handOver{Promotion: p}
		}
		failures = append(failures, l.advance(ctx, underWay[p], topics))
	}
	if len(sealed) > 0 {
		failures = append(failures, l.open(ctx, img, sealed))
	}
	switch {
	case l.Ending && len(copies) > 0:
		failures = append(failures, l.force(ctx, copies, "the link was stopped"))
	case l.Ending && len(promoting)+len(sealed) == 0:
		_, err := l.do(ctx, metadata.RemoveLink{Name: l.Name})
		failures = append(failures, err)
	}
	if err := errors.Join(failures...); err != nil && ctx.Err() == nil {
		l.log.Debug("a promotion tries again", "error", err)
	}
	return l.Ending || len(promoting)+len(sealed) > 0
}

// force begins a promotion that takes what is here and doesn't ask the source.
func (l *link) force(ctx context.Context, topics []metadata.MovedTopic, why string) error {
	_, err := l.do(ctx, metadata.MoveFollowed{Link: l.Name, Topics: topics, To: metadata.Promoting,
		From:      []metadata.FollowState{metadata.Following, metadata.Stopped},
		Promotion: metadata.Promotion{BegunMillis: time.Now().UnixMilli(), Force: true, Why: why}})
	return err
}

// advance seals the topics if that is safe or forced, and gives up at the deadline.
func (l *link) advance(ctx context.Context, h *handOver, topics []string) error {
	move := metadata.MoveFollowed{Link: l.Name, From: []metadata.FollowState{metadata.Promoting}, To: metadata.Sealed,
		Promotion: h.Promotion}
	var err error
	switch {
	case h.Force:
		move.Topics, err = l.takeWhatIsHere(ctx, h, topics)
	case l.Ending || time.Now().UnixMilli() > h.DeadlineMillis:
		move.To = metadata.Following
		for _, name := range topics {
			move.Topics = append(move.Topics, metadata.MovedTopic{Name: name, Reason: notPromoted + h.waitsFor})
		}
	default:
		deadline := time.UnixMilli(h.DeadlineMillis)
		asking, cancel := context.WithDeadline(ctx, deadline)
		defer cancel()
		move.Topics, err = l.takeAll(asking, h, topics)
		if err != nil && (time.Now().Before(deadline) || h.waitsFor == "") { // an attempt that is cut short says little
			h.waitsFor = err.Error()
		}
	}
	if err != nil {
		return err
	}
	_, err = l.do(ctx, move)
	return err
}

// notPromoted begins the reason of a topic whose last promotion failed.
const notPromoted = "not promoted: "

// takeAll returns the topics' ends once nothing is only at the source any more. Otherwise its error says what is.
func (l *link) takeAll(ctx context.Context, h *handOver, topics []string) ([]metadata.MovedTopic, error) {
	partitions := partitionsOf(l.Node.Image(), topics)
	if err := l.standsStill(ctx, h, partitions); err != nil {
		return nil, err
	}
	here := l.listHere(ctx, partitions, latest)
	for tp, end := range h.ends {
		switch own := here[tp]; {
		case own.err != nil:
			return nil, fmt.Errorf("%v here: %w", tp, own.err)
		case own.offset != end:
			return nil, fmt.Errorf("%v ends at %d here, and at %d at the source", tp, own.offset, end)
		}
	}
	if err := l.lastLook(ctx, topics); err != nil {
		return nil, err
	}
	if err := l.standsStill(ctx, h, partitions); err != nil { // the last look has taken time
		return nil, err
	}
	return movedTopics(l.Node.Image(), topics, here), nil
}

// standsStill returns nil if nobody has written at the source for the quiet time, and no transaction is open there.
func (l *link) standsStill(ctx context.Context, h *handOver, partitions map[partition]int32) error {
	stable := listing{partitions: partitions, timestamp: latest, committed: true}.ask(ctx, l.source)
	ends := listing{partitions: partitions, timestamp: latest}.ask(ctx, l.source)
	next := make(map[partition]int64, len(ends))
	var open error
	written := ""
	for tp, end := range ends {
		if err := errors.Join(end.err, stable[tp].err); err != nil {
			return fmt.Errorf("%v at the source: %s", tp, strings.Split(inWords(err), "\n")[0])
		}
		if stable[tp].offset < end.offset {
			open = fmt.Errorf("%v has an open transaction at the source, from offset %d on", tp, stable[tp].offset)
		}
		if before, known := h.ends[tp]; known && before != end.offset {
			written = max(written, tp.String())
		}
		next[tp] = end.offset
	}
	if !maps.Equal(h.ends, next) {
		h.ends, h.still = next, time.Now()
	}
	quiet := time.Duration(h.QuietMillis) * time.Millisecond
	switch {
	case written != "":
		return fmt.Errorf("somebody still writes to %s at the source", written)
	case open != nil:
		return open
	case time.Since(h.still) < quiet && strings.HasPrefix(h.waitsFor, "somebody still"):
		return errors.New(h.waitsFor)
	case time.Since(h.still) < quiet:
		return fmt.Errorf("the source's ends haven't stood still for %v yet", quiet)
	}
	return nil
}

// lastLook copies what belongs to the topics once more: partitions, epochs, settings, offsets and transactional ids.
func (l *link) lastLook(ctx context.Context, topics []string) error {
	if _, err := l.syncTopics(ctx); err != nil {
		return fmt.Errorf("topics: %s", inWords(err))
	}
	img := l.Node.Image()
	if l.Groups {
		if err := l.syncGroups(ctx, topics, false); err != nil && !denied(err) {
			return fmt.Errorf("groups: %s", inWords(err))
		}
	}
	if err := l.noteTransactions(ctx, partitionsOf(img, topics)); err != nil {
		return fmt.Errorf("transactional ids: %s", inWords(err))
	}
	return nil
}

// denied says whether the source refuses for a right that the link's user lacks. Waiting wouldn't help.
func denied(err error) bool {
	return errors.Is(err, kerr.GroupAuthorizationFailed) || errors.Is(err, kerr.ClusterAuthorizationFailed) ||
		errors.Is(err, kerr.TransactionalIDAuthorizationFailed) || errors.Is(err, kerr.TopicAuthorizationFailed)
}

// takeWhatIsHere returns the topics' ends here, with what they lack as far as the source still says.
func (l *link) takeWhatIsHere(ctx context.Context, h *handOver, topics []string) ([]metadata.MovedTopic, error) {
	img := l.Node.Image()
	partitions := partitionsOf(img, topics)
	var source map[partition]listed
	if h.Why == "" {
		asking, cancel := context.WithTimeout(ctx, forcedAskTime)
		source = listing{partitions: partitions, timestamp: latest}.ask(asking, l.source)
		_ = l.lastLook(asking, topics) // as far as the source answers
		cancel()
	}
	here := l.listHere(ctx, partitions, latest)
	for tp, end := range here {
		if end.err != nil {
			return nil, fmt.Errorf("%v here: %w", tp, end.err)
		}
	}
	moved := movedTopics(img, topics, here)
	for i := range moved {
		t := &moved[i]
		switch err := source[partition{Topic: t.Name}].err; {
		case h.Why != "":
			t.Reason = h.Why
		case err != nil:
			t.Reason = fmt.Sprintf("forced; the source doesn't say what it has after offsets %v: %s",
				t.Ends[:min(len(t.Ends), partitionsNamed)], inWords(err))
		case lacking(t.Name, t.Ends, source) != "":
			t.Reason = "forced; " + lacking(t.Name, t.Ends, source)
		}
	}
	return moved, nil
}

// movedTopics returns topics with their ends. One that has got partitions since has too few, and is refused.
func movedTopics(img *metadata.Image, topics []string, ends map[partition]listed) (moved []metadata.MovedTopic) {
	for _, name := range topics {
		t := metadata.MovedTopic{Name: name}
		for n := range img.Topic(name).Partitions {
			if end, ok := ends[partition{Topic: name, Partition: int32(n)}]; ok {
				t.Ends = append(t.Ends, end.offset)
			}
		}
		moved = append(moved, t)
	}
	return moved
}

// open lets clients write to sealed topics. Before that it ends what the source has left open: its transactions, and
// offsets beyond the end, which would skip new records.
func (l *link) open(ctx context.Context, img *metadata.Image, topics []string) error {
	move := metadata.MoveFollowed{Link: l.Name, From: []metadata.FollowState{metadata.Sealed}, To: metadata.Promoted}
	partitions, forced, recent := map[partition]int32{}, false, false
	for _, name := range topics {
		f, _ := img.Followed(name)
		forced = forced || f.Promotion.Force
		recent = recent || time.Duration(l.Node.WallMillis()-f.SealedMillis)*time.Millisecond < adoptionTime
		for n, p := range img.Topic(name).Partitions {
			partitions[partition{Topic: name, Partition: int32(n)}] = p.LeaderEpoch
		}
		move.Topics = append(move.Topics, metadata.MovedTopic{Name: name})
	}
	ends := l.listHere(ctx, partitions, latest) // in the seal's epoch, so no leader copies any more
	for tp, end := range ends {
		if end.err != nil {
			return fmt.Errorf("%v: %w", tp, end.err)
		}
	}
	if err := l.abortTransactions(ctx, partitions); err != nil {
		return err
	}
	if forced && l.Groups {
		if err := l.cutOffsets(ctx, ends); err != nil {
			return err
		}
	}
	if recent && len(img.LinkNotes(l.Name, transactionNote)) > 0 {
		return errors.New("transactional ids are still being taken over")
	}
	_, err := l.do(ctx, move)
	if err == nil {
		l.log.Info("topics are promoted", "topics", topics[:min(len(topics), partitionsNamed)], "count", len(topics))
	}
	return err
}

// cutOffsets lowers offsets that are beyond the ends. There are such only where a copy was cut back.
func (l *link) cutOffsets(ctx context.Context, ends map[partition]listed) error {
	img := l.Node.Image()
	if img.Topic(metadata.ConsumerOffsetsTopic) == nil {
		return nil
	}
	for _, b := range slices.DeleteFunc(img.Brokers(), func(b *metadata.BrokerInfo) bool { return b.Fenced }) {
		listed, err := (&kmsg.ListGroupsRequest{Version: 4}).RequestWith(ctx, ownBroker{l.Service, b.ID})
		if err != nil {
			return err
		}
		for _, g := range listed.Groups {
			if g.GroupState != "Empty" || g.ProtocolType == "share" {
				continue // members notice by the epoch
			}
			coordinator, has, err := l.offsetsHere(ctx, g.Group)
			if err != nil {
				return err
			}
			lowered := groupOffsets{}
			for tp, o := range has {
				if end, ok := ends[tp]; ok && o.offset > end.offset {
					lowered[tp] = committed{end.offset, o.metadata}
				}
			}
			if err := commit(ctx, coordinator, g.Group, lowered); err != nil {
				return err
			}
		}
	}
	return nil
}
