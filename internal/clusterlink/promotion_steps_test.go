package clusterlink

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/metadata/metadatatest"
	"github.com/kbroker/kbroker/internal/base/mapkeys"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage/batch"
)

func TestStepPromotions_IsBusyUntilTopicsAreOpenOrTheLinkIsGone(t *testing.T) {
	withScriptedLink(t, Start{}, func(t *testing.T, l *scriptedLink) {
		attempts := map[metadata.Promotion]*attempt{}
		step := func(busy bool, state metadata.MirrorState) {
			t.Helper()
			expect.Equal(t, "busy, state", []any{l.stepPromotions(t.Context(), l.w.Image(), attempts), l.w.state("orders")},
				[]any{busy, state})
			expect.Equal(t, "Promoting", l.Promoting(), state.InPromotion())
			time.Sleep(promotionInterval)
		}
		step(false, metadata.Following)
		l.moveOrders(metadata.Promotion{BegunMillis: 1, DeadlineMillis: time.Now().Add(time.Hour).UnixMilli()},
			metadata.Promoting)
		step(true, metadata.Promoting)
		l.Ending = true
		step(true, metadata.Following)
		step(true, metadata.Promoting)
		step(true, metadata.Promoting) // the fetchers may still be running
		step(true, metadata.Sealed)
		l.setNote(transactionNote+"id", "{}")
		f, _ := l.w.Image().MirrorTopic("orders")
		time.Sleep(time.Until(l.firstSeen.at(f.SealedMillis).Add(txnImportTimeout - promotionInterval)))
		step(true, metadata.Sealed)
		step(true, metadata.Promoted)
		expect.Equal(t, "links", len(l.w.Image().Links()), 1)
		step(true, "")
	})
}

func TestMakeWritable_LowersOnlyOffsetsBeyondTheEndOfAForcedPromotion(t *testing.T) {
	for _, c := range []struct {
		force, noGroups bool
		state, protocol string
		offset, commits int
	}{{true, false, "Empty", "", 3, 1}, {true, false, "Empty", "", 2, 0}, {false, false, "Empty", "", 3, 0},
		{true, true, "Empty", "", 3, 0},
		{true, false, "Stable", "", 3, 0}, {true, false, "Empty", "share", 3, 0}} {
		withScriptedLink(t, Start{NoGroups: c.noGroups}, func(t *testing.T, l *scriptedLink) {
			testkit.Must(l.w.Do(t.Context(), metadatatest.Records(metadatatest.TopicRecords(metadata.ConsumerOffsetsTopic, 99,
				1)...)))
			l.w.group("g").offsets = map[partition]int64{ordersZero: int64(c.offset), {Topic: "local"}: 9}
			l.fromCluster = onResponse(func(r *kmsg.ListGroupsResponse) {
				r.Groups[0].GroupState, r.Groups[0].ProtocolType = c.state, c.protocol
			})
			l.moveOrders(metadata.Promotion{BegunMillis: 1, Force: c.force}, metadata.Promoting, metadata.Sealed)
			testkit.Check(t, l.makeWritable(t.Context(), l.w.Image(), []string{"orders"}))
			expect.Equal(t, fmt.Sprintf("%+v", c), []any{l.w.commits, l.w.offsets("g")},
				[]any{c.commits, map[partition]int64{ordersZero: int64(c.offset - c.commits), {Topic: "local"}: 9}})
		})
	}
}

func TestCompare_TellsDifferencesFromErrorsThatMayPass(t *testing.T) {
	withScriptedLink(t, Start{}, func(t *testing.T, l *scriptedLink) {
		l.w.createLocal("taken")
		l.w.source.create("taken", 1)
		for name, c := range map[string]struct {
			topic       string
			all         bool
			script      func(kmsg.Response) error
			differences int
			fails       bool
		}{
			"equal": {"orders", false, nil, 0, false}, "all topics": {"orders", true, nil, 1, false},
			"a rejected topic":   {"taken", false, nil, 1, false},
			"groups are denied":  {"orders", false, failingRequests(kmsg.ListGroups, kerr.ClusterAuthorizationFailed), 1, false},
			"groups are loading": {"orders", false, failingRequests(kmsg.ListGroups, kerr.CoordinatorLoadInProgress), 0, true},
			"quotas are denied": {"orders", false, failingRequests(kmsg.DescribeClientQuotas, kerr.ClusterAuthorizationFailed),
				1, false},
			"quotas time out": {"orders", false, failingRequests(kmsg.DescribeClientQuotas, kerr.RequestTimedOut), 0, true},
			"no response": {"orders", false, func(r kmsg.Response) error {
				return cmp.Or(failingRequests(kmsg.DescribeClientQuotas, errRefused)(r),
					failingRequests(kmsg.ApiVersions, errRefused)(r))
			}, 0, true},
		} {
			l.fromSource = c.script
			differences, err := l.compare(t.Context(), []string{c.topic}, c.all, false)
			expect.Equal(t, name, []any{len(differences), err != nil}, []any{c.differences, c.fails})
		}
		expect.Equal(t, "warnings about the rejected topic", l.takeWarnings(), 1)
	})
}

