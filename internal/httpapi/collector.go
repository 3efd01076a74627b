package httpapi

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"time"

	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/internal/base/diskjobs"
	"github.com/kbroker/kbroker/internal/base/groups"
	"github.com/kbroker/kbroker/internal/base/offsets"
	"github.com/kbroker/kbroker/internal/httpapi/prom"
)

// maxPartitionsShown limits the number of partitions, and the number of committed offsets, in a response to /metrics.
const maxPartitionsShown = 100_000

// stateCollector exports the current state of topics, partitions, groups, connections and memory. It uses
// kafka_exporter's metric names where they exist.
type stateCollector struct {
	deps Deps
	// limit is the maximum number of partitions and of committed offsets to export, normally maxPartitionsShown.
	limit int
}

func newStateCollector(deps Deps) *stateCollector { return &stateCollector{deps, maxPartitionsShown} }

func (c *stateCollector) collect(page *prom.Page) {
	m, left, ends := metricWriter{page}, 0, map[PartitionID]int64{}
	if c.deps.Topics != nil {
		collectBrokers(m, c.deps.Topics.Brokers())
		collectTopics(m, c.deps.Topics)
		left += c.collectPartitions(m, ends)
	}
	if c.deps.Coordinators != nil {
		left += c.collectCoordinators(m, ends)
	}
	if c.deps.Connections != nil {
		c.deps.Connections.Connections().collect(m)
	}
	if c.deps.Disk != nil {
		c.deps.Disk.Disk().collect(m)
	}
	if c.deps.Cleaner != nil {
		c.deps.Cleaner.Cleaner().collect(m)
	}
	collectBudgets(m, c.deps.Budgets)
	suppressed := m.counters("kbroker_suppressed_log_lines_total",
		"Log lines that were dropped because of their rate limit, by kind: denial or rebalance.", "kind")
	for kind, count := range c.deps.SuppressedLines {
		suppressed(float64(count()), kind)
	}
	m.gauge("kbroker_metrics_left_out",
		"Partitions, groups and offsets that were omitted from this response because of its size limit, plus 1 if it lacks "+
			"the metrics of groups and transactions because a coordinator is blocked.", float64(left))
}

// collectCoordinators exports groups and transactions, and returns what to add to kbroker_metrics_left_out.
func (c *stateCollector) collectCoordinators(m metricWriter, ends map[PartitionID]int64) (left int) {
	stats, inTime := c.deps.Coordinators.Coordinators()
	if !inTime {
		return 1
	}
	stats.Transactions.collect(m)

	// Sorting the groups is much cheaper than leaving it to the page to sort their samples.
	slices.SortFunc(stats.Groups, func(a, b Group) int { return cmp.Compare(a.ID, b.ID) })
	c.addRemoteEnds(stats.Groups, ends)
	return c.collectGroups(m, stats.Groups, ends)
}

func (s ConnectionStats) collect(m metricWriter) {
	m.gauge("kbroker_connections", "Open Kafka connections.", float64(s.Open))
	m.gauge("kbroker_parked_requests", "Requests that are waiting for data or for a commit.", float64(s.ParkedRequests))
	m.counter("kbroker_connections_accepted_total", "Kafka connections that were accepted.", float64(s.Accepted))
	m.counter("kbroker_connections_refused_total", "Kafka connections that were rejected because of a connection limit.",
		float64(s.Rejected))
	logins := m.counters("kbroker_logins_total",
		"Client authentications by result: succeeded, failed, or expired (the client did not reauthenticate in time).",
		"listener", "result")
	for listener, l := range s.Authentications {
		logins(float64(l.Succeeded), listener, "succeeded")
		logins(float64(l.Failed), listener, "failed")
		logins(float64(l.Expired), listener, "expired")
	}
}

