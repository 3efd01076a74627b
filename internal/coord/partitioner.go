package coord

import "unicode/utf16"

// JavaHash is Java's String.hashCode. Kafka uses it to spread keys over a coordinator's partitions.
func JavaHash(s string) int32 {
	h := int32(0)
	for _, r := range s {
		if r >= 0x10000 {
			hi, lo := utf16.EncodeRune(r)
			h = 31*(31*h+hi) + lo
			continue
		}
		h = 31*h + r
	}
	return h
}

// PartitionFor returns which of a coordinator topic's n partitions a key (group ID or transactional ID) belongs to.
func PartitionFor(key string, n int32) int32 {
	h := JavaHash(key)
	switch {
	case h == -1<<31: // math.MinInt32 has no absolute value
		return 0
	case h < 0:
		h = -h
	}
	return h % n
}
