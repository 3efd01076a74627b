package replica

import (
	"strconv"
	"strings"
	"sync"
)

// ReplicationQuota limits how fast throttled partitions are replicated, in bytes per second. It allows bursts of up to
// one second's worth of bytes. When the rate is exceeded, the next fetch is delayed. A broker has one quota as a leader
// and one as a follower (leader.replication.throttled.rate, follower.replication.throttled.rate), each shared by all
// connections. A nil quota limits nothing.
type ReplicationQuota struct {
	mu             sync.Mutex
	limited        bool
	bytesPerSecond int64
	paidMicros     int64 // when the bytes recorded so far will no longer exceed the rate
}

// unthrottled is the default rate, which means no limit.
const unthrottled = 1<<63 - 1

// SetRate changes the rate from now on.
func (q *ReplicationQuota) SetRate(bytesPerSecond int64) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.bytesPerSecond != bytesPerSecond {
		q.bytesPerSecond, q.paidMicros = bytesPerSecond, 0
	}
	q.limited = bytesPerSecond != unthrottled
}

// Limited reports whether there is a limit.
func (q *ReplicationQuota) Limited() bool {
	if q == nil {
		return false
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.limited
}

// Take counts bytes that were sent or received. The parameter now is the current time in milliseconds.
func (q *ReplicationQuota) Take(now, bytes int64) {
	if q == nil || bytes <= 0 {
		return
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	if !q.limited {
		return
	}
	const second = 1_000_000
	cost := float64(bytes) * second / float64(max(q.bytesPerSecond, 1))
	q.paidMicros = max(q.paidMicros, now*1000-second) + int64(min(cost, maxQuotaDebtMicros))
}

// maxQuotaDebtMicros caps the delay that one response can cause, so that raising a rate that was near zero takes effect
// promptly.
const maxQuotaDebtMicros = 60_000_000

// Until returns the time in milliseconds at which quota is available again, or now if it is available already.
func (q *ReplicationQuota) Until(now int64) int64 {
	if q == nil {
		return now
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	if !q.limited || q.paidMicros <= now*1000 {
		return now
	}
	return (q.paidMicros + 999) / 1000
}

// ThrottledReplica reports whether a topic's list of throttled replicas includes a partition on a broker. "*" includes
// all; other entries are PARTITION:BROKER.
func ThrottledReplica(list []string, partition, broker int32) bool {
	for _, entry := range list {
		if entry == "*" {
			return true
		}
		p, b, ok := strings.Cut(strings.TrimSpace(entry), ":")
		if ok && p == strconv.Itoa(int(partition)) && b == strconv.Itoa(int(broker)) {
			return true
		}
	}
	return false
}
