package replica

import "github.com/kbroker/kbroker/storage"

// RollEarly rolls the active segment of l, which is the partition's log, if the segment has at least minBytes. It is
// used when disk space is limited, because only closed segments can be copied or deleted.
func (p *Partition) RollEarly(l *storage.Log, nowMillis, minBytes int64) {
	if _, err := l.RollActive(nowMillis, minBytes); err != nil {
		p.HandleLogError(l, err)
	}
}
