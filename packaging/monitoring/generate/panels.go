package main

// number is a stat panel at the top of the dashboard, with its colors for 0 and for higher values.
type number struct{ title, query, zero, more string }

type row struct {
	title  string
	graphs []graph
}

// graph is a time series panel. unit is a Grafana unit ID.
type graph struct {
	title, unit, help string
	lines             []line
}

type line struct{ legend, query string }

// job is the label selector for the selected cluster.
const job = `{job="$job"}`

func rate(counter string) string { return "rate(" + counter + job + "[$__rate_interval])" }

// largest limits a query to the top 20 series, to keep a panel readable
// in a cluster with thousands of topics or groups.
func largest(query string) string { return "topk(20, " + query + ")" }

func byTopic(counter string) []line {
	return []line{{"{{topic}}", largest("sum by (topic) (" + rate(counter) + ")")}}
}

func byBroker(query string) []line { return []line{{"{{instance}}", query}} }

func produceTime(quantile string) string {
	return "histogram_quantile(" + quantile + `, sum by (le) (rate(kbroker_request_duration_seconds_bucket` +
		`{job="$job", api="Produce"}[$__rate_interval])))`
}

// offlinePartitions prefers the controller's count, because a broker that is cut off counts all partitions as offline.
const offlinePartitions = "max(kbroker_offline_partitions" + job + " and on (instance) kbroker_active_controller" +
	job + " == 1) or max(kbroker_offline_partitions" + job + ")"

var numbers = []number{
	{"Reachable nodes", "sum(up" + job + ")", "red", "green"},
	{"Fenced brokers", "max(kbroker_fenced_brokers" + job + ")", "green", "orange"},
	{"Controllers", "sum(kbroker_active_controller" + job + ")", "red", "green"},
	{"Offline partitions", offlinePartitions, "green", "red"},
	{"Under min ISR", "sum(kbroker_under_min_isr_partitions" + job + ")", "green", "red"},
	{"Under-replicated", "sum(kbroker_under_replicated_partitions" + job + ")", "green", "orange"},
}

