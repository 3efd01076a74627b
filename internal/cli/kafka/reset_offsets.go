package kafka

import (
	"encoding/csv"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/kbroker/kbroker/internal/base/offsets"
	"github.com/kbroker/kbroker/internal/cli/lookup"
	"github.com/kbroker/kbroker/internal/config"
)

// topicPartitions returns the partitions selected by --topic or, with --all-topics, those for which the group has
// committed offsets.
func (c *call) topicPartitions(group string) (kadm.TopicsSet, error) {
	wanted := kadm.TopicsSet{}
	if c.has("all-topics") {
		committed, err := c.admin.FetchOffsets(c.ctx, group)
		committed.Each(func(o kadm.OffsetResponse) {
			if o.At >= 0 {
				wanted.Add(o.Topic, o.Partition)
			}
		})
		return wanted, err
	}
	for _, given := range c.arguments["topic"] {
		name, numbers, some := strings.Cut(given, ":")
		if some {
			for n := range strings.SplitSeq(numbers, ",") {
				p, err := strconv.ParseInt(strings.TrimSpace(n), 10, 32)
				if err != nil {
					return nil, usageErrorf("%q is not a partition", n)
				}
				wanted.Add(name, int32(p))
			}
			continue
		}
		found, err := c.admin.ListTopics(c.ctx, name)
		if err != nil {
			return nil, err
		}
		if err := (*kerr.Error)(nil); errors.As(found[name].Err, &err) {
			return nil, errors.New(err.Description)
		}
		for p := range found[name].Partitions {
			wanted.Add(name, p)
		}
	}
	return wanted, nil
}

func (c *call) resetOffsets() error {
	if !c.has("from-file") && !c.has("all-topics") && !c.has("topic") {
		return usageErrorf("One of the reset scopes should be defined: --all-topics, --topic.")
	}
	how, err := c.resetScenario()
	if err != nil {
		return err
	}
	if !c.has("execute") && !c.has("dry-run") {
		fmt.Fprintln(c.Err, "WARN: No action will be performed as the --execute option is missing.")
	}
	names, err := c.selectedGroups()
	if err != nil {
		return err
	}
	planned := map[string]kadm.Offsets{}
	for _, name := range names {
		if g, err := c.group(name); err == nil && g.State != "Empty" {
			c.printf("\nError: Assignments can only be reset if the group '%s' is inactive, but the current state is %s.\n",
				name,
				g.State)
			continue
		}
		if planned[name], err = how(name); err != nil {
			return err
		}
		if c.has("execute") {
			if err := c.admin.CommitAllOffsets(c.ctx, name, planned[name]); err != nil {
				return err
			}
		}
	}
	c.printPlan(names, planned)
	return nil
}

func (c *call) printPlan(groups []string, planned map[string]kadm.Offsets) {
	groupWidth, topicWidth := columnWidth, columnWidth
	for _, g := range groups {
		for topic := range planned[g] {
			groupWidth, topicWidth = max(groupWidth, len(g)), max(topicWidth, len(topic))
		}
	}
	if !c.has("export") {
		c.printf("\n%-*s %-*s %-10s %s\n", groupWidth, "GROUP", topicWidth, "TOPIC", "PARTITION", "NEW-OFFSET")
	}
	for _, g := range groups {
		for _, o := range planned[g].Sorted() {
			switch {
			case !c.has("export"):
				c.printf("%-*s %-*s %-10d %d\n", groupWidth, g, topicWidth, o.Topic, o.Partition, o.At)
			case len(groups) > 1:
				c.printf("%s,%s,%d,%d\n", g, o.Topic, o.Partition, o.At)
			default:
				c.printf("%s,%d,%d\n", o.Topic, o.Partition, o.At)
			}
		}
	}
	if c.has("export") {
		c.printf("\n")
	}
}

