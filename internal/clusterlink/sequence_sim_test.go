package clusterlink

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/sim/seeds"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// The names that a sequence uses. There are few, so that they are reused.
var (
	sequenceTopics = []string{"orders", "audit", "stock"}
	sequenceGroups = []string{"billing", "shipping"}
)

// sequence runs generated commands and client actions on a link, one at a time, and checks three promises:
//
//  1. Without --force or --accept-loss, promote and stop don't succeed if a selected record was never copied or
//     reported.
//  2. A group's first join here starts at the source's offset, unless it was committed here or the status reported a
//     problem.
//  3. A topic that is deleted after a completed promotion returns only with a next wave or resume.
//
// The source is always reachable. TestSimulation_promotion_succeeds_only_if_nothing_is_missing covers failures and
// concurrency.
type sequence struct {
	*world
	model
	rng    *rand.Rand
	serial int
	trace  []string
	// backup and backupModel are from the latest backup, if there is one.
	backup      *worldBackup
	backupModel model
	ended       bool
	checks      map[string]int
}

// model is what the operator has done and has been told.
type model struct {
	// accepted has the values that the source had when a loss was accepted. discarded has the source's IDs of the
	// promoted topics that were deleted here.
	accepted  map[string]bool
	discarded map[metadata.TopicID]bool
	// used has the groups that have joined or were reset here while the link was copying groups. rehearsed has those that
	// committed here while it was not.
	used, rehearsed map[string]bool
	// doubted has the groups whose offsets here the link may not take for its copies: it has stopped copying groups, or
	// the source has deleted the group's offsets.
	doubted map[string]bool
	// complete is set from a completed promotion until the next wave. wave is the selection at that promotion, and sealed
	// is when its last topic was sealed. deleted has the topics that were deleted while complete was set.
	complete bool
	wave     selection
	sealed   int64
	deleted  map[string]bool
}

func (m model) clone() model {
	m.accepted, m.discarded, m.deleted = maps.Clone(m.accepted), maps.Clone(m.discarded), maps.Clone(m.deleted)
	m.used, m.rehearsed, m.doubted = maps.Clone(m.used), maps.Clone(m.rehearsed), maps.Clone(m.doubted)
	return m
}

func TestSimulation_sequences_of_commands_keep_the_promises_of_a_link(t *testing.T) {
	checks, n := map[string]int{}, seeds.CountOr(testkit.Sample(300))
	seeds.Each(t, n, func(t *testing.T, seed uint64) {
		inWorld(t, func(_ *testing.T, w *world) {
			s := &sequence{world: w, rng: rand.New(rand.NewPCG(seed, 2)), checks: checks, model: model{
				accepted: map[string]bool{}, discarded: map[metadata.TopicID]bool{}, used: map[string]bool{},
				rehearsed: map[string]bool{}, doubted: map[string]bool{}, deleted: map[string]bool{}}}
			s.run()
			w.logDigest()
		})
	})
	t.Logf("checks: %v", checks)
	if n >= 100 && len(checks) < 4 {
		t.Error("a promise was never checked")
	}
}

func (s *sequence) run() {
	s.source.write("orders", 0, "first", "second", "third")
	s.source.commit("billing", "orders", 0, 1)
	s.source.commit("shipping", "orders", 0, 2)
	a := Start{Interval: pick(s.rng, "1s", "1s", "1h"), NoGroups: s.rng.IntN(3) == 0, Forward: s.rng.IntN(4) == 0}
	s.logf("start %s", asJSON(a))
	s.start(a)

	steps := []struct {
		weight int
		run    func()
	}{
		{10, s.produceAtSource}, {3, s.produceHere}, {5, s.createAtSource}, {1, s.createHere}, {1, s.deleteAtSource},
		{6, s.deleteHere}, {10, s.commitAtSource}, {2, s.deleteGroupAtSource}, {9, s.join}, {1, s.resetHere},
		{4, s.updateSelection}, {4, s.toggleGroups}, {1, s.pause}, {4, s.resumeLink}, {7, s.promoteTopics},
		{2, s.recoverRecords}, {2, s.takeBackup}, {2, s.restoreBackup}, {1, s.stop},
	}
	var weighted []func()
	for _, step := range steps {
		weighted = append(weighted, slices.Repeat([]func(){step.run}, step.weight)...)
	}
	for i := 0; i < 30 && !s.ended; i++ {
		pick(s.rng, weighted...)()
		time.Sleep(pick(s.rng, 50*time.Millisecond, 1200*time.Millisecond))
		s.checkDeletedTopics()
	}
	if !s.ended {
		s.stop()
	}
}