var rows = []row{
	{"Traffic", []graph{
		{"Records in", "cps", "The 20 busiest topics.", byTopic("kbroker_topic_messages_in_total")},
		{"Bytes in", "Bps", "The 20 busiest topics.", byTopic("kbroker_topic_bytes_in_total")},
		{"Bytes out", "Bps", "The 20 busiest topics.", byTopic("kbroker_topic_bytes_out_total")},
		{"Requests", "reqps", "By API.", []line{{"{{api}}", "sum by (api) (" + rate("kbroker_requests_total") + ") > 0"}}},
		{"Errors", "reqps", "Some are normal while leaders move or groups rebalance.", []line{{"{{api}} {{result}}",
			`sum by (api, result) (rate(kbroker_requests_total{job="$job", result!="NONE"}[$__rate_interval]))`}}},
		{"Produce latency", "s", "Including the wait for replicas and for the disk.",
			[]line{{"median", produceTime("0.5")}, {"99 %", produceTime("0.99")}}},
	}},
	{"Consumers and transactions", []graph{
		{"Lag", "short", "Records after the committed offsets, for the 20 groups and topics with the largest lag.",
			[]line{{"{{consumergroup}} {{topic}}",
				largest("max by (consumergroup, topic) (kafka_consumergroup_lag_sum" + job + ")")}}},
		{"Groups", "short", "By state.", []line{{"{{state}}", "sum by (state) (kbroker_consumergroups" + job + ")"}}},
		{"Oldest open transaction", "s", "Consumers with read_committed wait for it.",
			byBroker("kbroker_transaction_oldest_open_seconds" + job)},
	}},
	{"Disks", []graph{
		{"Disk usage", "percentunit", "The file system of each data directory, including other files on it.",
			[]line{{"{{instance}} {{dir}}",
				"1 - kbroker_data_dir_free_bytes" + job + " / (kbroker_data_dir_size_bytes" + job + " > 0)"}}},
		{"Logs and their budget", "bytes", "A broker without --disk-budget has no line for it.", []line{
			{"{{instance}}", "sum by (instance) (kbroker_log_size_bytes" + job + ")"},
			{"{{instance}} budget", "kbroker_disk_budget_bytes" + job + " > 0"}}},
		{"Topics", "bytes", "The 20 largest, with all their replicas.",
			[]line{{"{{topic}}", largest("sum by (topic) (kbroker_log_size_bytes" + job + ")")}}},
	}},
	{"Tiered storage", []graph{
		{"Remote size", "bytes", "The 20 largest topics in the object store. Empty without tiered storage.",
			[]line{{"{{topic}}", largest("sum by (topic) (kbroker_tier_remote_bytes" + job + ")")}}},
		{"Copy lag", "bytes", "Records that wait to be copied, and stay on disk until then.",
			[]line{{"{{topic}}", largest("sum by (topic) (kbroker_tier_copy_lag_bytes" + job + ")")}}},
		{"Object store traffic", "Bps", "Of all brokers.", []line{
			{"copied", "sum(" + rate("kbroker_tier_copied_bytes_total") + ")"},
			{"downloaded", "sum(" + rate("kbroker_tier_downloaded_bytes_total") + ")"}}},
		{"Object store requests", "reqps", "By operation.",
			[]line{{"{{operation}}", "sum by (operation) (" + rate("kbroker_tier_requests_total") + ")"}}},
		{"Object store errors", "reqps", "By operation. Failed requests are retried.",
			[]line{{"{{operation}}", "sum by (operation) (" + rate("kbroker_tier_request_errors_total") + ")"}}},
		{"Unreadable segments", "short", "Objects that are missing or corrupt.",
			[]line{{"{{topic}}", largest("max by (topic) (kbroker_tier_unreadable_segments" + job + ")")}}},
	}},
	{"Replication", []graph{
		{"Leaders", "short", "Partitions that each broker leads.", byBroker("kbroker_partition_leaders" + job)},
		{"Follower lag", "short", "The largest lag of each follower, in records.",
			[]line{{"broker {{follower}}", "max by (follower) (kbroker_follower_lag_max" + job + ")"}}},
		{"ISR and leader changes", "cps", "If the ISR keeps shrinking and expanding, a follower is too slow.", []line{
			{"ISR shrinks", "sum(" + rate("kbroker_isr_shrinks_total") + ")"},
			{"ISR expands", "sum(" + rate("kbroker_isr_expands_total") + ")"},
			{"leader elections", "max(" + rate("kbroker_leader_elections_total") + ")"}}},
	}},
	{"Processes", []graph{
		{"CPU", "percentunit", "100 % is one core.", byBroker(rate("process_cpu_seconds_total"))},
		{"Memory", "bytes", "Resident, without the page cache.", byBroker("process_resident_memory_bytes" + job)},
		{"Open files", "percentunit", "Open files and connections, as a share of the limit.",
			byBroker("process_open_fds" + job + " / (process_max_fds" + job + " > 0)")},
		{"Connections", "short", "Kafka client connections.", byBroker("kbroker_connections" + job)},
		{"Memory budgets in use", "percentunit", "The used share of each budget.", []line{{"{{instance}} {{budget}}",
			"kbroker_memory_budget_used_bytes" + job + " / (kbroker_memory_budget_bytes" + job + " > 0)"}}},
		{"Time to certificate expiry", "s", "Empty without TLS.",
			[]line{{"{{instance}} {{listener}}", "kbroker_certificate_end_timestamp_seconds" + job + " - time()"}}},
	}},
	{"Links to other clusters", []graph{
		{"Records behind", "short", "Records that the source has and the mirror does not.", []line{{"{{link}} {{topic}}",
			largest("sum by (link, topic) (kbroker_follow_records_behind" + job + ")")}}},
		{"Time behind", "s", "Time since the mirror was last caught up.", []line{{"{{link}} {{topic}}",
			largest("max by (link, topic) (kbroker_follow_seconds_behind" + job + ")")}}},
		{"Mirrored topics", "short", "By state.",
			[]line{{"{{link}} {{state}}", "sum by (link, state) (kbroker_follow_topic_state" + job + ")"}}},
	}},
}
