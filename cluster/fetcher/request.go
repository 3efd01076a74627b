package fetcher

import (
	"math"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/replica"
)

// This file builds a fetcher's Fetch requests.

// nextFetch builds the next fetch, with all changed partitions.
func (f *Fetcher) nextFetch() *kmsg.FetchRequest {
	f.serial++
	f.clearRequest()

	r := &f.request
	r.SetVersion(fetchVersion)
	r.ReplicaID = -1 // replaced by ReplicaState (KIP-903)
	r.ReplicaState.ID = f.cfg.Self
	r.ReplicaState.Epoch = f.cfg.BrokerEpoch()
	r.MaxWaitMillis = f.cfg.MaxWaitMillis
	r.MinBytes = f.cfg.MinBytes
	r.MaxBytes = f.cfg.ResponseMaxBytes
	r.SessionID, r.SessionEpoch = f.session, f.epoch

	for _, p := range f.changed {
		f.addToRequest(p)
	}
	clear(f.changed)
	f.changed = f.changed[:0]

	if f.session == 0 {
		// Ask for an immediate response, because further fetches need the session ID that it contains.
		r.MaxWaitMillis = 0
		f.opening = true
	} else {
		for _, key := range f.forgotten {
			f.addForgottenTopics(key)
		}
		f.epoch = nextSessionEpoch(f.epoch)
	}
	f.forgotten = f.forgotten[:0]

	f.urgent = false
	f.fetches++
	f.inFlight = append(f.inFlight, sentRequest{serial: f.serial, session: f.session})
	return r
}

// nextSessionEpoch returns the session epoch after the given one. The epoch wraps to 1 (rule SESS-07 in
// docs/contributing/kafka-rules.md).
func nextSessionEpoch(epoch int32) int32 {
	if epoch == math.MaxInt32 {
		return 1
	}
	return epoch + 1
}

// clearRequest empties the request, but keeps its slices for reuse.
func (f *Fetcher) clearRequest() {
	r := &f.request
	for i := range r.Topics {
		r.Topics[i].Partitions = r.Topics[i].Partitions[:0]
	}
	for i := range r.ForgottenTopics {
		r.ForgottenTopics[i].Partitions = r.ForgottenTopics[i].Partitions[:0]
	}
	r.Topics, r.ForgottenTopics = r.Topics[:0], r.ForgottenTopics[:0]
	clear(f.topicIndexes)
}

// addToRequest adds a partition to the request.
func (f *Fetcher) addToRequest(p *followedPartition) {
	entry := kmsg.NewFetchRequestTopicPartition()
	entry.Partition = p.key.partition
	entry.CurrentLeaderEpoch = p.at.leaderEpoch
	entry.LastFetchedEpoch = p.at.lastFetchedEpoch
	entry.FetchOffset = p.at.offset
	entry.LogStartOffset = p.at.logStart
	entry.PartitionMaxBytes = f.cfg.MaxBytes
	entry.ReplicaDirectoryID = replica.EncodeOwnFields(p.at.servesFrom, p.at.unconfirmed)
	entry.HighWatermark = p.at.rewindID // see replica.DecodeRewindID

	topic := f.requestTopic(p.key.topic)
	topic.Partitions = append(topic.Partitions, entry)

	p.state = followedRequested
	p.inSession = true
	p.listedIn = f.serial
	if p.firstListedIn == 0 {
		p.firstListedIn = f.serial
	}
}

// requestTopic returns a topic's entry in the request, and adds it if necessary.
func (f *Fetcher) requestTopic(topic metadata.TopicID) *kmsg.FetchRequestTopic {
	r := &f.request
	if i := f.topicIndex(topic); i >= 0 {
		return &r.Topics[i]
	}

	i := len(r.Topics)
	if i < cap(r.Topics) {
		// Reslice instead of appending, to reuse the Partitions slice of an earlier request.
		r.Topics = r.Topics[:i+1]
	} else {
		r.Topics = append(r.Topics, kmsg.FetchRequestTopic{})
	}
	r.Topics[i].TopicID = topic

	if i >= maxLinearSearchTopics {
		if f.topicIndexes == nil {
			f.topicIndexes = map[metadata.TopicID]int{}
		}
		f.topicIndexes[topic] = i
	}
	return &r.Topics[i]
}

// topicIndex returns a topic's index in the request, or -1 if it isn't there. It checks the last topic first.
func (f *Fetcher) topicIndex(topic metadata.TopicID) int {
	topics := f.request.Topics
	if n := len(topics); n > 0 && topics[n-1].TopicID == topic {
		return n - 1
	}
	for i := range min(len(topics), maxLinearSearchTopics) {
		if topics[i].TopicID == topic {
			return i
		}
	}
	if i, ok := f.topicIndexes[topic]; ok {
		return i
	}
	return -1
}

func (f *Fetcher) addForgottenTopics(k Key) {
	r := &f.request
	if n := len(r.ForgottenTopics); n == 0 || r.ForgottenTopics[n-1].TopicID != k.topic {
		r.ForgottenTopics = append(r.ForgottenTopics, kmsg.FetchRequestForgottenTopic{TopicID: k.topic})
	}
	t := &r.ForgottenTopics[len(r.ForgottenTopics)-1]
	t.Partitions = append(t.Partitions, k.partition)
}
