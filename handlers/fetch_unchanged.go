package handlers

import (
	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/storage"
)

// A client without fetch sessions lists all its partitions in each request, and usually few of them have records. So
// the polls of a large fetch don't repeat a read at the end of a partition that hasn't changed. Some changes wake no
// watcher and aren't counted. The final read finds those, and so does the client's next fetch.

// readAtEnd remembers a read at a partition's high watermark, with no transaction open.
type readAtEnd struct {
	logStart int64
	changes  uint32 // Partition.Changes before the read
	valid    bool
}

// readRowIfChanged is like readRow, but reuses the result of an earlier poll if it still holds.
func (f *fetchCall) readRowIfChanged(row *fetchRow, maxBytes int64, atLeastOne bool) {
	if f.finalRead || len(f.rows) <= maxLinearSearch {
		f.readRow(row, maxBytes, atLeastOne)
		return
	}

	read, offset, changes := &row.read, row.request.offset, row.part.Changes()
	if row.atEnd.valid && row.atEnd.changes == changes {
		read.HighWatermark, read.LastStableOffset, read.LogStartOffset = offset, offset, row.atEnd.logStart
		if f.isolation == replica.ReadCommitted {
			read.Aborted = []storage.AbortedTxn{}
		}
		return
	}

	f.readRow(row, maxBytes, atLeastOne)
	isAtEnd := row.caughtUp(offset) && read.LastStableOffset == offset
	isConsumer := f.replicaID == consumerReplica // others may read beyond the high watermark, where nothing is counted
	row.atEnd = readAtEnd{logStart: read.LogStartOffset, changes: changes, valid: isAtEnd && isConsumer}
}
