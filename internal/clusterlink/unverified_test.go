package clusterlink

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

func TestMirror_that_has_restarted_keeps_its_keys_when_the_source_loses_records(t *testing.T) {
	w := newCompactedMirror(t, "k=1", "k=2", "a=1")
	w.compact(0)
	w.put("b=1", "c=lost")
	w.catchUp(0, 1, 2)
	w.restart(0)
	w.lead(0)
	w.catchUp(0, 1, 2)

	w.rollBack(4)
	w.copyUntil(func(end int64) bool { return end != 5 })
	w.follow(1, 2) // the source has failed
	w.wantTables("a=1 b=1 k=2")
}

// newMirrorWithLostValue returns a mirror whose leader has compacted k=old in favor of a record that the source has
// just lost.
func newMirrorWithLostValue(t *testing.T) *simMirror {
	w := newCompactedMirror(t, "k=old", "a=1", "k=lost")
	w.compact(0)
	w.rollBack(2)
	return w
}

func TestMirror_is_truncated_only_after_its_mark_is_stored(t *testing.T) {
	w := newMirrorWithLostValue(t)
	w.noQuorum = true
	w.catchUp(0, 1, 2)
	expect.Equal(t, "log end offset without a quorum", w.replicas[0].LogEndOffset(), 3)
	expect.Equal(t, "problem", w.fetcher.mirrors[0].report.problem, errMarkPending.Error())

	w.restart(0)
	w.lead(0)
	w.noQuorum = false
	w.copyUntil(func(end int64) bool { return end != 3 })
	expect.Equal(t, "mark at the truncation", w.mark, metadata.TombstonesMissed)

	w.catchUp(0, 1, 2)
	expect.Equal(t, "log end offset", w.replicas[0].LogEndOffset(), 2)
	expect.Equal(t, "mark before a resume", w.mark, metadata.TombstonesMissed)
	expect.Equal(t, "problem afterwards", w.fetcher.mirrors[0].report.problem, "")
}

func TestMirror_needs_no_controller_for_a_truncation_that_costs_no_key(t *testing.T) {
	w := newCompactedMirror(t, "k=old", "a=1", "k=lost")
	w.noQuorum = true
	w.rollBack(2)
	w.catchUp(0, 1, 2)
	w.wantTables("a=1 k=old")
}

func TestMirror_keeps_its_mark_after_a_rollback_that_follows_a_new_copy(t *testing.T) {
	w, loseReplacement := newCopyOfGap(t)
	w.mark = metadata.TombstonesMissed
	w.catchUp(0, 1, 2)
	w.resume()
	w.noQuorum = true // the mark can't be withdrawn
	w.catchUp(0, 1, 2)

	loseReplacement()
	w.copyUntil(func(int64) bool { return w.fetcher.mirrors[0].report.tombstones != recopyStarted })
	expect.Equal(t, "log end offset while the mark is being withdrawn", w.replicas[0].LogEndOffset(), 15)
	w.noQuorum = false
	w.catchUp(0, 1, 2)
	w.wantTables("k=old x=1")
}

// failingSource fails every request.
type failingSource struct{}

func (failingSource) Request(context.Context, kmsg.Request) (kmsg.Response, error) {
	return nil, errRefused
}

func TestMirror_that_is_resumed_is_emptied_only_once_the_source_responds_to_a_fetch(t *testing.T) {
	denied := requestorFunc(func(kmsg.Request) (kmsg.Response, error) {
		row := fetchedRow(0)
		row.ErrorCode = kerr.TopicAuthorizationFailed.Code
		return &kmsg.FetchResponse{Topics: []kmsg.FetchResponseTopic{{Topic: "t",
			Partitions: []kmsg.FetchResponseTopicPartition{*row}}}}, nil
	})
	for name, source := range map[string]kmsg.Requestor{"it is down": failingSource{}, "it denies the topic": denied} {
		t.Run(name, func(t *testing.T) {
			w := newCompactedMirror(t, "a=1", "b=1")
			w.mark = metadata.TombstonesRecopy
			w.fetcher.broker = source
			w.catchUp(0, 1, 2)
			w.wantTables("a=1 b=1")
			expect.Equal(t, "mark", w.mark, metadata.TombstonesRecopy)

			w.fetcher.broker = w.source
			w.copyUntil(isZero)
			expect.Equal(t, "end offsets of the logs that were kept", w.kept, []int64{2})
			expect.Equal(t, "lag", w.fetcher.mirrors[0].report.lag, 2)
			w.catchUp(0, 1, 2)
			w.wantTables("a=1 b=1")
			expect.Equal(t, "mark after the copy", w.mark, "")
		})
	}
}

func TestMirror_that_is_resumed_is_emptied_although_its_fetch_session_omits_it(t *testing.T) {
	w := newCompactedMirror(t, "a=1")
	w.mark = metadata.TombstonesRecopy
	w.fetcher.broker = requestorFunc(func(kmsg.Request) (kmsg.Response, error) {
		return &kmsg.FetchResponse{SessionID: 7}, nil
	})
	w.copyUntil(isZero)
	expect.Equal(t, "end offsets of the logs that were kept", w.kept, []int64{1})
}

// loseCompactedValue starts a link to a source that has compacted the value old. The source then elects a replica that
// has this value, and has lost its replacement.
func loseCompactedValue(w *world) {
	w.source.create("keys", 1).own = map[string]string{"cleanup.policy": "compact"}
	w.source.write("keys", 0, "first", "old", "kept", "lost")
	p := w.source.topics["keys"].partitions[0]
	uncompacted := p.log
	w.source.compact("keys", 1)
	w.start(Start{})
	w.wantStatus(true, "keys following 0")

	w.source.change(func() { p.log, p.epoch = uncompacted[:3], p.epoch+1 })
	w.settle()
}

func TestCompacted_mirror_is_unverified_after_a_rollback_until_it_is_resumed(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		loseCompactedValue(w)
		time.Sleep(time.Minute)
		w.want(w.values("keys", 0), "[first kept]")
		w.wantStatus(false, "keys unverified 0 keys may be missing", "deleted keys may remain", "follow resume prod")
		w.wantError(w.promote(Promote{}), "topic keys is unverified", "follow resume prod")
		w.wantError(w.stopLink(Stop{}), "topic keys is unverified", "follow resume prod", "--accept-loss")

		testkit.Check(t, w.resume())
		w.settle()
		w.want(w.values("keys", 0), "[first old kept]")
		w.wantStatus(true, "keys following 0")
		testkit.Check(t, w.stopLink(Stop{}))
	})
}

func TestPromote_with_force_names_unverified_topics_without_the_source(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		for n := range maxDifferences { // each of them can't be checked
			w.source.create(fmt.Sprint("a", n), 1)
		}
		loseCompactedValue(w)
		w.source.change(func() { w.source.brokers = nil })
		testkit.Check(t, w.resume())
		w.settle()

		testkit.Check(t, w.promote(Promote{Force: true}))
		w.want(w.values("keys", 0), "[first kept]")
		named := slices.DeleteFunc(w.status().Accepted, func(s string) bool { return !strings.Contains(s, "unverified") })
		expect.Equal(t, "differences about unverified topics", named,
			[]string{"topic keys is unverified: " + unverifiedCauses})
	})
}
