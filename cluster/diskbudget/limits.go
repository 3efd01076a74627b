package diskbudget

const (
	// The part of the budget that is reserved for coordinator writes is min(budget/reserveDivisor, maxReserve).
	reserveDivisor = 16
	maxReserve     = 256 << 20
	// evictionPercent is the percentage of the budget above which local copies of tiered segments are deleted. If the
	// soft limit is lower, deletion starts there instead. The rest of the budget holds the records that arrive while
	// segments are being uploaded.
	evictionPercent = 60
	// memorySoftPercent is the soft limit of an in-memory broker.
	memorySoftPercent = 85
	// A file system is nearly full when its free space is below min(size/freeDivisor, maxFree).
	freeDivisor = 32
	maxFree     = 64 << 20
)

// Limits are the thresholds for the total size of a broker's logs, in bytes. The zero value means that there is no
// budget.
type Limits struct {
	// Hard is the size that only the end of a transaction may exceed.
	Hard int64
	// Soft is the size above which space is freed. That may delete records "early", before their retention expires.
	Soft int64
	// Evict is the size above which local copies of tiered segments are deleted. Without an object store it equals Soft.
	Evict int64
	// Reserve is the part of the budget that only coordinators and followers may use.
	Reserve int64
	// DeletesEarly is set if unexpired records may be deleted above Soft.
	DeletesEarly bool
	// InMemory is set if the logs are in memory. Their size is then always known, and needn't be measured.
	InMemory bool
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

// NewMemoryLimits returns the limits of an in-memory broker. Clients may use the whole budget, and the coordinators'
// reserve is part of the MemoryHeadroom.
func NewMemoryLimits(budget int64) Limits {
	l := NewLimits(budget, budget/100*memorySoftPercent, false)
	l.Hard += l.Reserve
	l.InMemory = true
	return l
}

// MemoryHeadroom returns how far the files of an in-memory broker may exceed its budget. Rolls and compaction have to
// write files before they can free memory.
func MemoryHeadroom(budget int64) int64 { return budget / 4 }

// Budget returns the budget as the user has set it.
func (l Limits) Budget() int64 {
	if l.InMemory {
		return l.ForClients()
	}
	return l.Hard
}

// AboveSoft reports whether space has to be freed without waiting for the usual intervals and delays.
func (l Limits) AboveSoft(usedBytes int64) bool { return l.HasBudget() && usedBytes > l.Soft }

// HasBudget reports whether the size of the logs is limited.
func (l Limits) HasBudget() bool { return l.Hard > 0 }

// ForClients returns the size that a produce request must not make the logs exceed.
func (l Limits) ForClients() int64 { return l.Hard - l.Reserve }

// ForCoordinators returns the same for the coordinators' writes. The rest is for followers, which must be able to store
// what their leaders have accepted.
func (l Limits) ForCoordinators() int64 { return l.Hard - l.Reserve/4 }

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