func pick[T any](rng *rand.Rand, among ...T) T { return among[rng.IntN(len(among))] }

func (s *sequence) logf(format string, args ...any) {
	s.trace = append(s.trace, fmt.Sprintf(format, args...))
}

func (s *sequence) failf(format string, args ...any) {
	s.t.Fatalf("%s\nafter:\n%s", fmt.Sprintf(format, args...), strings.Join(s.trace, "\n"))
}

func (s *sequence) spec() metadata.Link {
	l, _ := s.Image().Link("prod")
	return l
}

// sourceValues returns the ID and values of a topic at the source. The ID is zero if the topic doesn't exist.
func (s *sequence) sourceValues(topic string) (id metadata.TopicID, values []string) {
	s.source.change(func() {
		if t := s.source.topics[topic]; t != nil {
			id, values = t.id, s.valuesOf(t.partitions[0].log)
		}
	})
	return id, values
}

// The steps use only partition 0 of each topic.

func (s *sequence) produceAtSource() {
	topic := pick(s.rng, sequenceTopics...)
	if id, _ := s.sourceValues(topic); id != (metadata.TopicID{}) {
		s.serial++
		s.logf("produce %d to %s at the source", s.serial, topic)
		s.source.write(topic, 0, fmt.Sprint(s.serial))
	}
}

func (s *sequence) produceHere() {
	if topic := pick(s.rng, sequenceTopics...); s.Image().Topic(topic) != nil {
		s.serial++
		s.logf("produce %d to %s here: %v", s.serial, topic, (<-s.produce(1, topic, 0, record(fmt.Sprint(s.serial)))).err)
	}
}

func (s *sequence) createAtSource() {
	topic := pick(s.rng, sequenceTopics...)
	if id, _ := s.sourceValues(topic); id == (metadata.TopicID{}) {
		s.serial++
		s.logf("create %s at the source, with %d", topic, s.serial)
		s.source.create(topic, 1)
		s.source.write(topic, 0, fmt.Sprint(s.serial))
	}
}

func (s *sequence) createHere() {
	topic := pick(s.rng, sequenceTopics...)
	if free := s.service().ClaimTopics(s.t.Context(), []string{topic}, false); len(free) > 0 {
		s.logf("create %s here", topic)
		s.createLocal(topic)
	}
}

func (s *sequence) deleteAtSource() {
	topic := pick(s.rng, sequenceTopics...)
	s.logf("delete %s at the source", topic)
	s.source.deleteTopic(topic)
	s.doubt(sequenceGroups...)
}

func (s *sequence) deleteHere() {
	topic := pick(s.rng, sequenceTopics...)
	f, _ := s.Image().MirrorTopic(topic)
	if s.Image().Topic(topic) == nil || f.State.IsMirror() && f.State != metadata.Stopped {
		return // a running mirror is read-only
	}
	s.logf("delete %s here (%s)", topic, f.State)
	s.deleteLocal(topic)
	if f.State == metadata.Promoted {
		s.discarded[f.SourceID] = true
		s.deleted[topic] = s.complete
	}
}

// commitAtSource advances or rewinds a group.
func (s *sequence) commitAtSource() {
	group, topic := pick(s.rng, sequenceGroups...), pick(s.rng, sequenceTopics...)
	if _, values := s.sourceValues(topic); len(values) > 0 {
		offset := s.rng.Int64N(int64(len(values)) + 1)
		s.logf("commit %s at %d of %s at the source", group, offset, topic)
		s.source.commit(group, topic, 0, offset)
	}
}

func (s *sequence) deleteGroupAtSource() {
	group := pick(s.rng, sequenceGroups...)
	s.logf("delete %s at the source", group)
	s.source.change(func() { delete(s.source.groups, group) })
	s.doubt(group)
}

