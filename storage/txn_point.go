package storage

// AfterMarker returns the offset after the producer's last marker. It is 0 if the log has none.
func (p TxnPoint) AfterMarker() int64 { return p.marker }
