package brokers

import (
	"fmt"
	"maps"
	"slices"
	"testing"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/sim/clients"
	"github.com/kbroker/kbroker/internal/sim/events"
	"github.com/kbroker/kbroker/internal/sim/history"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/batch"
	"github.com/kbroker/kbroker/storage/dirs"
)

// Each excuse of a check has a test with a loss that it must not excuse. This file has those that need no running
// broker, and excuses_replicas_test.go the others. Some are tested beside their checks.

// bareWorld returns a world without nodes, in which an unclean election in epoch 1 has dropped the table's offsets from
// 5 on. The transaction of producer 8 had ended by then, and that of producer 7 hadn't.
func bareWorld(appended ...appendedBatch) *world {
	w := afterElection(appended...)
	w.Queue = events.New(1, 1, nil)
	w.Expired = map[storage.TopicPartition]int64{}
	w.History.MarkerLost = map[history.Place]bool{}
	w.committed = map[storage.TopicPartition]map[int64]record{table: {
		0: {offset: 0, producer: 9, millis: wallMillis},
		1: {offset: 1, producer: 8, transactional: true},
		2: {offset: 2, producer: 7, transactional: true},
		3: {offset: 3, producer: 8, transactional: true, marker: true},
		6: {offset: 6, producer: 7, transactional: true, marker: true},
	}}
	return w
}

func offsets(start, end int64) storage.OffsetSet {
	return storage.OffsetSetOf(storage.OffsetRange{Start: start, End: end})
}

// offsetsOf returns the offsets of some places in one partition, in order.
func offsetsOf(places map[history.Place]bool) (all []int64) {
	for place := range places {
		all = append(all, place.Offset)
	}
	slices.Sort(all)
	return all
}

func TestExcuse_mayHaveDropped_only_earlier_epochs_from_the_cut_on(t *testing.T) {
	w := bareWorld()
	expect.Equal(t, "a batch at the cut", w.mayHaveDropped(appendedAt(5, 0, 0)), true)
	expect.Equal(t, "a batch in front of it", w.mayHaveDropped(appendedAt(4, 0, 0)), false)
	expect.Equal(t, "a batch of the winner", w.mayHaveDropped(appendedAt(5, 1, 0)), false)
	expect.Equal(t, "a batch without an election", (&world{}).mayHaveDropped(appendedAt(5, 0, 0)), false)
}

func TestExcuse_uncheckedBelow_ends_at_its_offset(t *testing.T) {
	w := bareWorld()
	w.losses[table].uncheckedBelow = 3
	expect.Equal(t, "the first offset that all must have", w.firstKept(table), 3)
	expect.Equal(t, "that of another partition", w.firstKept(firstLog()), 0)
	expect.Equal(t, "a leader may lack offset 2", w.mayLack(appendedAt(2, 0, 0)), true)
	expect.Equal(t, "a leader may lack offset 3", w.mayLack(appendedAt(3, 0, 0)), false)
}

func TestExcuse_replacesUnchecked_only_later_batches_at_unchecked_offsets(t *testing.T) {
	w := bareWorld()
	w.losses[table].uncheckedBelow = 3
	expect.Equal(t, "the winner's batch at offset 2", w.replacesUnchecked(appendedAt(2, 1, 0)), true)
	expect.Equal(t, "the winner's batch at offset 3", w.replacesUnchecked(appendedAt(3, 1, 0)), false)
	expect.Equal(t, "an earlier batch at offset 2", w.replacesUnchecked(appendedAt(2, 0, 0)), false)
}

func TestExcuse_awaitsOperator_only_a_winner_that_may_have_holes(t *testing.T) {
	w := bareWorld()
	w.damaged = &node{}
	expect.Equal(t, "a winner with a complete log", w.awaitsOperator(table), false)
	w.losses[table].uncheckedBelow = 3
	expect.Equal(t, "a winner with unchecked offsets", w.awaitsOperator(table), true)
	expect.Equal(t, "another partition", w.awaitsOperator(firstLog()), false)
	w.damaged = nil
	expect.Equal(t, "no damaged broker", w.awaitsOperator(table), false)
}

func TestExcuse_abandonFrom_only_the_transactions_that_are_open_at_the_cut(t *testing.T) {
	w := bareWorld()
	w.abandonFrom(table, 5)
	expect.Equal(t, "the records that stay committed", slices.Sorted(maps.Keys(w.committed[table])), []int64{0, 1, 2, 3})
	expect.Equal(t, "the records without a marker", offsetsOf(w.History.MarkerLost), []int64{2})
}

func TestExcuse_excuseMisdirectedMarker_only_its_producer_in_the_new_history(t *testing.T) {
	w := bareWorld(appendedAt(4, 0, 0), appendedAt(5, 1, 1))
	w.losses[table].epoch = 1
	w.excuseMisdirectedMarker(table, 1, 7)
	expect.Equal(t, "after a marker on the winner", offsetsOf(w.History.MarkerLost), nil)
	w.excuseMisdirectedMarker(table, 0, 8)
	expect.Equal(t, "after another producer's marker", offsetsOf(w.History.MarkerLost), nil)
	w.excuseMisdirectedMarker(table, 0, 7)
	expect.Equal(t, "after its marker on the old leader", offsetsOf(w.History.MarkerLost), []int64{5})
}