// resetScenario returns a function that computes a group's new offsets for the selected reset scenario.
func (c *call) resetScenario() (func(group string) (kadm.Offsets, error), error) {
	scenarios := []string{"to-offset", "to-datetime", "by-duration", "to-earliest", "to-latest", "shift-by", "from-file",
		"to-current"}
	given := slices.DeleteFunc(slices.Clone(scenarios), func(s string) bool { return !c.has(s) })
	if len(given) != 1 {
		return nil, usageErrorf("Option 'reset-offsets' requires one of the following scenarios: [%s]",
			strings.Join(scenarios, ", "))
	}
	switch given[0] {
	case "from-file":
		return c.offsetsOfFile()
	case "to-earliest":
		return c.resetToListed(func(topics []string) (kadm.ListedOffsets,
			error) {
			return c.admin.ListStartOffsets(c.ctx, topics...)
		}), nil
	case "to-latest":
		return c.resetToListed(func(topics []string) (kadm.ListedOffsets,
			error) {
			return c.admin.ListEndOffsets(c.ctx, topics...)
		}), nil
	case "to-datetime", "by-duration":
		since, err := c.resetTime()
		return c.resetToListed(func(topics []string) (kadm.ListedOffsets, error) {
			return c.admin.ListOffsetsAfterMilli(c.ctx, since.UnixMilli(), topics...)
		}), err
	}
	to, err := c.relativeTarget()
	return c.resetRelative(to), err
}

// relativeTarget returns the function that maps a group's current offset to its new one, for --to-offset or --shift-by.
// Without either option, the offset is unchanged. The caller clamps the result to the partition's range.
func (c *call) relativeTarget() (func(at int64) int64, error) {
	switch {
	case c.has("to-offset"):
		n, err := c.number("to-offset", 0)
		return func(int64) int64 { return n }, err
	case c.has("shift-by"):
		n, err := c.number("shift-by", 0)
		return func(at int64) int64 { return anyOffset.Shift(at, n) }, err
	}
	return func(at int64) int64 { return at }, nil
}

// currentOffset returns a group's committed offset in a partition or, if it has none, the partition's end offset.
func currentOffset(committed kadm.OffsetResponses, ends kadm.ListedOffsets, topic string, partition int32) int64 {
	if o, ok := committed.Lookup(topic, partition); ok && o.At >= 0 {
		return o.At
	}
	end, _ := ends.Lookup(topic, partition)
	return end.Offset
}

// anyOffset is the range of all valid offsets.
var anyOffset = offsets.Range{End: math.MaxInt64}

// resetTime returns the time specified by --to-datetime or --by-duration.
func (c *call) resetTime() (time.Time, error) {
	if c.has("by-duration") {
		d, ok := config.ISODuration(c.text("by-duration"))
		if !ok {
			return time.Time{}, errors.New("Text cannot be parsed to a Duration")
		}
		return time.Now().Add(-d), nil
	}
	given := c.text("to-datetime")
	for _, layout := range []string{"2006-01-02T15:04:05.999999999Z07:00", "2006-01-02T15:04:05.999999999-0700",
		"2006-01-02T15:04:05.999999999", "2006-01-02T15:04"} {
		if t, err := time.Parse(layout, given); err == nil { // without a zone it is UTC, as in Kafka
			return t, nil
		}
	}
	if !strings.Contains(given, "T") {
		return time.Time{}, errors.New("java.text.ParseException: Error parsing timestamp. It does not contain a 'T' " +
			"according to ISO8601 format")
	}
	return time.Time{}, fmt.Errorf("java.text.ParseException: Unparseable date: %q", given)
}

// resetToListed returns a reset scenario that uses the result of a ListOffsets request.
func (c *call) resetToListed(list func([]string) (kadm.ListedOffsets, error)) func(string) (kadm.Offsets, error) {
	return func(group string) (kadm.Offsets, error) {
		wanted, err := c.topicPartitions(group)
		if err != nil || len(wanted) == 0 {
			return nil, err
		}
		found, err := list(slices.Collect(maps.Keys(wanted)))
		if err != nil {
			return nil, err
		}
		offsets, missing := kadm.Offsets{}, []string{}
		for _, t := range wanted.Sorted() {
			for _, p := range t.Partitions {
				if o, ok := found.Lookup(t.Topic, p); ok && o.Err == nil {
					if (c.has("by-duration") || c.has("to-datetime")) && o.Timestamp < 0 {
						c.printf("\nWarn: Partition %d from topic %s is empty. Falling back to latest known offset.\n", p, t.Topic)
					}
					offsets.AddOffset(t.Topic, p, o.Offset, -1)
				} else {
					missing = append(missing, fmt.Sprintf("%s-%d", t.Topic, p))
				}
			}
		}
		if len(missing) > 0 {
			return nil, errNoPartitions(missing)
		}
		return offsets, nil
	}
}

