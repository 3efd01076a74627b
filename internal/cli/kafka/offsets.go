package kafka

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/kbroker/kbroker/internal/base/listoffsets"
)

func offsetsTool() tool {
	return tool{"An interactive shell for getting topic-partition offsets.", slices.Concat(connection, []option{
		{"topic", "<EXPRESSION>", "Topics to list; all by default."},
		{"partitions", "<0,1>", "List only these partitions."},
		{"topic-partitions", "<NAME:0-2,...>", "Topic patterns with partition ranges. The upper bound of a range is " +
			"exclusive."},
		{"time", "<TIME>", "Timestamp to look up: latest (-1), earliest (-2), max-timestamp (-3), or milliseconds since " +
			"the epoch."},
		{"exclude-internal-topics", "", "Omit internal topics."},
		{"offsets", "<N>", ignored}, {"max-wait-ms", "<MS>", ignored},
	}), func(c *call) error {
		wanted, err := c.rangeFilter()
		if err != nil {
			return err
		}
		at, err := c.time()
		if err != nil {
			return err
		}
		if err := c.needOne("topic"); err != nil {
			return err
		}
		if err := c.connectAdmin(); err != nil {
			return err
		}
		found, err := c.admin.ListTopicsWithInternal(c.ctx)
		if err != nil {
			return err
		}
		var rows []topicPartition
		for _, t := range found.Sorted() {
			if t.Err != nil { // its partitions are unknown
				fmt.Fprintf(c.Err, "Skip getting offsets for topic %s due to error: %s\n", t.Topic, formatException(t.Err))
			}
			for _, p := range t.Partitions.Sorted() {
				if (!t.IsInternal || !c.has("exclude-internal-topics")) && wanted(t.Topic, p.Partition) {
					rows = append(rows, topicPartition{t.Topic, p.Partition})
				}
			}
		}
		if len(rows) == 0 {
			return errors.New("Error occurred: Could not match any topic-partitions with the specified filters")
		}
		offsets, err := c.offsetsAt(at, rows)
		if err != nil {
			return err
		}
		for _, row := range rows {
			if offset, ok := offsets[row]; ok {
				c.printf("%s:%d:%d\n", row.topic, row.partition, offset)
			}
		}
		return nil
	}}
}

// timeNames maps the named values of --time to the special timestamps of ListOffsets.
var timeNames = map[string]int64{"": -1, "latest": -1, "earliest": -2, "max-timestamp": -3, "earliest-local": -4,
	"latest-tiered": -5, "earliest-pending-upload": -6}

func (c *call) time() (int64, error) {
	if n, ok := timeNames[strings.ToLower(c.text("time"))]; ok {
		return n, nil
	}
	n, err := strconv.ParseInt(c.text("time"), 10, 64)
	if err != nil {
		return 0, usageErrorf("Malformed time argument %s.", c.text("time"))
	}
	return n, nil
}

// offsetsAt returns each partition's first offset at or after a timestamp. Partitions without such an offset are
// omitted.
func (c *call) offsetsAt(timestamp int64, rows []topicPartition) (map[topicPartition]int64, error) {
	query := listoffsets.Query{Timestamp: timestamp}
	for _, row := range rows {
		query.Partitions = append(query.Partitions, listoffsets.Partition{Topic: row.topic, Partition: row.partition})
	}
	results, err := query.Send(c.ctx, c.client)
	if err != nil {
		return nil, err
	}

	offsets := map[topicPartition]int64{}
	for _, id := range query.Partitions {
		if r := results[id]; r.Err != nil {
			fmt.Fprintf(c.Err, "Skip getting offsets for topic-partition %s-%d due to error: %s\n", id.Topic, id.Partition,
				formatException(r.Err))
		} else if r.Offset >= 0 {
			offsets[topicPartition{id.Topic, id.Partition}] = r.Offset
		}
	}
	return offsets, nil
}

// rangeFilter returns a filter for the partitions selected on the command line.
func (c *call) rangeFilter() (func(topic string, partition int32) bool, error) {
	if c.has("topic-partitions") {
		if c.has("topic") || c.has("partitions") {
			return nil, usageErrorf("--topic-partitions cannot be used with --topic or --partitions")
		}
		return ranges(c.text("topic-partitions"))
	}
	topics, err := c.topicPattern()
	if err != nil {
		return nil, err
	}
	var only []int32
	for _, s := range c.list("partitions") {
		n, err := strconv.ParseInt(s, 10, 32)
		if err != nil {
			return nil, usageErrorf("%q is not a partition", s)
		}
		only = append(only, int32(n))
	}
	return func(topic string, p int32) bool {
		return topics.MatchString(topic) && (len(only) == 0 || slices.Contains(only, p))
	}, nil
}

// ranges parses topic-partition patterns such as orders:0-2,users:1,.*:5-.
func ranges(list string) (func(string, int32) bool, error) {
	var rules []func(string, int32) bool
	for rule := range strings.SplitSeq(list, ",") {
		name, limits, _ := strings.Cut(strings.TrimSpace(rule), ":")
		topics, err := pattern(cmp.Or(name, ".*"))
		if err != nil {
			return nil, err
		}
		first, last, isRange := strings.Cut(limits, "-")
		from, to := int64(0), int64(1)<<31
		if first != "" {
			if from, err = strconv.ParseInt(first, 10, 32); err != nil {
				return nil, usageErrorf("Invalid rule specification: %s", rule)
			}
			if !isRange {
				to = from + 1
			}
		}
		if last != "" {
			if to, err = strconv.ParseInt(last, 10, 32); err != nil {
				return nil, usageErrorf("Invalid rule specification: %s", rule)
			}
		}
		rules = append(rules, func(topic string, p int32) bool {
			return topics.MatchString(topic) && int64(p) >= from && int64(p) < to
		})
	}
	return func(topic string, p int32) bool {
		return slices.ContainsFunc(rules, func(r func(string, int32) bool) bool { return r(topic, p) })
	}, nil
}