func (s DiskStats) collect(m metricWriter) {
	m.gauge("kbroker_disk_used_bytes",
		"Size of this broker's logs: batches, indexes, and files that are pending deletion.", float64(s.UsedBytes))
	m.gauge("kbroker_disk_budget_bytes", "Value of --disk-budget; 0 if it is not set.", float64(s.BudgetBytes))
	m.gauge("kbroker_disk_budget_soft_bytes", "Size above which unexpired records are deleted; 0 if they never are.",
		float64(s.EarlyDeletionBytes))
	m.counter("kbroker_disk_early_dropped_bytes_total",
		"Bytes that were deleted before their retention time had elapsed, to stay within the disk "+
			"budget.", float64(s.EarlyDroppedBytes))
	m.counter("kbroker_disk_refused_writes_total", "Writes that were rejected because the disk or its budget was full.",
		float64(s.RejectedWrites))
	m.gauge("kbroker_disk_offline_directories",
		"Data directories that have failed; their partitions are offline until the next restart.", float64(s.OfflineDirs))
	m.gauge("kbroker_disk_full", "1 while produce requests are rejected because the disk or its budget is full.",
		boolValue(s.Full))
	if s.Syncs != nil {
		collectSyncs(m, s.Syncs)
	}
}

func collectSyncs(m metricWriter, s *replica.SyncStats) {
	addHistogram(m.page, prom.New("kbroker_disk_sync_duration_seconds",
		"Duration of the syncs of partitions that --durability fsync or flush.ms cause, without the time in the queue."),
		s.Duration)
	m.gauge("kbroker_disk_queued_syncs", fmt.Sprintf(
		"Syncs that wait because %d others are running in their data directory.", diskjobs.SlotsPerDisk),
		float64(s.Queued.Load()))
	m.counter("kbroker_disk_sync_queue_seconds_total",
		"Sum of the times that syncs have waited for others in their data directory.",
		time.Duration(s.QueueNanos.Load()).Seconds())
	m.gauge("kbroker_disk_sync_backlog_seconds", fmt.Sprintf(
		"For how long syncs have continuously waited more than %s for others; 0 if they don't.", replica.LateSyncWait),
		s.Backlog().Seconds())
}

func (s CleanerStats) collect(m metricWriter) {
	m.counter("kbroker_log_cleaner_runs_total", "Completed log compaction runs.", float64(s.Runs))
	m.counter("kbroker_log_cleaner_read_bytes_total", "Bytes read by log compaction.", float64(s.BytesRead))
	m.counter("kbroker_log_cleaner_written_bytes_total", "Bytes written by log compaction.", float64(s.BytesWritten))
	m.gauge("kbroker_log_cleaner_last_run_timestamp_seconds", "End time of the last compaction run; 0 if there was none.",
		float64(s.LastRunMillis)/1000)
	m.gauge("kbroker_log_cleaner_max_dirty_ratio", "Dirty ratio of the dirtiest compacted log, from 0 to 1.",
		s.MaxDirtyRatio)
	m.gauge("kbroker_log_cleaner_uncleanable_partitions",
		"Partitions whose compaction has stopped because they are corrupt.", float64(s.UncleanablePartitions))
}

func (s TransactionStats) collect(m metricWriter) {
	ids := m.gauges("kbroker_transactional_ids", "Transactional IDs that this broker coordinates, by state.", "state")
	for state, n := range s.IDs {
		ids(float64(n), state)
	}
	m.gauge("kbroker_transactions_open", "Transactions that are open or completing.", float64(s.Open))
	m.gauge("kbroker_transaction_oldest_open_seconds",
		"Age of the oldest transaction that is open or completing; 0 if there is none.", s.OldestOpenSeconds)
}

func collectBudgets(m metricWriter, budgets []Budget) {
	inUse := m.gauges("kbroker_memory_budget_used_bytes", "Bytes in use in a memory budget.", "budget")
	size := m.gauges("kbroker_memory_budget_bytes", "Size of a memory budget.", "budget")
	for _, b := range budgets {
		used, limit := b.State()
		inUse(float64(used), b.Name)
		size(float64(limit), b.Name)
	}
}

func boolValue(b bool) float64 {
	if b {
		return 1
	}
	return 0
}