func TestExcuse_mustAwaitProducer_allows_no_early_abort_of_a_finished_job(t *testing.T) {
	w := bareWorld()
	w.losses[table].elections, w.txnTimeoutMillis = 1, 2000
	job := &history.Transaction{Name: jobPrefix + "1", Outcome: history.Done}
	expect.Equal(t, "before its timeout", w.mustAwaitProducer(table, job), true)
	w.Now = 2 * events.Second
	expect.Equal(t, "at its timeout", w.mustAwaitProducer(table, job), false)
}

func TestExcuse_mayLose_only_what_was_removed_deleted_or_forfeited(t *testing.T) {
	for name, c := range map[string]struct {
		prepare func(*world)
		allowed storage.OffsetSet
	}{
		"a script":         {func(w *world) { w.removed = removal{tp: table, OffsetRange: offsets(2, 4)[0]} }, offsets(2, 4)},
		"a deletion":       {func(w *world) { w.Expired[table] = 3 }, offsets(0, 3)},
		"a damaged winner": {func(w *world) { w.losses[table].uncheckedBelow = 2 }, offsets(0, 2)},
		"an intact winner": {func(*world) {}, nil},
	} {
		w := bareWorld()
		c.prepare(w)
		for offset := range int64(7) {
			lost := offsets(offset, offset+1)
			expect.Equal(t, fmt.Sprint("offset ", offset, " after ", name), w.mayLose(table, lost), hasOffset(c.allowed, offset))
			expect.Equal(t, "another partition after "+name, w.mayLose(firstLog(), lost), false)
		}
	}
}

func TestExcuse_excuseLosses_only_the_lost_offsets_and_the_transactions_of_their_markers(t *testing.T) {
	w := bareWorld()
	w.removed = removal{tp: table, OffsetRange: offsets(0, 7)[0]}
	w.excuseLosses(offsets(3, 5))
	expect.Equal(t, "the lost records", offsetsOf(w.History.Lost), []int64{3, 4})
	expect.Equal(t, "the records without a marker", offsetsOf(w.History.MarkerLost), []int64{1})
}

func TestExcuse_mayHaveHoles_only_where_the_simulation_has_caused_some(t *testing.T) {
	w := bareWorld()
	l := &life{w: w, n: &node{}}
	w.damaged = &node{}
	expect.Equal(t, "beside another damaged broker", l.mayHaveHoles(firstLog()), false)
	w.damaged = l.n
	expect.Equal(t, "on the damaged broker", l.mayHaveHoles(firstLog()), true)
}

func TestExcuse_mayHaveAdoptedGaps_only_compacted_offsets_after_damage(t *testing.T) {
	w := bareWorld()
	l := &life{w: w, n: &node{supersededUpTo: map[storage.TopicPartition]int64{table: 4}}}
	expect.Equal(t, "without damage", l.mayHaveAdoptedGaps(table, offsets(2, 4)), false)
	w.stats.Damages++
	expect.Equal(t, "compacted offsets", l.mayHaveAdoptedGaps(table, offsets(2, 4)), true)
	expect.Equal(t, "later offsets", l.mayHaveAdoptedGaps(table, offsets(2, 5)), false)
}

func TestExcuse_mayBeStray_no_log_whose_deletion_the_broker_has_seen(t *testing.T) {
	l := &life{replayed: []metadata.TopicID{{1}}}
	expect.Equal(t, "a deleted topic's log", l.mayBeStray(dirs.StoredLog{TopicID: storage.TopicID{1}}), false)
	expect.Equal(t, "another log", l.mayBeStray(dirs.StoredLog{TopicID: storage.TopicID{2}}), true)
}

func TestExcuse_mayHaveExpired_only_after_the_expiry_on_some_clock(t *testing.T) {
	w := bareWorld()
	w.Now = 2 * events.Second
	expect.Equal(t, "without an expiry", w.mayHaveExpired(0), false)
	w.cfg.swarm.expiryMillis = 3000
	expect.Equal(t, "before the expiry", w.mayHaveExpired(wallMillis), false)
	w.maxAheadMillis = 1000
	expect.Equal(t, "with a clock that was ahead", w.mayHaveExpired(wallMillis), true)
}

func TestExcuse_mayHaveForgotten_no_producer_whose_last_batch_is_kept(t *testing.T) {
	w := bareWorld()
	expect.Equal(t, "a producer with a record", w.mayHaveForgotten(table, 7, 9), false)
	expect.Equal(t, "a producer with a marker", w.mayHaveForgotten(table, 7, 8), false)
	w.Expired[table] = 1
	expect.Equal(t, "a producer whose record is deleted", w.mayHaveForgotten(table, 7, 9), true)
	w.deletionsRemovedBelow = map[storage.TopicPartition]int64{table: 4}
	expect.Equal(t, "a producer whose marker is compacted", w.mayHaveForgotten(table, 7, 8), true)
	expect.Equal(t, "a producer with a later marker", w.mayHaveForgotten(table, 7, 7), false)
}

