package storage

import "fmt"

// VerifyRead checks the checksums of the batches that a Read at offset has returned. If one is wrong, it marks the
// segment as suspect and returns ErrDamaged.
func (l *Log) VerifyRead(offset int64, records Records) error {
	b, err := records.Copy()
	if err == nil {
		err = verifyBatchesAt(offset, b)
	}
	if err == nil {
		return nil
	}
	v := l.view.Load()
	v.segments[v.floor(max(offset, v.start, records.Next-1))].markSuspect()
	return fmt.Errorf("%w: %s at offset %d: %w", ErrDamaged, l.name, offset, err)
}

// verifyBatchesAt checks the result of a read at offset.
func verifyBatchesAt(offset int64, b []byte) error {
	batches, err := splitVerified(b)
	if err == nil && len(batches) > 0 && batches[0].LastOffset() < offset {
		return fmt.Errorf("%w: base offset %d is too low", ErrInvalidBatch, batches[0].BaseOffset)
	}
	return err
}
