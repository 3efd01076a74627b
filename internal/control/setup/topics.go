package setup

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/base/text"
	"github.com/kbroker/kbroker/internal/base/wake"
	"github.com/kbroker/kbroker/internal/config"
	"github.com/kbroker/kbroker/internal/control"
	"github.com/kbroker/kbroker/storage"
)

const (
	// recordsTimeout limits writing one topic's records, and the wait for another broker to write them.
	recordsTimeout = 30 * time.Second
	// pollInterval is the time between two queries for end offsets.
	pollInterval = 5 * time.Millisecond
)

// create sends the topics to the controller. It returns those that didn't exist, with their numbers of partitions.
func (t Target) create(ctx context.Context, op metadata.CreateTopics, topics ...topic) (created []topic, err error) {
	byName := map[string]topic{}
	for _, declared := range topics {
		d := control.Definition(declared.NewTopic)
		d.ClampReplicas = t.Config.ClampReplicas
		op.Topics, byName[d.Name] = append(op.Topics, d), declared
	}
	result, err := t.Node.Do(ctx, op)
	if err != nil {
		return nil, err
	}
	for _, row := range result.([]metadata.CreatedTopic) {
		switch declared := byName[row.Name]; {
		case row.Err == nil:
			declared.Partitions = row.Partitions
			created = append(created, declared)
		case row.Err.Kafka != kerr.TopicAlreadyExists:
			return nil, declared.causeOf(row.Err).errorf("%s", cmp.Or(row.Err.Message, row.Err.Error()))
		}
	}
	return created, nil
}

// causeOf returns the field for which the controller has rejected a topic.
func (t topic) causeOf(rejected *metadata.APIError) *node {
	switch rejected.Kafka {
	case kerr.InvalidTopicException:
		return t.source.at("name")
	case kerr.InvalidPartitions, kerr.PolicyViolation:
		return t.source.at("partitions")
	case kerr.InvalidReplicationFactor:
		return t.source.at("replicas")
	}
	for _, c := range t.source.at("config").fields {
		if strings.Contains(rejected.Message, " "+c.name) {
			return c
		}
	}
	return t.source
}

// planTopics validates and returns the topics that don't exist.
func (t Target) planTopics(ctx context.Context, all []topic) (planned []topic, err error) {
	img := t.Node.Image()
	missing := slices.DeleteFunc(slices.Clone(all), func(d topic) bool { return img.Topic(d.Name) != nil })
	for len(missing) > 0 {
		n := t.topicsForOneRequest(missing)
		valid, err := t.create(ctx, metadata.CreateTopics{ValidateOnly: true}, missing[:n]...)
		if err != nil {
			return nil, err
		}
		planned = append(planned, valid...)
		missing = missing[n:]
	}

	// The controller has checked this limit only for each request.
	total := img.NumPartitions()
	for _, p := range planned {
		if total += int(p.Partitions); total > metadata.MaxPartitionsPerCluster {
			return nil, p.source.at("partitions").errorf("the cluster would have %d partitions; the limit is %d", total,
				metadata.MaxPartitionsPerCluster)
		}
	}
	return planned, nil
}

// topicsForOneRequest returns how many of the first topics fit into a request to the controller: at least one.
func (t Target) topicsForOneRequest(topics []topic) int {
	byDefault := t.settingsOf(topic{}).Int(config.Broker, "num.partitions")
	partitions := 0
	for i, d := range topics {
		if d.Partitions > 0 {
			partitions += int(d.Partitions)
		} else {
			partitions += byDefault
		}
		if partitions > metadata.MaxPartitionsPerRequest {
			return max(i, 1)
		}
	}
	return len(topics)
}

// createTopic creates a planned topic and writes its records, unless another broker has just created it.
func (t Target) createTopic(ctx context.Context, planned topic, records encodedRecords) error {
	planned = t.keepOldRecords(planned, records)

	// A shutdown must not interrupt the next steps, because a topic that exists never gets its records.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), recordsTimeout)
	defer cancel()
	created, err := t.create(ctx, metadata.CreateTopics{}, planned)
	if err != nil || len(created) == 0 || planned.records.Len() == 0 {
		return err
	}

	batcher := records.newBatcher(t.maxBatchBytes(planned))
	t.awaitRecords(ctx, planned.Name, 0) // wait for the leaders, since repeating an append could duplicate it
	for partition := range records.partitions {
		to := storage.TopicPartition{Topic: planned.Name, Partition: int32(partition)}
		isFirst := true
		for b := range batcher.Batches(records.take(partition)) {
			if err := t.Append(ctx, to, b); err != nil {
				return planned.source.at("records").errorf("topic %s was created, but writing its records failed: %s. "+
					"Delete the topic to have it created again", planned.Name, err.Error())
			}
			if isFirst {
				t.noteIfExpired(planned, to.Partition, b)
			}
			isFirst = false
		}
	}
	return nil
}

// countRecords returns the sum of a topic's end offsets. known is false unless all leaders have responded.
func (t Target) countRecords(name string) (n int, known bool) {
	var partitions []storage.TopicPartition
	for i := range t.Node.Image().PartitionCount(name) {
		partitions = append(partitions, storage.TopicPartition{Topic: name, Partition: i})
	}
	ends := t.EndOffsets(partitions)
	for _, end := range ends {
		n += int(end)
	}
	return n, len(ends) == len(partitions)
}

// awaitRecords waits until a topic's partitions have leaders and at least this many records, or recordsTimeout expires.
func (t Target) awaitRecords(ctx context.Context, name string, atLeast int) {
	ctx, cancel := context.WithTimeout(ctx, recordsTimeout)
	defer cancel()
	for {
		if n, known := t.countRecords(name); known && n >= atLeast {
			return
		}
		if !wake.Sleep(ctx, pollInterval) {
			return
		}
	}
}

// compareTopic logs how a topic differs from its declaration. If the topic is new, it first waits for its records.
func (t Target) compareTopic(ctx context.Context, d topic) {
	img := t.Node.Image()
	existing := img.Topic(d.Name)
	if existing == nil {
		t.logDifference(d.source, "topic %s has just been deleted", d.Name)
		return
	}
	if n := len(existing.Partitions); d.Partitions > 0 && n != int(d.Partitions) {
		t.logDifference(d.source.at("partitions"), "topic %s has %s", d.Name, text.Counted(n, "partition"))
	}
	if n := len(existing.Partitions[0].Replicas); d.Replicas > 0 && n != min(int(d.Replicas), len(img.Brokers())) {
		t.logDifference(d.source.at("replicas"), "topic %s has %s", d.Name, text.Counted(n, "replica"))
	}
	l := img.Layers(t.Config.Static, t.Node.NodeID(), d.Name)
	for _, key := range slices.Sorted(maps.Keys(d.Config)) {
		if value := l.Topic[key]; value != d.Config[key] {
			t.logDifference(d.source.at("config").at(key), "topic %s has %s", d.Name, cmp.Or(value, "the default"))
		}
	}
	if d.records.Len() == 0 {
		return
	}
	if t.Before.Topic(d.Name) == nil {
		t.awaitRecords(ctx, d.Name, d.records.Len())
	}
	if n, known := t.countRecords(d.Name); known && n < d.records.Len() {
		t.logDifference(d.source.at("records"), "topic %s has had only %s", d.Name, text.Counted(n, "record"))
	}
}
