package traffic

import (
	"errors"
	"hash/maphash"

	"github.com/kbroker/kbroker/storage/batch"
)

// Fingerprints reads at most this much of a batch.
const maxFingerprintBytes, maxFingerprintRecords = 2 << 20, 10_000

var (
	fingerprintSeed  = maphash.MakeSeed()
	errEnoughRecords = errors.New("enough records")
)

// Fingerprints returns a hash of the key and value of each record of a produced batch, as far as it can be read.
func Fingerprints(records []byte) (all []uint64) {
	if _, err := batch.ParseHeader(records); err != nil || batch.IsLegacy(records) {
		return nil
	}
	_ = batch.ScanRecords(records, maxFingerprintBytes, func(i int, r batch.Record, _ batch.Headers) error {
		if i == maxFingerprintRecords {
			return errEnoughRecords
		}
		parts := [2]uint64{maphash.Bytes(fingerprintSeed, r.Key), maphash.Bytes(fingerprintSeed, r.Value)}
		all = append(all, maphash.Comparable(fingerprintSeed, parts))
		return nil
	})
	return all
}