func TestPrepareForced_WaitsForTheFetchersAndAbortsFromOffsetZero(t *testing.T) {
	withScriptedLink(t, Start{}, func(t *testing.T, l *scriptedLink) {
		type producer = kmsg.DescribeProducersResponseTopicPartitionActiveProducer
		l.fromCluster = onResponse(func(r *kmsg.DescribeProducersResponse) {
			if p := &r.Topics[0].Partitions[0]; p.Partition == 0 {
				p.ActiveProducers = []producer{{ProducerID: 1, CoordinatorEpoch: -1}, {ProducerID: 2, CurrentTxnStartOffset: -1}}
			}
		})
		a := &attempt{Promotion: metadata.Promotion{BegunMillis: 1, Force: true}}
		for _, wait := range []time.Duration{0, promotionInterval - 1, 1} {
			time.Sleep(wait)
			moved, differences, err := l.prepareForced(t.Context(), a, []string{"orders"})
			if ready := wait == 1; (err == nil) != ready || ready && (len(differences) != 1 || moved[0].Reason != "") {
				t.Errorf("after another %v: %v, %v, %v", wait, moved, differences, err)
			}
		}
		partitions := map[partition]int32{ordersZero: -1}
		l.fromSource = onResponse(func(r *kmsg.DescribeTransactionsResponse) {
			r.TransactionStates = append(r.TransactionStates,
				kmsg.DescribeTransactionsResponseTransactionState{TransactionalID: "denied", ErrorCode: 1})
		})
		testkit.Check(t, l.recordTransactions(t.Context(), partitions))
		expect.Equal(t, "transactional IDs", mapkeys.Sorted(l.w.Image().LinkNotes("prod", transactionNote)),
			[]string{"txn-2"})
		testkit.Check(t, l.abortTransactions(t.Context(), partitions))
		expect.Equal(t, "aborted before the seal", l.takeWarnings(), 0)
		l.moveOrders(a.Promotion, metadata.Promoting, metadata.Sealed)
		testkit.Check(t, l.abortTransactions(t.Context(), partitions))
		expect.Equal(t, "aborted", l.w.values("orders", 0), []string{"a", "b", "|"})

		l.fromCluster, l.fromSource = nil, func(kmsg.Response) error { return errRefused }
		expect.ErrorIs(t, "without producers the source isn't needed",
			l.recordTransactions(t.Context(), map[partition]int32{ordersOne: -1}), nil)
		expect.ErrorIs(t, "another broker's ID", l.importTransactionalID(t.Context(), "txn-2", &metadata.MovedProducer{}),
			errNotTxnCoordinator)
		expect.ErrorIs(t, "an unreadable note", l.importTransactionalID(t.Context(), "txn-2", nil), nil)
	})
}

func TestPromoteStopped_NeedsAcceptLossAndRecordsItOnce(t *testing.T) {
	for _, c := range []struct {
		a                 Promote
		stopped, recorded bool
		differences       []string
		want              string
	}{
		{Promote{}, false, false, []string{"new"}, "new"}, {Promote{}, false, true, []string{"new"}, "old"},
		{Promote{Force: true}, false, false, []string{"new"}, ""},
		{Promote{Topics: []string{"orders"}}, false, false, []string{"new"}, ""},
		{Promote{}, true, false, []string{"new"}, ""},
		{Promote{Topics: []string{"orders"}, AcceptLoss: true}, true, false, []string{"new"}, "new"},
	} {
		withScriptedLink(t, Start{}, func(t *testing.T, l *scriptedLink) {
			p := testkit.Must(c.a.promotion(l.Link, time.Now()))
			note := acceptedNote + fmt.Sprint(p.BegunMillis)
			if c.recorded {
				l.setNote(note, "old")
			}
			if c.stopped {
				l.stopTopic(t.Context(), "orders", "a test")
				expect.Equal(t, "warnings", l.takeWarnings(), 1)
			}
			l.spawn(l.runPromotions)
			err := l.promoteStopped(t.Context(), c.a, p, c.differences)
			expect.Equal(t, fmt.Sprintf("%+v", c), []any{l.note(note), err != nil, l.w.state("orders") == metadata.Promoted},
				[]any{c.want, c.stopped && !c.a.AcceptLoss, c.stopped && c.a.AcceptLoss})
		})
	}
}

