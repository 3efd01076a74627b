package handlers

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// maxLinearSearch is the largest number of topics or partitions for which a request is checked for duplicates by linear
// search. Larger requests use a map.
const maxLinearSearch = 16

// dedupPartitions normalizes a request as Kafka does, so that each topic and partition occurs once. A repeated
// partition keeps the position of its first occurrence and the records of its last. Topics without partitions are
// removed. changed is false if the request was already normalized, which is the usual case.
func dedupPartitions(req *kmsg.ProduceRequest) (changed bool) {
	if !hasDuplicates(req.Topics) {
		return false
	}
	type rowKey struct{ topic, partition int }
	topics := req.Topics[:0]
	at := make(map[topicKey]int, len(req.Topics))
	rows := map[rowKey]int{}
	for _, t := range req.Topics {
		if len(t.Partitions) == 0 {
			continue
		}
		i, known := at[topicKey{t.Topic, t.TopicID}]
		if !known {
			i = len(topics)
			at[topicKey{t.Topic, t.TopicID}] = i
			kept := t
			kept.Partitions = nil
			topics = append(topics, kept)
		}
		for _, rp := range t.Partitions {
			k := rowKey{i, int(rp.Partition)}
			if j, duplicate := rows[k]; duplicate {
				topics[i].Partitions[j].Records = rp.Records
				continue
			}
			rows[k] = len(topics[i].Partitions)
			topics[i].Partitions = append(topics[i].Partitions, rp)
		}
	}
	req.Topics = topics
	return true
}

// hasDuplicates reports whether a topic or partition is listed twice, or a topic has no partitions.
func hasDuplicates(topics []kmsg.ProduceRequestTopic) bool {
	var few [4 * maxLinearSearch]int32 // avoids a heap allocation for small requests
	for i := range topics {
		partitions := few[:0]
		for j := range topics[i].Partitions {
			partitions = append(partitions, topics[i].Partitions[j].Partition)
		}
		slices.Sort(partitions)
		if len(partitions) == 0 || len(slices.Compact(partitions)) < len(topics[i].Partitions) {
			return true
		}
	}
	if len(topics) > maxLinearSearch {
		names := make(map[topicKey]struct{}, len(topics))
		for i := range topics {
			names[topicKey{topics[i].Topic, topics[i].TopicID}] = struct{}{}
		}
		return len(names) < len(topics)
	}
	for i := range topics {
		for k := range i {
			if topics[k].TopicID == topics[i].TopicID && topics[k].Topic == topics[i].Topic {
				return true
			}
		}
	}
	return false
}
