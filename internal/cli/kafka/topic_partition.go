package kafka

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"slices"
	"strconv"
	"strings"
)

// topicPartition identifies a topic partition.
type topicPartition struct {
	topic     string
	partition int32
}

func (p topicPartition) String() string { return p.topic + "-" + strconv.Itoa(int(p.partition)) }

func (p topicPartition) compare(other topicPartition) int {
	return cmp.Or(strings.Compare(p.topic, other.topic), cmp.Compare(p.partition, other.partition))
}

func sortedPartitions[V any](m map[topicPartition]V) []topicPartition {
	return slices.SortedFunc(maps.Keys(m), topicPartition.compare)
}

// byTopic groups partitions by topic.
func byTopic(partitions []topicPartition) map[string][]int32 {
	all := map[string][]int32{}
	for _, p := range partitions {
		all[p.topic] = append(all[p.topic], p.partition)
	}
	return all
}

// joined formats values with a separator between them.
func joined[T any](things []T, separator string) string {
	texts := make([]string, len(things))
	for i, t := range things {
		texts[i] = fmt.Sprint(t)
	}
	return strings.Join(texts, separator)
}

// javaList formats values as Java prints a list: [a, b].
func javaList[T any](things []T) string { return "[" + joined(things, ", ") + "]" }

// plural returns the plural suffix for a count.
func plural(n int) string {
	if n == 1 {
		return ""
	}
	return "s"
}

// duplicates returns the values that occur more than once, in order.
func duplicates[T comparable](things []T) (repeated []T) {
	seen := map[T]int{}
	for _, t := range things {
		seen[t]++
		if seen[t] == 2 {
			repeated = append(repeated, t)
		}
	}
	return repeated
}

// distinct returns the first occurrence of each value, in order.
func distinct[T comparable](things []T) (first []T) {
	seen := map[T]bool{}
	for _, t := range things {
		if !seen[t] {
			seen[t] = true
			first = append(first, t)
		}
	}
	return first
}

// maxInputFileBytes is the maximum size of a JSON input file.
const maxInputFileBytes = 16 << 20

// planText returns the content of the file specified by an option.
func (c *call) planText(option string) (string, error) {
	content, err := c.machine.ReadText(c.text(option), maxInputFileBytes)
	if _, unread := errors.AsType[*fs.PathError](err); unread {
		return "", fmt.Errorf("Unable to read file %s", c.text(option))
	}
	return content, err
}

// readPlan reads the JSON file specified by an option.
func (c *call) readPlan(option string, into any) error {
	content, err := c.planText(option)
	if err != nil {
		return err
	}
	if err := json.Unmarshal([]byte(content), into); err != nil {
		return fmt.Errorf("The input string is not a valid JSON: %w", err)
	}
	return nil
}

// jsonText returns a value as one line of JSON, without HTML escapes.
func jsonText(value any) string {
	var b strings.Builder
	encoder := json.NewEncoder(&b)
	encoder.SetEscapeHTML(false)
	// Encoding can't fail for the types that the tools pass.
	_ = encoder.Encode(value)
	return strings.TrimSuffix(b.String(), "\n")
}

// printTable prints rows with a tab after each cell, padding each column to its widest cell.
func (c *call) printTable(rows [][]string) {
	widths := make([]int, len(rows[0]))
	for _, row := range rows {
		for i, cell := range row {
			widths[i] = max(widths[i], len(cell))
		}
	}
	for _, row := range rows {
		for i, cell := range row {
			c.printf("%-*s\t", widths[i], cell)
		}
		c.printf("\n")
	}
}

// cells returns a row of a table.
func cells(values ...any) []string {
	row := make([]string, len(values))
	for i, v := range values {
		row[i] = fmt.Sprint(v)
	}
	return row
}

// brokerIDs returns the sorted IDs of the live brokers.
func (c *call) brokerIDs() ([]int32, error) {
	brokers, err := c.admin.ListBrokers(c.ctx)
	return brokers.NodeIDs(), err
}

// brokerList parses --broker-list.
func (c *call) brokerList() (ids []int32, err error) {
	for _, s := range c.list("broker-list") {
		id, err := strconv.ParseInt(s, 10, 32)
		if err != nil {
			return nil, fmt.Errorf("For input string: %q", s)
		}
		ids = append(ids, int32(id))
	}
	return ids, nil
}

// namedPartition is a partition in a JSON file.
type namedPartition struct {
	Topic     *string `json:"topic"`
	Partition *int32  `json:"partition"`
}

func (p namedPartition) topicPartition() (topicPartition, error) {
	if p.Topic == nil || p.Partition == nil {
		return topicPartition{}, errors.New("each entry of \"partitions\" in the JSON file needs the fields topic and " +
			"partition")
	}
	return topicPartition{*p.Topic, *p.Partition}, nil
}

// partitionOption parses --topic and --partition.
func (c *call) partitionOption() (topicPartition, error) {
	if err := c.need("topic", "partition"); err != nil {
		return topicPartition{}, err
	}
	n, err := c.int32("partition", 0)
	return topicPartition{c.text("topic"), n}, err
}