func TestCommands_RetryAConflictAFewTimes(t *testing.T) {
	withScriptedLink(t, Start{}, func(t *testing.T, l *scriptedLink) {
		attempts := 0
		l.toController = func(metadata.Operation) error {
			if attempts++; attempts > 2*maxModifyAttempts {
				return errRefused
			}
			return kerr.InvalidUpdateVersion
		}
		expect.ErrorIs(t, "Pause", l.Pause(t.Context(), "prod"), kerr.InvalidUpdateVersion)
		expect.Equal(t, "attempts", attempts, maxModifyAttempts)
		l.toController = func(metadata.Operation) error { return errRefused }
		start := Start{From: []string{"s1:9092"}, Interval: "1s"}
		expect.ErrorIs(t, "Keep without a change", l.Keep(t.Context(), "prod", start), nil)
		expect.ErrorIs(t, "Keep of a new link", l.Keep(t.Context(), "new", start), errRefused)
		start.Since = "1h"
		expect.ErrorIs(t, "Keep with a change", l.Keep(t.Context(), "prod", start), errRefused)
		l.toController = nil
		testkit.Check(t, l.Keep(t.Context(), "prod", start))
		first, _ := l.w.Image().Link("prod")
		time.Sleep(time.Minute)
		testkit.Check(t, l.Keep(t.Context(), "prod", start))
		second, _ := l.w.Image().Link("prod")
		start.Since = ""
		testkit.Check(t, l.Keep(t.Context(), "prod", start))
		third, _ := l.w.Image().Link("prod")
		expect.Equal(t, "since is set, kept and removed",
			[]bool{first.SinceMillis > 0, second.SinceMillis == first.SinceMillis,
				third.SinceMillis == 0}, []bool{true, true, true})

		l.moveOrders(metadata.Promotion{BegunMillis: 1}, metadata.Promoting)
		expect.ErrorIs(t, "Update during a promotion", l.Update(t.Context(), "prod", Update{Rate: new("1MiB")}),
			kerr.InvalidRequest)
		expect.ErrorIs(t, "Update without a change", l.Update(t.Context(), "prod", Update{Rate: new("0")}), nil)
		expect.ErrorIs(t, "an unknown topic", l.promote(t.Context(), "prod", Promote{Topics: []string{"x"}}),
			kerr.InvalidRequest)
		l.moveOrders(metadata.Promotion{BegunMillis: 1}, metadata.Following)
		testkit.Check(t, l.Pause(t.Context(), "prod"))
		expect.ErrorIs(t, "an invalid registry", l.Update(t.Context(), "prod", Update{Registry: new("ftp://x")}),
			kerr.InvalidRequest)
		l.w.source.brokers = nil
		if took := timeOf(func() {
			testkit.Check(t, l.Update(t.Context(), "prod", Update{Rate: new("1MiB")}))
		}); took > time.Second {
			t.Errorf("the update of a paused link waits %v for a sync", took)
		}
	})
}

func TestAwaitFirstSync_WaitsForThePartsThatANewWaveAdds(t *testing.T) {
	withScriptedLink(t, Start{}, func(t *testing.T, l *scriptedLink) {
		l.promoteOrders()
		l.setNote(waveNote, `[["orders"],null]`)
		// The result for the topics remains, as if the link had stored it just before an update restarted it.
		for _, part := range []string{partGroups, partACLs, partQuotas} {
			l.setNote(partNote+part, "")
		}
		go func() {
			time.Sleep(time.Second)
			l.setNote(waveNote, "")
			l.setNote(partNote+partGroups, partOK)
			time.Sleep(time.Second)
			l.setNote(partNote+partACLs, partOK)
			l.setNote(partNote+partQuotas, partOK)
		}()
		l.awaitFirstSync(t.Context(), l.Link)
		expect.Equal(t, "quotas after the wait", l.note(partNote+partQuotas), partOK)
	})
}

