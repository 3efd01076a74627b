package groupcoord

import "encoding/binary"

// addSubscription adds the topics in a consumer's metadata (Kafka's ConsumerProtocolSubscription) to topics. It reads
// the fields of version 0, which every later version starts with. It returns false if the metadata is invalid. Time and
// memory are linear in the length of metadata.
func addSubscription(topics map[string]struct{}, metadata []byte) bool {
	b := metadata
	if len(b) < 6 {
		return false
	}
	n := int32(binary.BigEndian.Uint32(b[2:]))
	b = b[6:]
	if n < 0 || int64(n)*2 > int64(len(b)) { // each name takes at least 2 bytes, for its length prefix
		return false
	}
	names := make([]string, 0, n)
	for range n {
		if len(b) < 2 {
			return false
		}
		size := int(int16(binary.BigEndian.Uint16(b)))
		b = b[2:]
		if size < 0 || size > len(b) {
			return false
		}
		names = append(names, string(b[:size]))
		b = b[size:]
	}
	// The user data follows, as a length (-1 for null) and that many bytes.
	if len(b) < 4 {
		return false
	}
	if size := int32(binary.BigEndian.Uint32(b)); int64(size) > int64(len(b)-4) {
		return false
	}
	for _, name := range names {
		topics[name] = struct{}{}
	}
	return true
}