func TestExcuse_beganInDeleted_no_transaction_whose_first_record_is_kept(t *testing.T) {
	w, r := bareWorld(), &hostedReplica{tp: table}
	w.Expired[table] = 2
	for start, want := range map[int64]bool{-1: false, 1: true, 2: false} {
		expect.Equal(t, fmt.Sprint("a transaction from ", start), w.beganInDeleted(r, producerState{transactionStart: start}),
			want)
	}
}

func TestExcuse_mayRejectSequence_only_for_a_batch_that_the_log_may_have_missed(t *testing.T) {
	tp := firstLog()
	expire := func(w *world, afterMillis int64) {
		w.cfg.swarm.expiryMillis, w.Now = 1000, afterMillis*events.Millisecond
	}
	commitBatch := func(w *world) { w.committed[tp] = map[int64]record{5: w.appended[1].records[0]} }
	dropFrom := func(w *world, offset int64) {
		w.losses[tp] = &permittedLoss{measured: true, cuts: []cut{{Truncation: &history.Truncation{From: offset}, epoch: 1}}}
	}
	for name, c := range map[string]struct {
		prepare func(*world)
		want    bool
	}{
		"nothing has happened":               {func(*world) {}, false},
		"the producer hasn't expired yet":    {func(w *world) { expire(w, 999) }, false},
		"it may have expired":                {func(w *world) { expire(w, 1000) }, true},
		"it has expired everywhere":          {func(w *world) { expire(w, 2000); w.appended = w.appended[:1] }, false},
		"a replaced leader has rejected it":  {func(w *world) { w.rejectedByDeposed = []string{"v1"} }, true},
		"that leader has rejected another":   {func(w *world) { w.rejectedByDeposed = []string{"v0"} }, false},
		"its predecessor is forgotten":       {func(w *world) { w.History.Forgotten[tp.String()] = 5 }, true},
		"only earlier batches are forgotten": {func(w *world) { w.History.Forgotten[tp.String()] = 4 }, false},
		"its predecessor is dropped":         {func(w *world) { dropFrom(w, 4) }, true},
		"only later batches are dropped":     {func(w *world) { dropFrom(w, 5) }, false},
		"it is committed and compacted":      {func(w *world) { commitBatch(w); w.cfg.Compaction = true }, true},
		"it is only committed":               {commitBatch, false},
		"the log is only compacted":          {func(w *world) { w.cfg.Compaction = true }, false},
	} {
		w := bareWorld(appendedAt(4, 0, 0), appendedAt(5, 0, 1))
		w.appended[0].tp, w.appended[1].tp, w.History.Forgotten = tp, tp, map[string]int64{}
		c.prepare(w)
		rejected := clients.RejectedBatch{Partition: tp, Value: "v1", Previous: &history.Write{Value: "v0", Offset: 4},
			Header: batch.Header{ProducerID: 7, BaseSequence: 1, MaxTimestamp: w.WallMillis()}}
		expect.Equal(t, "whether a batch may be out of sequence if "+name, w.mayRejectSequence(rejected), c.want)
	}
}

func TestExcuse_trackInterruptedRestart_only_deleted_records_that_are_skipped(t *testing.T) {
	w := bareWorld()
	w.Expired[table], w.History.Forgotten = 4, map[string]int64{}
	w.trackInterruptedRestart(table, 2)
	expect.Equal(t, "after skipping some deleted records", w.History.Forgotten[table.String()], 2)
	w.trackInterruptedRestart(table, 6)
	expect.Equal(t, "after skipping more than those", w.History.Forgotten[table.String()], 4)
}

func TestExcuse_mayHaveForgotten_no_producer_of_deleted_records_in_a_lossless_run(t *testing.T) {
	w := bareWorld()
	w.cfg, w.Expired[table], w.History.Forgotten = Config{Swarm: true, Seed: 2}, 1, map[string]int64{}
	expect.Equal(t, "a producer whose record is deleted", w.mayHaveForgotten(table, 7, 9), false)
	w.History.Forgotten[table.String()] = 1
	expect.Equal(t, "a producer whose record a replica has skipped", w.mayHaveForgotten(table, 7, 9), true)
}

func TestExcuse_forgetDeleted_only_deleted_records_on_the_damaged_broker(t *testing.T) {
	w := bareWorld()
	l := &life{w: w, n: &node{}}
	w.cfg.Swarm, w.Expired[table], w.History.Forgotten = true, 2, map[string]int64{}
	l.forgetDeleted(table)
	expect.Equal(t, "what an intact broker forgets", w.History.Forgotten[table.String()], 0)
	w.damaged = l.n
	l.forgetDeleted(table)
	expect.Equal(t, "what the damaged broker forgets", w.History.Forgotten[table.String()], 2)
}
