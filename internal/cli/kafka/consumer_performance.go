package kafka

import (
	"context"
	"fmt"
	"slices"
	"time"
)

func consumerPerformanceTool() tool {
	return tool{"This tool is used to verify the consumer performance.", slices.Concat(connection, []option{
		{"topic", "<NAME>", "The topic."},
		{"include", "<EXPRESSION>", "Regular expression of the topics to consume."},
		{"num-records", "<N>", "Number of records to consume."},
		{"group", "<NAME>", "Consumer group ID. By default, no group is used."},
		{"from-latest", "", "Start at the end of the log, unless the group has committed offsets."},
		{"timeout", "[MS]", "Exit if no record arrives for this long; 10000 by default."},
		{"show-detailed-stats", "", "Print statistics periodically instead of a total."},
		{"reporting-interval", "<MS>", "Interval between statistics; 5000 by default."},
		{"hide-header", "", "Omit the header."},
		{"command-property", "<NAME=VALUE>", "A consumer property. Repeatable."},
		{"consumer.config", "<FILE>", "Deprecated; use --command-config."},
		{"date-format", "<FORMAT>", ignored}, {"fetch-size", "<BYTES>", ignored}, {"print-metrics", "", ignored},
		{"socket-buffer-size", "<BYTES>", ignored}, {"threads", "<N>", ignored}, {"num-fetch-threads", "<N>", ignored},
	}), (*call).measureConsumer}
}

const (
	// defaultTimeoutMillis is the default of --timeout: the maximum time between two records, in milliseconds.
	defaultTimeoutMillis = 10_000
	megabyte             = 1 << 20
)

// pollSize is the maximum number of records per poll.
const pollSize = 500

// consumerStats holds the statistics of a measurement interval.
type consumerStats struct {
	start          time.Time
	joining        time.Duration // time spent waiting for the assignment
	records, bytes int64
}

func (c *call) measureConsumer() error {
	if c.has("topic") == c.has("include") {
		return usageErrorf("Exactly one of the following arguments is required: [topic], [include]")
	}
	if !c.has("num-records") {
		return usageErrorf("Exactly one of the following arguments is required: [messages], [num-records]")
	}
	limit, err := c.number("num-records", 0)
	if err != nil {
		return err
	}
	idle := int64(defaultTimeoutMillis)
	if c.text("timeout") != "" {
		if idle, err = c.number("timeout", 0); err != nil {
			return err
		}
	}
	interval, err := c.number("reporting-interval", 5000)
	if err != nil {
		return err
	}
	props, err := c.clientProperties([]string{"consumer.config", "command-config"}, []string{"command-property"})
	if err != nil {
		return err
	}
	props["auto.offset.reset"] = "earliest"
	if c.has("from-latest") {
		props["auto.offset.reset"] = "latest"
	}
	// Like Kafka's tool, ignore the group of a config file, which is often that of an application.
	props["group.id"] = c.text("group")
	if err := c.connectConsumer("perf-consumer-client", props, max(limit, 0)); err != nil {
		return err
	}
	detailed := c.has("show-detailed-stats")
	if !c.has("hide-header") {
		times := "start.time, end.time"
		if detailed {
			times = "time, threadId"
		}
		c.printf("%s, data.consumed.in.MB, MB.sec, data.consumed.in.nMsg, nMsg.sec, rebalance.time.ms, fetch.time.ms, "+
			"fetch.MB.sec, fetch.nMsg.sec\n", times)
	}
	all := consumerStats{start: time.Now()}
	window := all
	for all.records < limit && c.ctx.Err() == nil {
		ctx, cancel := context.WithTimeout(c.ctx, time.Duration(idle)*time.Millisecond)
		fetches := c.client.PollRecords(ctx, int(min(limit-all.records, pollSize)))
		ended := ctx.Err() != nil
		cancel()
		if err := c.fetchError(fetches); err != nil {
			return err
		}
		if fetches.NumRecords() == 0 && ended {
			if c.ctx.Err() == nil {
				c.printf("WARNING: Exiting before consuming the expected number of records: timeout (%d ms) exceeded. You can "+
					"use the --timeout option to increase the timeout.\n", idle)
			}
			break
		}
		if props["group.id"] != "" && all.records == 0 {
			all.joining = time.Since(all.start)
			window.joining = all.joining
		}
		for r := range fetches.RecordsAll() {
			all.records, all.bytes = all.records+1, all.bytes+int64(len(r.Key)+len(r.Value))
			c.client.MarkCommitRecords(r)
		}
		if now := time.Now(); detailed && now.Sub(window.start) >= time.Duration(interval)*time.Millisecond {
			c.printf("%s, 0, %s\n", dateTime(now), all.since(window, now))
			window = consumerStats{start: now, records: all.records, bytes: all.bytes}
		}
	}
	if now := time.Now(); !detailed {
		c.printf("%s, %s, %s\n", dateTime(all.start), dateTime(now), all.since(consumerStats{start: all.start,
			joining: all.joining}, now))
	}
	return c.commit()
}

// since formats the totals, together with the rates for the period since an earlier sample.
func (a consumerStats) since(before consumerStats, now time.Time) string {
	took := max(now.Sub(before.start), time.Millisecond)
	fetching := max(took-before.joining, time.Millisecond)
	bytes, records := float64(a.bytes-before.bytes)/megabyte, float64(a.records-before.records)
	return fmt.Sprintf("%.4f, %.4f, %d, %.4f, %d, %d, %.4f, %.4f", float64(a.bytes)/megabyte, bytes/took.Seconds(),
		a.records, records/took.Seconds(), before.joining.Milliseconds(), fetching.Milliseconds(),
		bytes/fetching.Seconds(), records/fetching.Seconds())
}

// dateTime formats a time in the default format of Kafka's tool.
func dateTime(t time.Time) string {
	return t.Format("2006-01-02 15:04:05:") + fmt.Sprintf("%03d", t.Nanosecond()/int(time.Millisecond))
}
