package diskbudget

const (
	// The part of the budget that is reserved for coordinator writes is min(budget/reserveDivisor, maxReserve).
	reserveDivisor = 16
	maxReserve     = 256 << 20
	// evictionPercent is the percentage of the budget above which local copies of tiered segments are deleted. If the
	// soft limit is lower, deletion starts there instead. The rest of the budget holds the records that arrive while
	// segments are being uploaded.
	evictionPercent = 60
	// A file system is nearly full when its free space is below min(size/freeDivisor, maxFree).
	freeDivisor = 32
	maxFree     = 64 << 20
)

// Limits are the thresholds for the total size of a broker's logs, in bytes. The zero value means that there is no
// budget.
type Limits struct {
	// Hard is the budget.
	Hard int64
	// Soft is the size above which space is freed. That may delete records "early", before their retention expires.
	Soft int64
	// Evict is the size above which local copies of tiered segments are deleted. Without an object store it equals Soft.
	Evict int64
	// Reserve is the part of the budget that only coordinators may use.
	Reserve int64
}

// NewLimits returns the limits for a budget, which is 0 if there is none. If the soft limit is 0 or above the budget,
// it becomes the budget. tiered is set if the broker has an object store.
func NewLimits(budget, soft int64, tiered bool) Limits {
	if soft <= 0 || soft > budget {
		soft = budget
	}
	evict := soft
	if tiered {
		evict = min(soft, budget/100*evictionPercent)
	}
	return Limits{Hard: budget, Soft: soft, Evict: evict, Reserve: min(budget/reserveDivisor, maxReserve)}
}

// HasBudget reports whether the size of the logs is limited.
func (l Limits) HasBudget() bool { return l.Hard > 0 }

// ForClients returns the size that a produce request must not make the logs exceed.
func (l Limits) ForClients() int64 { return l.Hard - l.Reserve }

// NearlyUsed reports whether the logs are so close to the budget that produce requests may soon be rejected. If the
// soft limit comes before that, they must also be above it, because no space is freed below that limit.
func (l Limits) NearlyUsed(usedBytes int64) bool {
	if !l.HasBudget() {
		return false
	}
	threshold := l.ForClients() - l.Reserve
	if l.Soft < l.ForClients() {
		threshold = max(threshold, l.Soft)
	}
	return usedBytes > threshold
}

// NearlyFull reports whether a file system is about to reject writes. freeBytes is negative if it is unknown.
func NearlyFull(totalBytes, freeBytes int64) bool {
	return freeBytes >= 0 && freeBytes < min(totalBytes/freeDivisor, maxFree)
}
