package diskbudget

// Monitor is the state machine of a broker's disk checks. One check has three steps: the owner passes a Measurement to
// StartCheck, executes the Plan, and passes the Outcome to FinishCheck. It then acts on any change of the State. A
// Monitor is not safe for concurrent use.
type Monitor struct {
	limits Limits
	state  State
	// rejectedWrites is Measurement.RejectedWrites of the latest check.
	rejectedWrites int64

	// These fields describe the check in progress. newRejections is set if writes were rejected since the previous one.
	newRejections bool
	plan          Plan
}

// State is what a broker tells others about its disk.
type State struct {
	// Exhausted is set from a rejected write until there is space again. It is for the operator: whether a write is
	// rejected depends only on the Limits and the file system.
	Exhausted bool
	// ReportFull is set while the broker reports a full disk to the controller, which then moves leadership to other
	// in-sync replicas.
	ReportFull bool
}

// Measurement is what the owner finds at the start of a check.
type Measurement struct {
	// UsedBytes is the total size of the logs.
	UsedBytes int64
	// RejectedWrites counts the writes that the budget or a file system has rejected since startup.
	RejectedWrites int64
	// FileSystemFull is set if a data directory has had no room for a write since the previous check.
	FileSystemFull bool
	// DirectoryShort is set if the room of a data directory is short.
	DirectoryShort bool
}

// Plan lists the ways of freeing space to try, in field order. Eviction comes first, because it loses no records.
type Plan struct {
	// EvictAll requests the deletion of all local segments that are in the object store.
	EvictAll bool
	// EvictBytes, if positive, requests the deletion of about that many bytes of such segments.
	EvictBytes int64
	// FreeSpace requests removing the files that are pending deletion, running retention and the cleaner, and then, if
	// that is allowed, deleting records early down to the soft limit.
	FreeSpace bool
	// KeepSetAside exempts the .cut files from FreeSpace. They may have the only copy of their records.
	KeepSetAside bool
}

// Outcome is the result of executing a Plan.
type Outcome struct {
	// UsedBytes is the total size of the logs afterwards.
	UsedBytes int64
	// Freed is set if anything was deleted. UsedBytes doesn't show that, because more may have been written meanwhile.
	Freed bool
	// UploadingBytes is the size of the local segments that can be evicted once pending uploads have finished.
	UploadingBytes int64
}

// NewMonitor returns the Monitor of a broker that has rejected no writes yet.
func NewMonitor(limits Limits) *Monitor { return &Monitor{limits: limits} }

// State returns the result of the latest finished check.
func (m *Monitor) State() State { return m.state }

// NeedsPeriodicChecks reports whether checks must continue even if no write is rejected.
func (m *Monitor) NeedsPeriodicChecks() bool {
	needsMeasuring := m.limits.HasBudget() && !m.limits.InMemory
	recordsMayExpire := m.plan.FreeSpace
	return needsMeasuring || recordsMayExpire || m.state.Exhausted
}

// StartCheck returns what to do about the measured usage.
func (m *Monitor) StartCheck(found Measurement) Plan {
	m.newRejections = found.RejectedWrites != m.rejectedWrites
	m.rejectedWrites = found.RejectedWrites

	m.plan = Plan{}
	switch {
	case found.FileSystemFull:
		m.plan.EvictAll = true
	case m.limits.HasBudget() && found.UsedBytes > m.limits.Evict:
		m.plan.EvictBytes = found.UsedBytes - m.limits.Evict
	}

	rejects := m.newRejections || found.FileSystemFull || m.state.ReportFull
	switch {
	case rejects, m.limits.AboveSoft(found.UsedBytes):
		m.plan.FreeSpace = true
	case found.DirectoryShort:
		m.plan.FreeSpace = true
		m.plan.KeepSetAside = true
	}
	return m.plan
}

// FinishCheck updates the State. It reports whether the next check should wait, because there was nothing to delete and
// no upload is about to change that. fileSystemNearlyFull applies NearlyFull to the data directories; it is called only
// if the State depends on it.
func (m *Monitor) FinishCheck(outcome Outcome, fileSystemNearlyFull func() bool) (backOff bool) {
	// Reporting a full disk moves leadership away, so first see whether freeing space has helped. Producers leave with
	// the leadership, so the end of their rejections doesn't show that there is space again.
	if m.newRejections || m.state.ReportFull {
		stuck := m.newRejections && !outcome.Freed
		m.state.ReportFull = stuck || m.limits.NearlyUsed(outcome.UsedBytes) || fileSystemNearlyFull()
	}

	clientsFit := !m.limits.HasBudget() || outcome.UsedBytes < m.limits.ForClients()
	switch {
	case m.newRejections:
		m.state.Exhausted = true
	case clientsFit && !m.state.ReportFull:
		m.state.Exhausted = false
	}

	return m.plan.FreeSpace && !outcome.Freed && outcome.UploadingBytes == 0
}
