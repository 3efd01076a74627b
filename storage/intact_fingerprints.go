package storage

import "github.com/kbroker/kbroker/storage/batch"

// Fingerprints describes the batches of a copy that isn't a Log. It sets only Covers and Batches.
func (r IntactRecords) Fingerprints() Fingerprints {
	found := Fingerprints{Covers: r.Covers}
	for h := range batch.EachHeader(r.Records) {
		found.Batches = append(found.Batches, fingerprintOf(&h))
	}
	return found
}
