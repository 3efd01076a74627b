package scrub

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/batch"
	"github.com/kbroker/kbroker/storage/vfs"
)

func peersOf(self *broker, brokers []*broker) (peers []Peer) {
	for _, b := range brokers {
		list := func(_ context.Context, wanted storage.OffsetRange) (received storage.Fingerprints, err error) {
			if b.down.Load() {
				return received, errors.New("down")
			}
			sent, err := b.log.Fingerprints(wanted)
			return received, errors.Join(err, json.Unmarshal(testkit.Must(json.Marshal(sent)), &received))
		}
		if b != self {
			peers = append(peers, Peer{Name: "peer", Fingerprints: list, FingerprintSum: list})
		}
	}
	return peers
}

// forge replaces the second batch of segment i with a valid one that has another value.
func (b *broker) forge(t *testing.T, i int, mark string) {
	t.Helper()
	value := make([]byte, valueBytes)
	copy(value, "oops"+mark)
	forged := batch.NewBuilder().Append(time.Now().UnixMilli(), nil, value).Build()
	const magicAt = 16 // behind the offset, the length and the leader epoch
	f := testkit.Must(b.fs.Open(segmentFile(i), os.O_RDWR))
	testkit.Must(f.WriteAt(forged[magicAt:], int64(len(forged)+magicAt)))
	testkit.Check(t, f.Close())
}

func (b *broker) setAside() (content string) {
	for _, e := range testkit.Must(b.fs.ReadDir("/t-0")) {
		if strings.HasSuffix(e.Name(), ".cut") {
			content += string(testkit.Must(vfs.ReadFile(b.fs, "/t-0/"+e.Name(), 1<<30)))
		}
	}
	return content
}

func TestPass_replaces_valid_batches_that_two_replicas_contradict(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		brokers := startBrokers(t, 3, 0)
		for i, b := range brokers {
			b.forge(t, i, "")
		}

		for i, p := range runPass(t, brokers, Step{ID: "a"}) {
			brokers[i].wantRepaired(t, i, p)
			expect.Equal(t, fmt.Sprintf("whether broker %d has kept the replaced batch", i),
				strings.Contains(brokers[i].setAside(), "oops"), true)
		}
	})
}

// logWithEpochs returns a broker whose log has one batch for each epoch. Only the epochs make them differ.
func logWithEpochs(t *testing.T, epochs ...int32) *broker {
	l := testkit.Must(storage.OpenLog(vfs.NewMem(vfs.MemOptions{}), "/t-0", partition, storage.TopicID{},
		storage.DefaultLogConfig(), storage.OpenOptions{}))
	for _, epoch := range epochs {
		parsed := testkit.Must(batch.Parse(batch.NewBuilder().Append(1, nil, []byte{byte(epoch)}).Build()))
		testkit.Must(l.AppendAsLeader(storage.LeaderAppend{NowMillis: 1, LeaderEpoch: epoch, Batch: parsed}))
	}
	return &broker{log: l}
}

func TestComparison_a_truncated_tail_that_came_back_outvotes_nobody(t *testing.T) {
	intact, spliced := []int32{0, 1, 2}, []int32{0, 0, 2}
	compare := func(own, others []int32) (bool, error) {
		all := []*broker{logWithEpochs(t, own...), logWithEpochs(t, others...), logWithEpochs(t, others...)}
		return Comparison{Log: all[0].log, Peers: peersOf(all[0], all)}.Run(t.Context(), wholeLog())
	}

	rejected, err := compare(intact, spliced)
	expect.Equal(t, "whether the intact log is rejected", rejected, false)
	if !isDispute(err) {
		t.Errorf("comparison of the intact log: got the error %v, want a dispute", err)
	}

	rejected, err = compare(spliced, intact)
	expect.Equal(t, "whether the spliced log is rejected", rejected, true)
	expect.ErrorIs(t, "comparison of the spliced log", err, nil)
}

func TestComparison_restores_the_bound_of_removed_deletions(t *testing.T) {
	all := []*broker{logWithEpochs(t, 0, 0, 0), logWithEpochs(t, 0, 0, 0)}
	all[1].log.InheritRemovedDeletions(2)
	testkit.Must(Comparison{Log: all[0].log, Peers: peersOf(all[0], all)}.Run(t.Context(), storage.OffsetRange{End: 1}))
	expect.Equal(t, "offset below which deletions were removed", all[0].log.DeletionsRemovedBelow(), 2)
}

