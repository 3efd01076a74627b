package kafka

import (
	"context"
	"encoding/csv"
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/kbroker/kbroker/internal/base/mapkeys"
	"github.com/kbroker/kbroker/internal/base/offsets"
	"github.com/kbroker/kbroker/internal/cli/lookup"
	"github.com/kbroker/kbroker/internal/config"
)

// partitionsToReset returns the partitions selected by --topic or, with --all-topics, those for which the group has
// committed offsets.
func (c *call) partitionsToReset(group string) (kadm.TopicsSet, error) {
	if !c.has("all-topics") {
		wanted, unknown, err := c.namedPartitions()
		if names := mapkeys.Sorted(unknown); len(names) > 0 {
			return nil, errors.New(unknown[names[0]].Description)
		}
		return wanted, err
	}
	wanted := kadm.TopicsSet{}
	committed, err := lookup.CommittedOffsets(c.ctx, c.admin, group)
	committed.Each(func(o kadm.OffsetResponse) {
		if o.At >= 0 {
			wanted.Add(o.Topic, o.Partition)
		}
	})
	return wanted, err
}

// namedPartitions returns the partitions selected by --topic, and the topics whose partitions can't be listed.
func (c *call) namedPartitions() (wanted kadm.TopicsSet, unknown map[string]*kerr.Error, err error) {
	wanted, unknown = kadm.TopicsSet{}, map[string]*kerr.Error{}
	for _, given := range c.arguments["topic"] {
		name, numbers, some := strings.Cut(given, ":")
		if some {
			for n := range strings.SplitSeq(numbers, ",") {
				p, err := strconv.ParseInt(strings.TrimSpace(n), 10, 32)
				if err != nil {
					return nil, nil, usageErrorf("%q is not a partition", n)
				}
				wanted.Add(name, int32(p))
			}
			continue
		}
		if name == "" { // a Metadata request can't name it
			unknown[name] = kerr.InvalidTopicException
			continue
		}
		found, err := c.admin.ListTopics(c.ctx, name)
		if err != nil {
			return nil, nil, err
		}
		if err, ok := errors.AsType[*kerr.Error](found[name].Err); ok {
			unknown[name] = err
		}
		for p := range found[name].Partitions {
			wanted.Add(name, p)
		}
	}
	return wanted, unknown, nil
}

