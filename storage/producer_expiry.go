package storage

// A log retains a producer's state for producer.id.expiration.ms after its last batch (rule IDEM-11 in kafka-rules.md).
// A log can have very many producers, for example if an application creates a new producer for each record. The log
// then evicts the least recently active ones sooner. This is safe once they can no longer retry a batch. Neither the
// leader nor a follower rejects a batch because its producer was evicted. Both evict producers in the order of their
// last batches in the log.

const (
	// retryMillis is how long a producer is assumed to retry a batch that wasn't acknowledged. The default
	// delivery.timeout.ms is 2 minutes in the Java client and 5 minutes in librdkafka.
	retryMillis = 5 * 60 * 1000
	// hardLimitFactor determines the hard limit on the number of producers in a log, which is hardLimitFactor *
	// maxProducers. Above that limit, the least recently active producers are evicted even if they were active within
	// retryMillis.
	hardLimitFactor = 10
	// evictionBatch is the maximum number of producers to evict while the append lock is held.
	evictionBatch = 10_000
)

// idleProducers is an LRU list of the producers without an open transaction.
type idleProducers struct{ oldest, newest *producer }

func (l *idleProducers) add(p *producer) {
	p.older, p.newer = l.newest, nil
	if l.newest == nil {
		l.oldest = p
	} else {
		l.newest.newer = p
	}
	l.newest = p
}

// remove removes p if it is in the list.
func (l *idleProducers) remove(p *producer) {
	switch {
	case p.older != nil:
		p.older.newer = p.newer
	case l.oldest == p:
		l.oldest = p.newer
	default:
		return
	}
	if p.newer != nil {
		p.newer.older = p.older
	} else {
		l.newest = p.older
	}
	p.older, p.newer = nil, nil
}

// touch updates p's position in the LRU list after a batch or marker was appended for p.
func (s *producerState) touch(p *producer, now int64) {
	p.seenMillis = now
	if p == s.idle.newest && !p.inTxn() {
		return
	}
	s.idle.remove(p)
	if !p.inTxn() {
		s.idle.add(p)
	}
}

// expire evicts expired producers, least recently active first, and at most limit of them. It returns false if no more
// can be evicted.
func (s *producerState) expire(now int64, limit int) (more bool) {
	for range limit {
		if !s.canEvictOldest(now) {
			return false
		}
		p := s.idle.oldest
		s.idle.remove(p)
		delete(s.producers, p.id)
		delete(s.expected, p.id) // it may stem from a duplicate, which no append follows
	}
	return true
}

// canEvictOldest reports whether the least recently active producer can be evicted.
func (s *producerState) canEvictOldest(now int64) bool {
	p := s.idle.oldest
	if p == nil {
		return false
	}
	p.seenMillis = min(p.seenMillis, now) // the clock may have moved backwards

	idleMillis := now - p.seenMillis
	if idleMillis >= s.expiryMillis {
		return true
	}
	if len(s.producers) <= s.maxProducers {
		return false
	}
	return idleMillis >= retryMillis || s.atHardLimit(len(s.producers)-1)
}

// atHardLimit reports whether a count of n producers is at or above the hard limit.
func (s *producerState) atHardLimit(n int) bool { return n/hardLimitFactor >= s.maxProducers }

// ExpireProducers evicts producers that have been idle for producer.id.expiration.ms, or for a shorter time if the log
// has too many producers (IDEM-11). It returns the number of evicted producers.
func (l *Log) ExpireProducers(now int64) (evicted int) {
	for more := true; more; {
		l.mu.Lock()
		before := len(l.producers.producers)
		more = l.producers.expire(now, evictionBatch)
		evicted += before - len(l.producers.producers)
		l.mu.Unlock()
	}
	return evicted
}

// ProducersExpired reports whether ExpireProducers would evict a producer.
func (l *Log) ProducersExpired(now int64) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.producers.canEvictOldest(now)
}

// SetProducerExpiry changes producer.id.expiration.ms for an open log. A value of 0 selects Kafka's default of one day.
// The change takes effect at the next expiration check.
func (l *Log) SetProducerExpiry(millis int64) {
	if millis <= 0 {
		millis = defaultProducerExpiryMillis
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.producers.expiryMillis = millis
}
