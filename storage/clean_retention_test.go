package storage

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage/batch"
)

// sentRecord is a record that was sent. txn is its transaction's number; 0 means none.
type sentRecord struct {
	key, value string
	pid        int64
	txn        int
}

// meddled is a compacted log that is written to, and has records deleted, while it is cleaned.
type meddled struct {
	*cleanLog
	r       *rand.Rand
	cfg     LogConfig
	sent    map[int64]sentRecord
	open    map[int64]int // open transaction of each producer; 0 means none
	aborted map[int]bool  // whether a transaction was aborted, by its number
	ended   int           // number of transactions so far
	seq     map[int64]int32
}

func (m *meddled) write() {
	key, value := fmt.Sprint("k", m.r.IntN(6)), fmt.Sprint("v", len(m.sent), strings.Repeat("x", m.r.IntN(60)))
	at := m.LogEndOffset()
	switch m.r.IntN(8) {
	case 0, 1, 2:
		m.put(kv{key, value})
		m.sent[at] = sentRecord{key: key, value: value}
	case 3, 4, 5:
		pid := int64(1 + m.r.IntN(3))
		if m.open[pid] == 0 {
			m.ended++
			m.open[pid] = m.ended
		}
		m.send(send{records: []kv{{key, value}}, pid: pid, txn: true, seq: m.seq[pid]})
		m.seq[pid]++
		m.sent[at] = sentRecord{key, value, pid, m.open[pid]}
	case 6:
		pid := int64(1 + m.r.IntN(3))
		if txn := m.open[pid]; txn != 0 {
			kind := batch.ControlType(m.r.IntN(2))
			m.end(pid, kind)
			m.aborted[txn], m.open[pid] = kind == batch.ControlAbort, 0
		}
	case 7:
		m.newSegment()
	}
}

// meddle appends or deletes records, as may happen at any time during a cleaning.
func (m *meddled) meddle() {
	switch {
	case m.r.IntN(3) == 0:
		cfg := m.Config()
		m.write()
		m.SetConfig(cfg)
	case !m.cfg.Delete:
	case m.r.IntN(2) == 0:
		if _, _, err := m.DropOldest(m.now, m.LogEndOffset(), 1); err != nil {
			m.t.Fatal(err)
		}
	default:
		testkit.Check(m.t, m.AdvanceLogStart(min(m.LogStartOffset()+int64(m.r.IntN(5)), m.LogEndOffset())))
		if _, err := m.ApplyRetention(m.now, m.LogEndOffset()); err != nil {
			m.t.Fatal(err)
		}
	}
}

func (m *meddled) clean() {
	at := m.r.IntN(12)
	_, err := m.Clean(CleanRequest{NowMillis: m.now, Keys: NewOffsetMap(1<<20, 0.9), BufferBytes: 1,
		Throttle: func(int) (bool, error) {
			if at--; at == 0 || m.r.IntN(15) == 0 {
				m.meddle()
			}
			return false, nil
		}})
	if err != nil && !errors.Is(err, ErrCleaningAborted) {
		m.t.Fatalf("compaction: got the error %v, want none or ErrCleaningAborted", err)
	}
}

// wrong returns an error if a reader would see anything wrong: changed records, duplicates in the clean part, missing
// latest records, or a wrong list of aborted transactions.
func (m *meddled) wrong() error {
	aborted, err := m.AbortedTxns(m.LogStartOffset(), m.LogEndOffset())
	if err != nil {
		return err
	}
	there, times := map[int64]bool{}, map[string]int{}
	for _, s := range readStored(m.t, m.Log, 1<<20) {
		for _, r := range s.records {
			was := m.sent[r.offset]
			if was.key != r.key || was.value != r.value {
				return fmt.Errorf("record at offset %d: got %s=%s, want %s=%s", r.offset, r.key, r.value, was.key, was.value)
			}
			if there[r.offset] = true; r.offset >= m.LogStartOffset() && r.offset < m.FirstDirtyOffset() {
				if times[r.key]++; times[r.key] > 1 {
					return fmt.Errorf("records of key %s below the first dirty offset %d: got two, want one", r.key,
						m.FirstDirtyOffset())
				}
			}
			said := false
			for _, a := range aborted {
				said = said || a.ProducerID == was.pid && a.FirstOffset <= r.offset && r.offset <= a.LastOffset
			}
			if was.txn != 0 && m.open[was.pid] != was.txn && said != m.aborted[was.txn] {
				return fmt.Errorf("the record at offset %d is listed as aborted: got %t, want %t", r.offset, said, !said)
			}
		}
	}
	latest := map[string]int64{}
	for at, was := range m.sent {
		if was.txn == 0 || m.open[was.pid] != was.txn && !m.aborted[was.txn] {
			latest[was.key] = max(latest[was.key], at)
		}
	}
	for key, at := range latest {
		if at >= m.LogStartOffset() && !there[at] {
			return fmt.Errorf("the latest record of key %s, at offset %d, is gone, want it kept", key, at)
		}
	}
	return nil
}

// Records may be appended and deleted at any moment of a cleaning. For example, retention may delete the first
// segments of the group that is being cleaned. Readers must never get aborted records, and no old value may stay in
// the part that counts as clean.
func TestClean_COMPACT_04_07_stays_correct_during_concurrent_changes_to_the_log(t *testing.T) {
	for seed := range uint64(testkit.Sample(1500)) {
		r := rand.New(rand.NewPCG(seed, 1))
		cfg := cleanConfig()
		cfg.Delete, cfg.DeleteRetentionMillis, cfg.SegmentBytes, cfg.MinCleanableRatio = r.IntN(2) == 0,
			int64(r.IntN(3)*500), 150+r.IntN(1500), 0
		roomy := cfg
		roomy.SegmentBytes = 1 << 20
		m := &meddled{cleanLog: openClean(t, roomy), r: r, cfg: cfg, sent: map[int64]sentRecord{}, open: map[int64]int{},
			aborted: map[int]bool{}, seq: map[int64]int32{}}
		for range 6 {
			for range 5 + r.IntN(25) {
				m.write()
			}
			m.SetConfig(cfg)
			m.clean()
			m.SetConfig(roomy)
			if err := m.wrong(); err != nil {
				t.Fatalf("seed %d: %v", seed, err)
			}
			if m.now += int64(r.IntN(1000)); r.IntN(3) == 0 {
				m.reopen(r.IntN(2) == 0)
			}
		}
	}
}
