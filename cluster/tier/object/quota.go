package object

import "time"

// quota limits the total rate at which fetches read from tiered storage (KIP-956). As in Kafka, a read is allowed while
// the usage is within the quota, and is charged afterwards. Usage older than the window doesn't count.
type quota struct {
	// usage has the bytes of each sample; sample n is at index n % len(usage).
	usage  []int64
	latest int64 // the number of the latest sample
	total  int64
}

func (q *quota) advance(now time.Duration, s *Settings) {
	if len(q.usage) != s.QuotaSamples {
		*q = quota{usage: make([]int64, s.QuotaSamples)}
	}
	sample, count := int64(now/s.QuotaSample), int64(len(q.usage))
	for n := max(q.latest, sample-count) + 1; n <= sample; n++ {
		q.total -= q.usage[n%count]
		q.usage[n%count] = 0
	}
	q.latest = max(q.latest, sample)
}

func (q *quota) exceeded(now time.Duration, s *Settings) bool {
	q.advance(now, s)
	window := time.Duration(s.QuotaSamples-1)*s.QuotaSample + now%s.QuotaSample
	return float64(q.total) > float64(s.BytesPerSecond)*window.Seconds()
}

func (q *quota) charge(bytes int64, now time.Duration, s *Settings) {
	q.advance(now, s)
	q.usage[q.latest%int64(len(q.usage))] += bytes
	q.total += bytes
}
