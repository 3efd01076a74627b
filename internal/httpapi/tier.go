package httpapi

// TierStatus describes tiered storage as one broker sees it.
type TierStatus struct {
	// Partitions, Segments and Bytes are totals for the whole cluster.
	Partitions int   `json:"partitions"`
	Segments   int   `json:"segments"`
	Bytes      int64 `json:"bytes"`
	// Error is this broker's current problem with the object store, if any.
	Error string `json:"error,omitempty"`
	// CheckProblem is an unsolved problem that kbroker tier has found on any broker.
	CheckProblem string   `json:"checkProblem,omitempty"`
	Warnings     []string `json:"warnings,omitempty"`
	// Topics are the tiered topics, sorted by name.
	Topics []TierTopic `json:"topics"`

	Counters TierCounters `json:"-"`
}

// TierTopic describes a tiered topic. The sizes cover only the partitions that this broker leads, so that sums over all
// brokers are correct.
type TierTopic struct {
	Name           string `json:"name"`
	RemoteBytes    int64  `json:"remoteBytes"`
	RemoteSegments int    `json:"remoteSegments"`
	// CopyLagBytes and CopyLagSegments measure the data that is eligible for copying but not yet copied. Error is the
	// reason why a copy failed.
	CopyLagBytes    int64  `json:"copyLagBytes"`
	CopyLagSegments int    `json:"copyLagSegments"`
	Error           string `json:"error,omitempty"`
	// UncopiedMillis is the age of the oldest record that isn't copied, or 0.
	UncopiedMillis int64 `json:"uncopiedMillis,omitempty"`
	// UnreadableSegments counts the remote segments that this broker has found to be missing or corrupt.
	UnreadableSegments int `json:"unreadableSegments"`
}

// TierCounters holds a broker's tiered storage metrics that are not specific to a topic.
type TierCounters struct {
	Copy, Read, Delete, State                  TierRequests
	CopiedBytes, DownloadedBytes, FetchedBytes int64
	DeleteLagBytes, DeleteLagSegments          int64
	CacheBytes                                 int64
	QueuedReads                                int
}

// TierRequests counts one kind of request to the object store. Total includes Failed.
type TierRequests struct{ Total, Failed int64 }

func (s *TierStatus) collect(m metricWriter) {
	c := s.Counters
	m.gauge("kbroker_tier_store_failing",
		"1 while this broker can't write to, read from or delete from the object store.",
		boolValue(s.Error != ""))
	requests := m.counters("kbroker_tier_requests_total",
		"Requests to the object store by operation: copy, read, delete, or state (a new replica fetches producer state).",
		"operation")
	errors := m.counters("kbroker_tier_request_errors_total", "Requests to the object store that failed.", "operation")
	byOperation := map[string]TierRequests{"copy": c.Copy, "read": c.Read, "delete": c.Delete, "state": c.State}
	for operation, r := range byOperation {
		requests(float64(r.Total), operation)
		errors(float64(r.Failed), operation)
	}
	m.counter("kbroker_tier_copied_bytes_total", "Bytes that were copied to the object store.", float64(c.CopiedBytes))
	m.counter("kbroker_tier_downloaded_bytes_total", "Bytes of batches that were downloaded from the object store.",
		float64(c.DownloadedBytes))
	m.counter("kbroker_tier_fetched_bytes_total", "Bytes of remote batches that were returned to clients.",
		float64(c.FetchedBytes))
	m.gauge("kbroker_tier_delete_lag_bytes", "Bytes of objects that are pending deletion.", float64(c.DeleteLagBytes))
	m.gauge("kbroker_tier_delete_lag_segments", "Objects that are pending deletion.", float64(c.DeleteLagSegments))
	m.gauge("kbroker_tier_cache_bytes", "Memory used by the cache of remote batches.", float64(c.CacheBytes))
	m.gauge("kbroker_tier_queued_reads", "Queued downloads from the object store.", float64(c.QueuedReads))

	const led = ", in the partitions that this broker leads."
	bytes := m.gauges("kbroker_tier_remote_bytes", "Bytes of a topic in the object store"+led, "topic")
	segments := m.gauges("kbroker_tier_remote_segments", "Segments of a topic in the object store"+led, "topic")
	lagBytes := m.gauges("kbroker_tier_copy_lag_bytes", "Bytes of a topic that are not yet copied to the object store"+led, "topic")
	lagSegments := m.gauges("kbroker_tier_copy_lag_segments", "Segments of a topic that are not yet copied to the object store"+led, "topic")
	uncopied := m.gauges("kbroker_tier_uncopied_age_seconds",
		"Age of a topic's oldest record that is not yet copied to the object store"+led, "topic")
	unreadable := m.gauges("kbroker_tier_unreadable_segments",
		"Remote segments of a topic that this broker has found missing or corrupt.", "topic")
	for _, t := range s.Topics {
		bytes(float64(t.RemoteBytes), t.Name)
		segments(float64(t.RemoteSegments), t.Name)
		lagBytes(float64(t.CopyLagBytes), t.Name)
		lagSegments(float64(t.CopyLagSegments), t.Name)
		uncopied(float64(t.UncopiedMillis)/1000, t.Name)
		unreadable(float64(t.UnreadableSegments), t.Name)
	}
}