func collectBrokers(m metricWriter, brokers []Broker) {
	m.gauge("kafka_brokers", "Active brokers in the cluster. Without a controller, only those that this node can reach.",
		float64(len(brokers)))
	info := m.gauges("kafka_broker_info", "1 for each active broker in the cluster.", "id", "address")
	for _, b := range brokers {
		info(1, strconv.Itoa(int(b.ID)), b.Address)
	}
}

// topicCounters are exported for each topic.
var topicCounters = []struct {
	name, help string
	value      func(*replica.TopicStats) int64
}{
	{"kbroker_topic_messages_in_total", "Records that were appended to a topic.",
		func(s *replica.TopicStats) int64 { return s.MessagesIn.Load() }},
	{"kbroker_topic_bytes_in_total", "Bytes of batches that were appended to a topic.",
		func(s *replica.TopicStats) int64 { return s.BytesIn.Load() }},
	{"kbroker_topic_bytes_out_total", "Bytes of batches that were read from a topic.",
		func(s *replica.TopicStats) int64 { return s.BytesOut.Load() }},
}

func collectTopics(m metricWriter, topics Topics) {
	partitions := m.gauges("kafka_topic_partitions", "Partitions of a topic.", "topic")
	counters := make([]sample, len(topicCounters))
	for i, row := range topicCounters {
		counters[i] = m.counters(row.name, row.help, "topic")
	}
	var none replica.TopicStats
	topics.EachTopic(func(t Topic) {
		if !t.Elsewhere {
			partitions(float64(t.Partitions), t.Name)
		}
		for i, row := range topicCounters {
			counters[i](float64(row.value(cmp.Or(t.Stats, &none))), t.Name)
		}
	})
}

// collectPartitions exports partitions. It stores the high watermarks in ends, and returns how many partitions were
// omitted.
func (c *stateCollector) collectPartitions(m metricWriter, ends map[PartitionID]int64) (left int) {
	gauges := func(name, help string) sample { return m.gauges(name, help, "topic", "partition") }
	logEnd := gauges("kbroker_log_end_offset", "Log end offset of a partition on this broker.")
	logSize := gauges("kbroker_log_size_bytes", "Size of a partition's log on this broker.")
	leader := gauges("kafka_topic_partition_leader", "Leader of a partition; -1 if it has none.")
	replicas := gauges("kafka_topic_partition_replicas", "Replicas of a partition.")
	inSync := gauges("kafka_topic_partition_in_sync_replica", "In-sync replicas of a partition.")
	preferred := gauges("kafka_topic_partition_leader_is_preferred", "1 if the leader is the preferred replica.")
	underReplicated := gauges("kafka_topic_partition_under_replicated_partition", "1 if a replica is out of sync.")
	current := gauges("kafka_topic_partition_current_offset",
		"High watermark of a partition: the end of what consumers can read.")
	oldest := gauges("kafka_topic_partition_oldest_offset", "Log start offset of a partition.")
	shown := 0
	c.deps.Topics.EachPartition(func(p Partition) {
		if p.Hosted {
			ends[PartitionID{p.Topic, p.Partition}] = p.HighWatermark
		}
		if p.Elsewhere && !p.Hosted {
			return
		}
		shown++
		if shown > c.limit {
			left++
			return
		}
		number := strconv.Itoa(int(p.Partition))
		if p.Hosted {
			logEnd(float64(p.LogEndOff), p.Topic, number)
			logSize(float64(p.SizeBytes), p.Topic, number)
		}
		if p.Elsewhere {
			return
		}
		leader(float64(p.Leader), p.Topic, number)
		replicas(float64(p.Replicas), p.Topic, number)
		inSync(float64(p.InSync), p.Topic, number)
		preferred(boolValue(p.Leader == p.PreferredLeader && p.Leader >= 0), p.Topic, number)
		underReplicated(boolValue(p.InSync < p.Replicas), p.Topic, number)
		if p.Hosted && p.Leader >= 0 { // consumers can read nothing from an offline partition
			current(float64(p.HighWatermark), p.Topic, number)
			oldest(float64(p.LogStartOffset), p.Topic, number)
		}
	})
	return left
}

