package diff

import (
	"crypto/sha256"
	"encoding/base64"

	"github.com/kbroker/kbroker/internal/coord"
)

// javaBuckets is the size of a small java.util.HashMap.
const javaBuckets = 16

// UUID returns a client-generated id in Kafka's base64 form, the same on both sides.
//
// The first 16 ids of a case fall into different buckets of a Java hash table. Kafka's assignors take members in the
// order of such a table, and within a bucket that order depends on the table's history, which kbroker doesn't copy.
func (t *T) UUID(s string) string {
	for salted := s; t.ids[s] == ""; salted += "'" {
		id := t.RawUUID(salted)
		if text := base64.RawURLEncoding.EncodeToString(id[:]); len(t.ids) >= javaBuckets || t.bucketIsFree(text) {
			t.ids[s] = text
			t.norm.alias(text, s+"~")
		}
	}
	return t.ids[s]
}

func (t *T) bucketIsFree(id string) bool {
	for _, other := range t.ids {
		if javaBucket(other) == javaBucket(id) {
			return false
		}
	}
	return true
}

func javaBucket(s string) uint32 {
	h := uint32(coord.JavaHash(s))
	return (h ^ h>>16) % javaBuckets
}

// RawUUID returns a made-up id as bytes, the same on both sides. It never starts with the byte of a reserved id.
func (t *T) RawUUID(s string) [16]byte {
	sum := sha256.Sum256([]byte(t.tag + s))
	id := [16]byte(sum[:16])
	id[0] = 0x4b
	return id
}