func errNoPartitions(names []string) error {
	return fmt.Errorf("The partitions \"%s\" do not exist", strings.Join(names, ","))
}

// resetRelative returns a reset scenario that applies a function to the committed offsets and clamps the results to the
// valid range.
func (c *call) resetRelative(to func(at int64) int64) func(string) (kadm.Offsets, error) {
	return func(group string) (kadm.Offsets, error) {
		wanted, err := c.topicPartitions(group)
		if err != nil || len(wanted) == 0 {
			return nil, err
		}
		topics := slices.Collect(maps.Keys(wanted))
		committed, err := c.admin.FetchOffsets(c.ctx, group)
		if err != nil {
			return nil, err
		}
		ends, err := c.admin.ListEndOffsets(c.ctx, topics...)
		if err != nil {
			return nil, err
		}
		offsets := kadm.Offsets{}
		for topic, partitions := range wanted {
			for p := range partitions {
				offsets.AddOffset(topic, p, to(currentOffset(committed, ends, topic, p)), -1)
			}
		}
		return c.clampOffsets(offsets)
	}
}

// offsetsOfFile returns a reset scenario that looks up a group's offsets in --from-file.
func (c *call) offsetsOfFile() (func(string) (kadm.Offsets, error), error) {
	rows, err := c.offsetRows()
	return func(group string) (kadm.Offsets, error) {
		offsets, err := offsetsOfRows(rows, group)
		if err != nil {
			return nil, err
		}
		return c.clampOffsets(offsets)
	}, err
}

// offsetRows parses --from-file. Each row is TOPIC,PARTITION,OFFSET, or GROUP,TOPIC,PARTITION,OFFSET if there are
// several groups.
func (c *call) offsetRows() ([][]string, error) {
	content, err := c.planText("from-file")
	if err != nil {
		return nil, fmt.Errorf("java.io.IOException: %w", err)
	}
	reader := csv.NewReader(strings.NewReader(content))
	reader.FieldsPerRecord, reader.TrimLeadingSpace = -1, true
	rows, err := reader.ReadAll()
	if err != nil {
		return nil, fmt.Errorf("%s: %w", c.text("from-file"), err)
	}
	return rows, nil
}

// offsetsOfRows returns a group's offsets from the rows of --from-file.
func offsetsOfRows(rows [][]string, group string) (kadm.Offsets, error) {
	offsets := kadm.Offsets{}
	for i, row := range rows {
		if len(row) == 4 {
			if row[0] != group {
				continue
			}
			row = row[1:]
		}
		if len(row) != 3 {
			return nil, fmt.Errorf("--from-file: line %d isn't TOPIC,PARTITION,OFFSET", i+1)
		}
		p, err := strconv.ParseInt(strings.TrimSpace(row[1]), 10, 32)
		at, err2 := strconv.ParseInt(strings.TrimSpace(row[2]), 10, 64)
		if err := errors.Join(err, err2); err != nil {
			return nil, fmt.Errorf("line %d: %w", i+1, err)
		}
		offsets.AddOffset(row[0], int32(p), at, -1)
	}
	return offsets, nil
}

// clampOffsets clamps out-of-range offsets to the partition's start or end offset.
func (c *call) clampOffsets(offsets kadm.Offsets) (kadm.Offsets, error) {
	topics := slices.Collect(maps.Keys(offsets))
	if len(topics) == 0 {
		return offsets, nil
	}
	starts, err := c.admin.ListStartOffsets(c.ctx, topics...)
	if err != nil {
		return nil, err
	}
	ends, err := c.admin.ListEndOffsets(c.ctx, topics...)
	if err != nil {
		return nil, err
	}
	moved, missing := kadm.Offsets{}, []string{}
	for _, o := range offsets.Sorted() {
		r, err := lookup.OffsetRange(starts, ends, o.Topic, o.Partition)
		switch {
		case errors.Is(err, kerr.UnknownTopicOrPartition):
			missing = append(missing, fmt.Sprintf("%s-%d", o.Topic, o.Partition))
		case err != nil:
			return nil, err
		}
		moved.AddOffset(o.Topic, o.Partition, r.Clamp(o.At), -1)
	}
	if len(missing) > 0 {
		return nil, errNoPartitions(missing)
	}
	return moved, nil
}
