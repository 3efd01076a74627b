package metadata

import "io"

// These are UUIDs. The zero value means no ID.
type (
	// TopicID identifies a topic.
	TopicID [16]byte
	// DirectoryID identifies a data directory (KIP-858).
	DirectoryID [16]byte
	// IncarnationID identifies one run of a node's process.
	IncarnationID [16]byte
)

// RandomUUIDs returns a function for Env.NewUUID that generates version 4 UUIDs. These are never zero, and never one of
// Kafka's reserved ones.
func RandomUUIDs(random io.Reader) func() TopicID {
	return func() (id TopicID) {
		for {
			if _, err := io.ReadFull(random, id[:]); err != nil {
				panic("cannot read random bytes: " + err.Error())
			}
			id[6] = id[6]&0x0f | 0x40
			id[8] = id[8]&0x3f | 0x80
			if id[0]>>2 != 0x3e { // skip IDs whose text form would begin with '-'
				return id
			}
		}
	}
}