func TestPass_changes_nothing_without_a_majority(t *testing.T) {
	for _, n := range []int{2, 3} {
		synctest.Test(t, func(t *testing.T) {
			brokers := startBrokers(t, n, 0)
			for i, b := range brokers[1:] {
				b.forge(t, 2, strings.Repeat("!", i))
			}

			for i, p := range runPass(t, brokers, Step{ID: "a", AcceptLoss: []string{"t-0"}}) {
				of := fmt.Sprintf("broker %d of %d: ", i, n)
				expect.RequireEqual(t, of+"damaged replicas", len(p.Damaged), 1)
				expect.Equal(t, of+"whether the damage is disputed", p.Damaged[0].Disputed, true)
				expect.Equal(t, of+"disputed offsets", p.Damaged[0].Offsets[0].String(), "9..9")
				expect.Equal(t, of+"whether the log needs a repair", brokers[i].log.Integrity().NeedsRepair(), false)
				expect.Equal(t, of+"whether the segment has the original batch", brokers[i].intact(2), i == 0)
			}
		})
	}
}

func TestPass_does_not_vouch_for_a_log_that_it_could_not_compare(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		brokers := startBrokers(t, 2, 0)
		brokers[1].down.Store(true)
		if p := runPass(t, brokers, Step{ID: "a"})[0]; len(p.Unknown) != 1 {
			t.Errorf("result of the pass: got %+v, want one replica of unknown state", p)
		}
	})
}

func TestScrubber_ends_a_dispute_when_the_third_replica_returns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		brokers := startBrokers(t, 3, 1<<20)
		brokers[0].forge(t, 1, "")
		for _, down := range []bool{true, false} {
			brokers[2].down.Store(down)
			time.Sleep(coverageInterval + time.Minute)
			for i, b := range brokers[:2] {
				of := fmt.Sprintf("broker %d (third replica down: %t): ", i, down)
				_, damaged := b.Damaged()
				expect.RequireEqual(t, of+"whether it reports one damaged replica", damaged == 1, down)
				expect.RequireEqual(t, of+"whether its segment is intact", b.intact(1), i == 1 || !down)
			}
		}
	})
}

func TestScrubber_holds_a_reassignment_until_a_dispute_ends(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		brokers := startBrokers(t, 3, 0)
		brokers[0].forge(t, 1, "")
		brokers[0].lastCopy.Store(true)
		for _, down := range []bool{true, false} {
			brokers[2].down.Store(down)
			time.Sleep(5 * time.Minute)
			when := fmt.Sprintf(" (third replica down: %t)", down)
			expect.RequireEqual(t, "whether the reassignment waits"+when, brokers[0].lastCopy.Load(), down)
			expect.RequireEqual(t, "whether the segment is intact"+when, brokers[0].intact(1), !down)
		}
	})
}

func TestScrubber_completes_the_daily_pass_once_it_could_compare(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		brokers := startBrokers(t, 2, 1<<20)
		for _, down := range []bool{true, false} {
			brokers[1].down.Store(down)
			time.Sleep(passRetryInterval)
			ended := brokers[0].Stats().LastPassMillis != 0
			expect.RequireEqual(t, fmt.Sprintf("whether a pass has ended (peer down: %t)", down), ended, !down)
		}
	})
}

func TestComparison_requests_no_lists_from_an_equal_replica(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		brokers := startBrokers(t, 2, 0)
		peers := peersOf(brokers[0], brokers)
		peers[0].Fingerprints = func(context.Context, storage.OffsetRange) (storage.Fingerprints, error) {
			return storage.Fingerprints{}, errors.New("a list was requested")
		}
		rejected, err := Comparison{Log: brokers[0].log, Peers: peers}.Run(t.Context(), wholeLog())
		expect.ErrorIs(t, "comparison", err, nil)
		expect.Equal(t, "whether the log is rejected", rejected, false)
	})
}