// addRemoteEnds adds to the ends map the high watermarks of the partitions that are on other brokers and in which one
// of the groups has a committed offset.
func (c *stateCollector) addRemoteEnds(all []Group, ends map[PartitionID]int64) {
	if c.deps.EndsElsewhere == nil {
		return
	}
	requested := map[PartitionID]bool{}
	var missing []PartitionID
	for _, g := range all {
		for _, o := range g.Partitions {
			id := PartitionID{o.Topic, o.Partition}
			if _, known := ends[id]; !known && !requested[id] && len(missing) < c.limit {
				requested[id] = true
				missing = append(missing, id)
			}
		}
	}
	if len(missing) > 0 {
		maps.Copy(ends, c.deps.EndsElsewhere(missing))
	}
}

// lag returns the group's lag in one of its partitions, or groups.Unknown.
func (g *Group) lag(p groups.Partition, ends map[PartitionID]int64) int64 {
	if g.Type == groups.Share {
		return p.ShareLag
	}
	id := PartitionID{Topic: p.Topic, Partition: p.Partition}
	end, hasEnd := ends[id]
	start, hasStart := g.LogStarts[id]
	hasPosition := p.Committed >= 0 || hasStart // without a committed offset, the lag counts from the log start offset
	if !hasEnd || !hasPosition {
		return groups.Unknown
	}
	return offsets.Range{Start: start, End: end}.Lag(p.Committed)
}

// collectGroups exports groups with their offsets and lags. It returns how many groups and offsets were omitted.
func (c *stateCollector) collectGroups(m metricWriter, all []Group, ends map[PartitionID]int64) (left int) {
	byState := m.gauges("kbroker_consumergroups", "Groups that this broker coordinates, by state.", "state")
	members := m.gauges("kafka_consumergroup_members", "Members of a group.", "consumergroup")
	offset := m.gauges("kafka_consumergroup_current_offset", "Committed offset of a group, or start offset of a share group.",
		"consumergroup", "topic", "partition")
	offsetSum := m.gauges("kafka_consumergroup_current_offset_sum", "Sum of a group's committed offsets of a topic.",
		"consumergroup", "topic")
	lag := m.gauges("kafka_consumergroup_lag",
		"Records between a group's committed offset (or the log start offset, if it has none) and the high watermark. "+
			"For a share group, the records that it has yet to complete. -1 if unknown.",
		"consumergroup", "topic", "partition")
	lagSum := m.gauges("kafka_consumergroup_lag_sum",
		"Sum of a group's lag in a topic, as far as it is known. Absent instead of 0 if a partition's lag is unknown.",
		"consumergroup", "topic")
	states, labels := map[string]int{}, map[string]bool{}
	shown := 0
	var row []string // the labels of one partition
	for _, g := range all {
		states[g.State]++
		name := label(g.ID)
		// Skip a group whose label is already in use. Two different group names can be converted to the same label.
		if labels[name] {
			left++
			continue
		}
		labels[name] = true
		members(float64(len(g.Members)), name)
		sums, lags := map[string]int64{}, map[string]int64{}
		hasUnknownLag := map[string]bool{}
		for _, o := range g.Partitions {
			shown++
			if shown > c.limit {
				left++
				continue
			}
			row = append(row[:0], name, o.Topic, strconv.Itoa(int(o.Partition)))
			offset(float64(o.Committed), row...)
			sums[o.Topic] += max(o.Committed, 0)
			behind := g.lag(o, ends)
			lags[o.Topic] += max(behind, 0)
			hasUnknownLag[o.Topic] = hasUnknownLag[o.Topic] || behind == groups.Unknown
			lag(float64(behind), row...)
		}
		for topic, sum := range sums {
			offsetSum(float64(sum), name, topic)
			if lags[topic] > 0 || !hasUnknownLag[topic] {
				lagSum(float64(lags[topic]), name, topic)
			}
		}
	}
	for state, n := range states {
		byState(float64(n), state)
	}
	return left
}
