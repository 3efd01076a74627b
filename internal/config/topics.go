package config

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// SeedTopic is a topic to create at startup.
type SeedTopic struct {
	Name string
	// Partitions is 0 or -1 if num.partitions applies.
	Partitions int32
	// Replicas is 0 if the default replication factor applies.
	Replicas int16
	// Cleanup is the topic's cleanup.policy; empty for the broker's default.
	Cleanup string
}

const (
	// maxSeedPartitions is the largest number of partitions that --topic accepts.
	maxSeedPartitions = 10_000
	// maxTopicName is the maximum length of a topic name in Kafka.
	maxTopicName = 249
	// createTopics is the variable with which Kafka container images create topics.
	createTopics = "KAFKA_CREATE_TOPICS"
)

// String returns the topic in the syntax of --topic.
func (t SeedTopic) String() string {
	fields := []string{t.Name, "", "", t.Cleanup}
	if t.Partitions > 0 {
		fields[1] = strconv.Itoa(int(t.Partitions))
	}
	if t.Replicas > 0 {
		fields[2] = strconv.Itoa(int(t.Replicas))
	}
	return strings.TrimRight(strings.Join(fields, ":"), ":")
}

// topics parses the topics of --topic.
func (v ownValue) topics() ([]SeedTopic, error) {
	var topics []SeedTopic
	for _, given := range v.values {
		topic, err := parseSeedTopic(given)
		if err != nil {
			return nil, v.problem(ownTopic, "%v", err)
		}
		if slices.ContainsFunc(topics, func(t SeedTopic) bool { return t.Name == topic.Name }) {
			return nil, v.problem(ownTopic, "the topic %q is listed twice", topic.Name)
		}
		topics = append(topics, topic)
	}
	return topics, nil
}

// parseSeedTopic parses NAME:PARTITIONS:REPLICAS:CLEANUP.
func parseSeedTopic(given string) (SeedTopic, error) {
	fields := strings.Split(given, ":")
	name := strings.TrimSpace(fields[0])
	if !isName(name, maxTopicName, "._-") || name == "." || name == ".." {
		return SeedTopic{}, fmt.Errorf("invalid topic name %q: must be 1 to 249 letters, digits, '.', '_' or '-'", name)
	}
	if len(fields) > 4 {
		return SeedTopic{}, fmt.Errorf("%q has %d parts: use NAME:PARTITIONS:REPLICAS:CLEANUP", given, len(fields))
	}
	fields = append(fields[1:], "", "", "")
	partitions, ok := seedCount(fields[0], maxSeedPartitions)
	if !ok {
		return SeedTopic{}, fmt.Errorf("%q: the number of partitions must be from 1 to %d", given, maxSeedPartitions)
	}
	replicas, ok := seedCount(fields[1], MaxBootstrapExpect)
	if !ok {
		return SeedTopic{}, fmt.Errorf("%q: the number of replicas must be from 1 to %d", given, MaxBootstrapExpect)
	}
	cleanup := strings.ToLower(strings.TrimSpace(fields[2]))
	if !slices.Contains([]string{"", "compact", "delete"}, cleanup) {
		return SeedTopic{}, fmt.Errorf("%q: invalid cleanup policy %q: must be compact or delete", given, fields[2])
	}
	return SeedTopic{Name: name, Partitions: int32(partitions), Replicas: int16(replicas), Cleanup: cleanup}, nil
}

// seedCount parses a number of partitions or replicas. It returns 0 if s is empty.
func seedCount(s string, maxCount int) (n int, ok bool) {
	if s = strings.TrimSpace(s); s == "" {
		return 0, true
	}
	n, err := strconv.Atoi(s)
	return n, err == nil && n >= 1 && n <= maxCount
}

// readCreateTopicsVariable reads KAFKA_CREATE_TOPICS, unless --topic is set. Compose files separate the topics with
// commas, spaces or newlines. An invalid entry doesn't stop Kafka's images from starting, so here it only causes a
// warning.
func (b *builder) readCreateTopicsVariable(value string) {
	if len(b.own[ownTopic].values) > 0 {
		return
	}
	taken, names := ownValue{origin: Origin{Kind: FromEnvironment, Name: createTopics}}, map[string]bool{}
	isSeparator := func(r rune) bool { return strings.ContainsRune(", ;\t\r\n", r) }
	for given := range strings.FieldsFuncSeq(unquote(value), isSeparator) {
		switch topic, err := parseSeedTopic(given); {
		case err != nil:
			b.warn(taken.origin, "%v; the topic is skipped", err)
		case names[topic.Name]:
			b.warn(taken.origin, "the topic %q is listed twice; the first entry is used", topic.Name)
		default:
			taken.values, names[topic.Name] = append(taken.values, given), true
		}
	}
	if len(taken.values) > 0 {
		b.own[ownTopic] = taken
	}
}