func (c *call) resetOffsets() error {
	if !c.has("from-file") && !c.has("all-topics") && !c.has("topic") {
		return usageErrorf("One of the reset scopes should be defined: --all-topics, --topic.")
	}
	names, err := c.selectedGroups()
	if err != nil {
		return err
	}
	how, err := c.resetScenario(len(names))
	if err != nil {
		return err
	}
	if !c.has("execute") && !c.has("dry-run") {
		fmt.Fprintln(c.Err, "WARN: No action will be performed as the --execute option is missing.")
	}

	// All groups are planned before the first commit, so that a command that is rejected for one changes none.
	planned := map[string]kadm.Offsets{}
	for _, name := range names {
		g, err := c.group(name)
		if err != nil && !errors.Is(err, kerr.GroupIDNotFound) {
			return err
		}
		if err == nil && g.State != "Empty" {
			c.printf("\nError: Assignments can only be reset if the group '%s' is inactive, but the current state is %s.\n",
				name, g.State)
			continue
		}
		if planned[name], err = how(name); err != nil {
			return err
		}
	}

	for _, name := range names {
		if c.has("execute") && len(planned[name]) > 0 {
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
			case len(c.arguments["group"]) != 1:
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
func (c *call) resetScenario(selectedGroups int) (func(group string) (kadm.Offsets, error), error) {
	scenarios := []string{"to-offset", "to-datetime", "by-duration", "to-earliest", "to-latest", "shift-by", "from-file",
		"to-current"}
	given := slices.DeleteFunc(slices.Clone(scenarios), func(s string) bool { return !c.has(s) })
	if len(given) != 1 {
		return nil, usageErrorf("Option 'reset-offsets' requires one of the following scenarios: [%s]",
			strings.Join(scenarios, ", "))
	}
	switch given[0] {
	case "from-file":
		return c.offsetsOfFile(selectedGroups)
	case "to-earliest":
		return c.resetToListed(c.admin.ListStartOffsets), nil
	case "to-latest":
		return c.resetToListed(c.admin.ListEndOffsets), nil
	case "to-datetime", "by-duration":
		since, err := c.resetTime()
		return c.resetToListed(func(ctx context.Context, topics ...string) (kadm.ListedOffsets, error) {
			return c.admin.ListOffsetsAfterMilli(ctx, since.UnixMilli(), topics...)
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
func currentOffset(committed kadm.OffsetResponses, ends kadm.ListedOffsets, topic string, partition int32) (at int64,
	isCommitted bool) {
	if o, ok := committed.Lookup(topic, partition); ok && o.At >= 0 {
		return o.At, true
	}
	end, _ := ends.Lookup(topic, partition)
	return end.Offset, false
}

// anyOffset is the range of all valid offsets.
var anyOffset = offsets.Range{End: math.MaxInt64}

// resetTime returns the time specified by --to-datetime or --by-duration.
func (c *call) resetTime() (time.Time, error) {
	if c.has("by-duration") {
		given, isNegative := strings.CutPrefix(c.text("by-duration"), "-")
		d, ok := config.ISODuration(given)
		if !ok {
			return time.Time{}, errors.New("Text cannot be parsed to a Duration")
		}
		if isNegative {
			d = -d
		}
		return time.Now().Add(-d), nil
	}
	given := strings.TrimSpace(c.text("to-datetime"))
	for _, layout := range []string{"2006-01-02T15:04:05.999999999Z07:00", "2006-01-02T15:04:05.999999999-0700",
		"2006-01-02T15:04:05.999999999-07", "2006-01-02T15:04:05.999999999", "2006-01-02T15:04"} {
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
func (c *call) resetToListed(list offsetLister) func(string) (kadm.Offsets, error) {
	return func(group string) (kadm.Offsets, error) {
		wanted, err := c.partitionsToReset(group)
		if err != nil {
			return nil, err
		}
		found, err := c.listOffsets(list, wanted)
		if err != nil {
			return nil, err
		}
		offsets := kadm.Offsets{}
		for _, t := range wanted.Sorted() {
			for _, p := range t.Partitions {
				o := found[t.Topic][p]
				if (c.has("by-duration") || c.has("to-datetime")) && o.Timestamp < 0 {
					c.printf("\nWarn: Partition %d from topic %s is empty. Falling back to latest known offset.\n", p, t.Topic)
				}
				offsets.AddOffset(t.Topic, p, o.Offset, -1)
			}
		}
		return offsets, nil
	}
}

// offsetLister lists one offset for each partition of the topics.
type offsetLister func(ctx context.Context, topics ...string) (kadm.ListedOffsets, error)

// listOffsets fails unless it gets an offset for each wanted partition. The other partitions may be unavailable.
func (c *call) listOffsets(list offsetLister, wanted kadm.TopicsSet) (kadm.ListedOffsets, error) {
	if len(wanted) == 0 {
		return nil, nil // without topics, the request would cover all
	}
	found, err := lookup.ErrorsByPartition(list(c.ctx, wanted.Topics()...))
	if err != nil {
		return nil, err
	}
	var missing []string
	for _, t := range wanted.Sorted() {
		for _, p := range t.Partitions {
			switch _, err := lookup.ListedOffset(found, t.Topic, p); {
			case errors.Is(err, kerr.UnknownTopicOrPartition):
				missing = append(missing, topicPartition{t.Topic, p}.String())
			case err != nil:
				return nil, err
			}
		}
	}
	if len(missing) > 0 {
		return nil, fmt.Errorf("The partitions \"%s\" do not exist", strings.Join(missing, ","))
	}
	return found, nil
}

// resetRelative returns a reset scenario that applies a function to the committed offsets. Except with --to-current, it
// clamps the results to the valid range.
func (c *call) resetRelative(to func(at int64) int64) func(string) (kadm.Offsets, error) {
	return func(group string) (kadm.Offsets, error) {
		wanted, err := c.partitionsToReset(group)
		if err != nil || len(wanted) == 0 {
			return nil, err
		}
		committed, err := lookup.CommittedOffsets(c.ctx, c.admin, group)
		if err != nil {
			return nil, err
		}
		ends, err := c.listOffsets(c.admin.ListEndOffsets, wanted)
		if err != nil {
			return nil, err
		}

		offsets := kadm.Offsets{}
		for _, t := range wanted.Sorted() {
			for _, p := range t.Partitions {
				at, isCommitted := currentOffset(committed, ends, t.Topic, p)
				if !isCommitted && c.has("shift-by") {
					return nil, usageErrorf("Cannot shift offset for partition %s since there is no current committed offset "+
						"in group %s", topicPartition{t.Topic, p}, group)
				}
				offsets.AddOffset(t.Topic, p, to(at), -1)
			}
		}
		if c.has("to-current") {
			return offsets, nil
		}
		return c.clampOffsets(offsets)
	}
}

// offsetsOfFile returns a reset scenario that looks up a group's offsets in --from-file. Rows that name no group are
// one group's export, so they apply only if one group is selected.
func (c *call) offsetsOfFile(selectedGroups int) (func(string) (kadm.Offsets, error), error) {
	rows, err := c.offsetRows()
	namesNoGroup := func(row []string) bool { return len(row) == 3 }
	if selectedGroups > 1 && slices.ContainsFunc(rows, namesNoGroup) {
		fmt.Fprintln(c.Err, "The rows of --from-file that name no group are ignored, because several groups are selected. "+
			"Select one with --group, or use rows of GROUP,TOPIC,PARTITION,OFFSET.")
		rows = slices.DeleteFunc(rows, namesNoGroup)
	}
	return func(group string) (kadm.Offsets, error) {
		offsets, err := offsetsOfRows(rows, group)
		if err != nil {
			return nil, err
		}
		for _, o := range offsets.Sorted() {
			if o.At < 0 { // elsewhere, -1 stands for no offset or for the latest
				return nil, usageErrorf("Invalid negative offset for %s in --from-file", topicPartition{o.Topic, o.Partition})
			}
		}
		if len(offsets) == 0 {
			c.printf("\nError: No reset plan for group %s found.\n", group)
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
	starts, err := c.listOffsets(c.admin.ListStartOffsets, offsets.TopicsSet())
	if err != nil {
		return nil, err
	}
	ends, err := c.listOffsets(c.admin.ListEndOffsets, offsets.TopicsSet())
	if err != nil {
		return nil, err
	}
	moved := kadm.Offsets{}
	for _, o := range offsets.Sorted() {
		r, err := lookup.OffsetRange(starts, ends, o.Topic, o.Partition)
		if err != nil {
			return nil, err
		}
		moved.AddOffset(o.Topic, o.Partition, r.Clamp(o.At), -1)
	}
	return moved, nil
}