func TestAwaitFirstSync_WaitsOnlyWhileAResultMayCome(t *testing.T) {
	withScriptedLink(t, Start{}, func(t *testing.T, l *scriptedLink) {
		for _, c := range []struct {
			topics, groups, unreachable string
			waits                       bool
		}{{partOK, partOK, "", false}, {partOK, "", "true", true}, {partOK, notChecked, "", true},
			{"x", notChecked, "true", false},
			{kerr.UnsupportedVersion.Message, partOK, "", true}} {
			testkit.Check(t, l.writeNotes(t.Context(), map[string]string{partNote + partTopics: c.topics,
				partNote + partGroups: c.groups, unreachableNote: c.unreachable}))
			expect.Equal(t, fmt.Sprint(c), timeOf(func() {
				l.awaitParts(t.Context(), "prod", func(*metadata.Image) []string { return []string{partGroups} })
			}) > 0, c.waits)
		}
		for _, step := range []struct {
			err      error
			warnings int
		}{{errRefused, 1}, {errRefused, 0}, {nil, 0}, {kerr.UnsupportedVersion, 0}} {
			l.recordPart(t.Context(), partGroups, nil, step.err)
			expect.Equal(t, fmt.Sprint("warnings after ", step.err), l.takeWarnings(), step.warnings)
		}
	})
}

func TestCoordinate_RetriesSoonOnlyAfterAFailure(t *testing.T) {
	for _, c := range []struct {
		fails, ending bool
		syncs         int
	}{{false, false, 2}, {true, false, 5}, {false, true, 0}} {
		withScriptedLink(t, Start{}, func(t *testing.T, l *scriptedLink) {
			syncs := 0
			l.Ending, l.fromSource = c.ending, func(r kmsg.Response) error {
				if _, ok := r.(*kmsg.MetadataResponse); ok {
					syncs++
				}
				if c.fails {
					return errRefused
				}
				return nil
			}
			ctx, cancel := context.WithTimeout(t.Context(), 1900*time.Millisecond)
			defer cancel()
			l.coordinate(ctx)
			expect.Equal(t, fmt.Sprint(c), []any{syncs, l.knownUnreachable()}, []any{c.syncs, c.fails})
		})
	}
}

func TestLateRecords_AreNotFoundInATopicThatIsDeletedDuringTheCheck(t *testing.T) {
	withScriptedLink(t, Start{}, func(t *testing.T, l *scriptedLink) {
		l.promoteOrders()
		deleteOrders := sync.OnceFunc(func() { l.w.deleteLocal("orders") })
		l.w.source.change(func() { l.w.source.before = func(kmsg.Request) { deleteOrders() } })
		l.watchLateRecords(t.Context())
		expect.Equal(t, "whether the topic exists", l.w.Image().Topic("orders") != nil, false)
		expect.Equal(t, "its late records", l.state().LateRecords("orders"), "")
	})
}

func TestLateRecords_AreClearedOnlyByACompleteCheck(t *testing.T) {
	withScriptedLink(t, Start{}, func(t *testing.T, l *scriptedLink) {
		l.promoteOrders()
		l.w.source.write("orders", 0, "late")
		f, _ := l.w.Image().MirrorTopic("orders")
		expect.Equal(t, "topics since the seal, and since later",
			[]int{len(testkit.Must(l.findLateRecords(t.Context(), f.SealedMillis))),
				len(testkit.Must(l.findLateRecords(t.Context(), f.SealedMillis+1)))}, []int{1, 0})
		watch := func(what string, late bool, warnings int) {
			t.Helper()
			found, _ := l.lateRecords(t.Context(), nil)
			current := found["orders"].late
			l.watchLateRecords(t.Context())
			expect.Equal(t, what, []any{current != "", l.note(lateNote+"orders") != "", l.takeWarnings()},
				[]any{late, late, warnings})
		}
		watch("found", true, 1)
		watch("found again", true, 0)
		l.fromSource = failingRequests(kmsg.ListOffsets, errRefused)
		watch("unknown", true, 0)
		l.fromSource = nil
		l.setNote(recoveredNote+"orders",
			asJSON(metadata.RecoveredOffsets{SealedMillis: f.SealedMillis - 1, Next: []int64{3, 2}}))
		watch("recovered after an earlier promotion", true, 0)
		l.setNote(recoveredNote+"orders", asJSON(metadata.RecoveredOffsets{SealedMillis: f.SealedMillis, Next: []int64{3}}))
		expect.Equal(t, "offsets of further partitions", l.state().Recovered("orders", 3).Next, []int64{3, 0, 0})
		l.setNote(recoveredNote+"orders",
			asJSON(metadata.RecoveredOffsets{SealedMillis: f.SealedMillis, Next: []int64{3, 2}}))
		watch("recovered", false, 0)
		l.setNote(recoveryLockNote, fmt.Sprint(time.Now().Add(time.Second).UnixMilli()))
		expect.ErrorIs(t, "another recovery runs", l.Recover(t.Context(), "prod"), kerr.PolicyViolation)
		time.Sleep(time.Second - time.Millisecond)
		expect.ErrorIs(t, "its lock has just expired", l.Recover(t.Context(), "prod"), nil)
	})
}