func TestFirstContradiction_ignores_what_compaction_explains(t *testing.T) {
	whole := func(start, end int64, crc uint32) storage.Fingerprint {
		return storage.Fingerprint{Offsets: storage.OffsetRange{Start: start, End: end}, CRC: crc, Whole: true}
	}
	own := whole(4, 6, 1)
	for name, c := range map[string]struct {
		other storage.FingerprintList
		want  bool
	}{
		"the same batch":         {storage.FingerprintList{own}, false},
		"a compacted batch":      {storage.FingerprintList{{Offsets: own.Offsets, CRC: 2}}, false},
		"a removed batch":        {storage.FingerprintList{whole(0, 4, 2), whole(6, 9, 3)}, false},
		"an equal, older batch":  {storage.FingerprintList{whole(0, 2, 1), own}, false},
		"other records":          {storage.FingerprintList{whole(4, 6, 2)}, true},
		"other boundaries":       {storage.FingerprintList{whole(3, 5, 1)}, true},
		"another epoch":          {storage.FingerprintList{{Offsets: own.Offsets, LeaderEpoch: 1}}, true},
		"a batch moved to a gap": {storage.FingerprintList{whole(0, 2, 1)}, true},
	} {
		a := storage.Fingerprints{Covers: wholeLog(), Batches: storage.FingerprintList{own}}
		b := storage.Fingerprints{Covers: wholeLog(), Batches: c.other}
		_, forward := firstContradiction(a, b)
		_, backward := firstContradiction(b, a)
		expect.Equal(t, name+": whether it contradicts our batch", forward, c.want)
		expect.Equal(t, name+": whether our batch contradicts it", backward, c.want)
	}
}

func TestComparison_accepts_replicas_that_roll_and_compact_at_different_times(t *testing.T) {
	testkit.SlowInRace(t)
	for seed := range uint64(20) {
		random := rand.New(rand.NewPCG(seed, 0))
		cfg := storage.DefaultLogConfig()
		cfg.Compact = true
		cfg.DeleteRetentionMillis = 50
		brokers := []*broker{{}, {}}
		for _, b := range brokers {
			b.log = testkit.Must(storage.OpenLog(vfs.NewMem(vfs.MemOptions{}), "/t-0", partition, storage.TopicID{}, cfg,
				storage.OpenOptions{}))
		}

		differed := false
		for now := int64(1); now < 400; now++ {
			builder := batch.NewBuilder()
			for range 1 + random.IntN(2) { // few keys and one timestamp, so that many batches are equal
				builder.Append(1, []byte{byte(random.IntN(8))}, [][]byte{nil, {1}}[random.IntN(2)])
			}
			built := builder.Build()
			for _, b := range brokers {
				parsed := testkit.Must(batch.Parse(slices.Clone(built)))
				testkit.Must(b.log.AppendAsLeader(storage.LeaderAppend{NowMillis: now, Batch: parsed}))
			}
			if random.IntN(10) > 0 {
				continue
			}

			b := brokers[random.IntN(2)]
			compact(t, b.log, now)
			differed = differed || brokers[0].log.Size() != brokers[1].log.Size()
			if _, err := (Comparison{Log: b.log, Peers: peersOf(b, brokers)}).Run(t.Context(), wholeLog()); err != nil {
				t.Fatalf("seed %d: comparison after append %d: %v", seed, now, err)
			}
		}

		if !differed {
			t.Fatalf("seed %d: the logs always had the same size, want compaction to make them differ", seed)
		}
	}
}

func compact(t *testing.T, l *storage.Log, now int64) {
	t.Helper()
	testkit.Must(l.RollActive(now, 1))
	testkit.Check(t, l.Sync())
	l.SetHighWatermark(l.LogEndOffset())
	testkit.Must(l.Clean(storage.CleanRequest{NowMillis: now, Keys: storage.NewOffsetMap(1<<16, 0.9)}))
}

func TestComparison_leaves_a_replica_that_has_missed_a_rewind_to_replication(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		brokers := startBrokers(t, 3, 0)
		behind := brokers[0]
		behind.forge(t, 0, "")
		rewind := func(b *broker) {
			end := b.log.LogEndOffset()
			testkit.Check(t, b.log.Rewind(storage.Rewinds{}.With(1, end), storage.Cut{Offset: end}))
		}
		rejects := func() bool {
			c := Comparison{Log: behind.log, Peers: peersOf(behind, brokers)}
			return testkit.Must(c.Run(t.Context(), storage.OffsetRange{End: behind.log.LogEndOffset()}))
		}
		rewind(brokers[1])
		rewind(brokers[2])
		expect.Equal(t, "whether a batch is rejected while the histories differ", rejects(), false)
		rewind(behind)
		expect.Equal(t, "whether it is rejected once they are the same", rejects(), true)
	})
}