func (s *sequence) doubt(groups ...string) {
	for _, group := range groups {
		s.doubted[group] = true
	}
}

// join lets a member join here, read a topic to its end, and leave.
func (s *sequence) join() {
	group, topic := pick(s.rng, sequenceGroups...), pick(s.rng, sequenceTopics...)
	if s.Image().Topic(topic) == nil {
		return
	}
	reported := s.reportsProblem(group)
	joined := s.joins(group, 2*time.Second)
	s.logf("join %s for %s: %t, with %v", group, topic, joined, s.offsets(group))
	if !joined {
		time.Sleep(abandonedAfter + time.Second)
		return
	}

	if rehearses := !s.spec().Groups || s.spec().Restored; rehearses {
		s.rehearsed[group] = true
	} else {
		// The rewind of a doubted group isn't copied. If the join is the first to see it, it is reported afterwards.
		reported = reported || s.doubted[group] && s.reportsProblem(group)
		if !s.used[group] && !reported {
			s.checkOffsets(group)
		}
		s.used[group] = true
	}
	s.commitAsMember(group, partition{Topic: topic}, int64(len(s.values(topic, 0))))
}

func (s *sequence) reportsProblem(group string) bool {
	return slices.ContainsFunc(s.status().Groups, func(g GroupStatus) bool {
		return g.Name == group && g.State.IsProblem()
	})
}

// checkOffsets checks promise 2.
func (s *sequence) checkOffsets(group string) {
	atSource := map[partition]int64{}
	s.source.change(func() {
		if g := s.source.groups[group]; g != nil {
			maps.Copy(atSource, g.offsets)
		}
	})
	for _, topic := range s.Image().LinkState("prod").TopicsIn(metadata.Following, metadata.Promoted) {
		f, _ := s.Image().MirrorTopic(topic)
		if id, _ := s.sourceValues(topic); id != f.SourceID {
			continue
		}
		want, committed := atSource[partition{Topic: topic}]
		got, copied := s.offsets(group)[partition{Topic: topic}]
		if f.State == metadata.Promoted {
			want = min(want, f.Ends[0])
		}
		// The link removes only the copy of a whole group, and only from mirrors.
		wasDeleted := len(atSource) == 0 && f.State == metadata.Following && !s.rehearsed[group]
		if !committed && !wasDeleted {
			continue
		}
		s.checks["join"]++
		if got != want || copied != committed {
			s.failf("promise 2: %s starts at offset %d (%t) of %s, and the source has %d (%t)", group, got, copied, topic,
				want, committed)
		}
	}
}

// resetHere commits an offset as a client that isn't a member.
func (s *sequence) resetHere() {
	group := pick(s.rng, sequenceGroups...)
	if s.Image().Topic("orders") == nil {
		return
	}
	offset := s.rng.Int64N(int64(len(s.values("orders", 0))) + 1)
	s.logf("reset %s to %d of orders here", group, offset)
	s.commitHere(group, offset)
	s.rehearsed[group] = true
	s.used[group] = s.used[group] || s.spec().Groups
}

func (s *sequence) updateSelection() {
	var some []string
	for _, topic := range sequenceTopics {
		if s.rng.IntN(3) == 0 {
			some = append(some, topic)
		}
	}
	u := pick(s.rng, Update{Topics: &some}, Update{Exclude: &some})
	s.logf("update %s: %v", asJSON(u), s.update(u))
}

func (s *sequence) toggleGroups() {
	s.doubt(sequenceGroups...)
	u := Update{NoGroups: new(s.spec().Groups)}
	s.logf("update %s: %v", asJSON(u), s.update(u))
}

func (s *sequence) pause() { s.logf("pause: %v", s.service().Pause(s.t.Context(), "prod")) }

func (s *sequence) resumeLink() {
	if len(s.Image().MirrorTopics("prod")) == 0 {
		s.complete = false
		clear(s.deleted)
		clear(s.used)
	}
	s.logf("resume: %v", s.resume())
}