func TestAppendRecords_FillsOneBatch(t *testing.T) {
	withScriptedLink(t, Start{}, func(t *testing.T, l *scriptedLink) {
		l.promoteOrders()
		r := recovery{link: l.link, producerID: 9, sequences: map[partition]int32{}}
		sized := func(key, value int) *kgo.Record {
			return &kgo.Record{Key: make([]byte, key), Value: make([]byte, value), Timestamp: time.Now()}
		}
		free := recoveredBatchBytes - batch.NewBuilder().Append(0, []byte{0}, []byte{0}).Size()
		for want, records := range [][]*kgo.Record{nil, {sized(1, 1), sized(10, free-9)},
			{sized(1, 1), sized(10, free-10), sized(1, 1)}} {
			expect.Equal(t, "records written", testkit.Must(r.appendRecords(t.Context(), ordersZero, records)), want)
		}
		expect.Equal(t, "a large record", testkit.Must(r.appendRecords(t.Context(), ordersZero,
			[]*kgo.Record{sized(1, 2*free), sized(1, 1)})), 1)
	})
}

func TestReadSource_GivesUpOnASourceThatReturnsNothing(t *testing.T) {
	withScriptedLink(t, Start{}, func(t *testing.T, l *scriptedLink) {
		var events []string
		read := func(offset int64) error {
			return l.readSource(t.Context(), ordersZero, "s1:9092", offset, func(first, end int64) {
				events = append(events, fmt.Sprint("deleted ", first, end))
			},
				func(records []*kgo.Record, next int64) error {
					events = append(events, fmt.Sprint(len(records), next))
					return nil
				})
		}
		l.w.source.topics["orders"].partitions[0].start = 1
		testkit.Check(t, errors.Join(read(0), read(1), read(2)))
		expect.Equal(t, "events", events, []string{"deleted 0 1", "0 1", "1 2", "1 2"})
		l.w.source.fetchesStall = true
		var err error
		if took := timeOf(func() { err = read(1) }); err == nil || took < maxEmptyFetchTime ||
			took > maxEmptyFetchTime+2*time.Second {
			t.Errorf("got %v after %v", err, took)
		}
		l.w.source.before = func(r kmsg.Request) {
			if r.Key() == kmsg.Fetch.Int16() {
				l.w.source.topics["orders"].hidden = true
			}
		}
		if took := timeOf(func() { err = read(1) }); !errors.Is(err, kerr.TopicAuthorizationFailed) || took > time.Second {
			t.Errorf("got %v after %v", err, took)
		}
	})
}

func TestPromotionRules_AtTheirBoundaries(t *testing.T) {
	start := time.UnixMilli(100_000)
	a := &attempt{Promotion: metadata.Promotion{QuietMillis: 10, DirectQuietMillis: 50}}
	ends := map[partition]listed{ordersZero: {offset: 3}, ordersOne: {offset: 4}}
	quiet := func(millis int64) bool {
		return a.checkQuiet(start.Add(time.Duration(millis)*time.Millisecond), ends, ends) == nil
	}
	expect.Equal(t, "quiet", []bool{quiet(0), quiet(9), quiet(10)}, []bool{false, false, true})
	for _, c := range []struct {
		reports []metadata.DrainReport
		quietAt int64
	}{{nil, 100_050}, {[]metadata.DrainReport{drained(3, 99_000), drained(4, 99_990)}, 100_040},
		{[]metadata.DrainReport{drained(3, 99_000)}, 100_050},
		{[]metadata.DrainReport{drained(7, 100_020)}, 100_050}} {
		expect.Equal(t, fmt.Sprint(c), []bool{a.checkNoDirectWrites(time.UnixMilli(c.quietAt-1), c.reports) == nil,
			a.checkNoDirectWrites(time.UnixMilli(c.quietAt), c.reports) == nil}, []bool{false, true})
	}
	for end, differs := range map[int64]bool{3: true, 4: false, 5: true} {
		expect.Equal(t, fmt.Sprint("differs at ", end),
			forcedDifference(metadata.MovedTopic{Name: "orders", Ends: []int64{3, end}}, ends) != "", differs)
	}
	open := []producerState{{ordersZero, 1, true, -1}, {ordersOne, 1, false, 0}, {ordersZero, 1, true, -1}}
	expect.Equal(t, "split transactions", len(splitTransactions(open, ends, ends)), 1)
}

func drained(offsets, directWriteMillis int64) metadata.DrainReport {
	return metadata.DrainReport{Offsets: offsets, DirectWriteMillis: directWriteMillis}
}
