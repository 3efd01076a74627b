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
	if !needsDedup(req.Topics) {
		return false
	}

	type partitionKey struct{ topicIndex, partition int }
	topicIndexes := make(map[topicKey]int, len(req.Topics))
	partitionIndexes := map[partitionKey]int{}
	topics := req.Topics[:0]
	for _, t := range req.Topics {
		if len(t.Partitions) == 0 {
			continue
		}
		topicIndex, seen := topicIndexes[topicKey{t.Topic, t.TopicID}]
		if !seen {
			topicIndex = len(topics)
			topicIndexes[topicKey{t.Topic, t.TopicID}] = topicIndex
			topics = append(topics, t)
			topics[topicIndex].Partitions = nil
		}

		kept := &topics[topicIndex]
		for _, rp := range t.Partitions {
			key := partitionKey{topicIndex, int(rp.Partition)}
			if first, seen := partitionIndexes[key]; seen {
				kept.Partitions[first].Records = rp.Records
				continue
			}
			partitionIndexes[key] = len(kept.Partitions)
			kept.Partitions = append(kept.Partitions, rp)
		}
	}
	req.Topics = topics
	return true
}

// needsDedup reports whether a topic or partition is listed twice, or a topic has no partitions.
func needsDedup(topics []kmsg.ProduceRequestTopic) bool {
	var few [4 * maxLinearSearch]int32 // avoids a heap allocation for small requests
	for i := range topics {
		listed := topics[i].Partitions
		partitions := few[:0]
		for j := range listed {
			partitions = append(partitions, listed[j].Partition)
		}
		slices.Sort(partitions)
		distinct := len(slices.Compact(partitions))
		if distinct == 0 || distinct < len(listed) {
			return true
		}
	}
	return hasDuplicateTopic(topics)
}

func hasDuplicateTopic(topics []kmsg.ProduceRequestTopic) bool {
	if len(topics) > maxLinearSearch {
		distinct := make(map[topicKey]struct{}, len(topics))
		for i := range topics {
			distinct[topicKey{topics[i].Topic, topics[i].TopicID}] = struct{}{}
		}
		return len(distinct) < len(topics)
	}

	for i := range topics {
		for earlier := range i {
			if topics[earlier].TopicID == topics[i].TopicID && topics[earlier].Topic == topics[i].Topic {
				return true
			}
		}
	}
	return false
}