func (s *sequence) promoteTopics() {
	a := Promote{Quiet: "100ms", Wait: "3s", AcceptLoss: s.rng.IntN(6) == 0, Force: s.rng.IntN(12) == 0}
	topics := sequenceTopics
	if s.rng.IntN(4) == 0 {
		a.Topics = []string{pick(s.rng, sequenceTopics...)}
		topics = a.Topics
	}
	err := s.promote(a)
	s.logf("promote %s: %v", asJSON(a), err)
	promotedAll := err == nil && a.Topics == nil && len(s.Image().MirrorTopics("prod")) > 0
	if promotedAll && !s.reportsCompletion() {
		s.failf("all topics are promoted, but the status doesn't say so")
	}
	switch {
	case a.Force || a.AcceptLoss: // it may have promoted some topics although it failed
		for _, topic := range topics {
			_, values := s.sourceValues(topic)
			for _, v := range values {
				s.accepted[v] = s.accepted[v] || s.state(topic) == metadata.Promoted
			}
		}
	case err == nil:
		// The command prints the status, which reports the late records of a topic that was promoted before.
		for _, t := range s.status().Topics {
			if t.Problem != "" {
				topics = slices.DeleteFunc(slices.Clone(topics), func(name string) bool { return name == t.Name })
			}
		}
		s.checkRecords("promote", s.spec(), s.Image(), topics)
	}
}

func (s *sequence) recoverRecords() { s.logf("recover: %v", s.recoverLate()) }

func (s *sequence) takeBackup() {
	s.logf("back up")
	s.backup, s.backupModel = new(s.backUp()), s.clone()
}

func (s *sequence) restoreBackup() {
	if s.backup != nil {
		s.logf("restore")
		s.restoreFrom(*s.backup)
		s.model = s.backupModel.clone()
		s.doubt(sequenceGroups...)
	}
}

func (s *sequence) stop() {
	spec, img := s.spec(), s.Image()
	err := s.stopLink(Stop{})
	s.logf("stop: %v", err)
	s.ended = err == nil
	if s.ended && !spec.Restored {
		s.checkRecords("stop", spec, img, sequenceTopics)
	}
}

// checkRecords checks promise 1, after a command has succeeded. img still has the link.
func (s *sequence) checkRecords(command string, spec metadata.Link, img *metadata.Image, topics []string) {
	selected := testkit.Must(newSelection(spec))
	for _, topic := range topics {
		id, values := s.sourceValues(topic)
		f, linked := img.MirrorTopic(topic)
		if !selected.has(topic) || s.discarded[id] && !linked {
			continue
		}
		if command == "promote" && linked && f.SourceID != id && !slices.Equal(topics, sequenceTopics) {
			continue // the request named the promoted topic, not its successor at the source
		}
		var here []string
		if s.Image().Topic(topic) != nil {
			here = s.values(topic, 0)
		}
		s.checks[command]++
		for _, v := range values {
			if !slices.Contains(here, v) && !s.accepted[v] {
				s.failf("promise 1: %s succeeded, but %s has %v at the source and %v here", command, topic, values, here)
			}
		}
	}
}

// checkDeletedTopics checks promise 3, and follows the link's waves.
func (s *sequence) checkDeletedTopics() {
	if s.ended {
		return
	}
	img := s.Image()
	var fresh []string // the topics that the completed promotion didn't have
	lastSealed := s.sealed
	for _, topic := range img.MirrorTopics("prod") {
		f, _ := img.MirrorTopic(topic)
		lastSealed = max(lastSealed, f.SealedMillis)
		if f.State != metadata.Promoted || f.SealedMillis > s.sealed {
			fresh = append(fresh, topic)
		}
	}
	if s.complete && slices.ContainsFunc(fresh, func(topic string) bool { return !s.wave.has(topic) }) {
		s.complete = false
		clear(s.deleted)
	}
	for topic, afterPromotion := range s.deleted {
		if !afterPromotion {
			continue
		}
		s.checks["deletion"]++
		if s.state(topic) != "" {
			s.failf("promise 3: %s has returned", topic)
		}
	}

	if !s.complete && s.reportsCompletion() {
		s.complete = true
		if lastSealed > s.sealed {
			s.wave, s.sealed = testkit.Must(newSelection(s.spec())), lastSealed
		}
	}
}

func (s *sequence) reportsCompletion() bool {
	return slices.ContainsFunc(s.status().Notes, func(note string) bool {
		return strings.HasPrefix(note, "all topics are promoted")
	})
}
