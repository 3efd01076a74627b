package handlers

import (
	"slices"
	"sync"
)

// maxPooledFetchPartitions limits the buffers that are kept for later fetches, to about 5 MB each.
const maxPooledFetchPartitions = 1 << 14

// fetchBuffers has the memory for the entries of a large fetch. A client without fetch sessions, such as librdkafka,
// lists all its partitions in each request, and allocating their entries would cost more than reading them.
type fetchBuffers struct {
	requested []fetchPartition
	rows      []fetchRow
	// indexes finds a partition in requested, by the number of its topic in the request and its own number.
	indexes map[[2]int32]int
}

var fetchBufferPool = sync.Pool{New: func() any { return &fetchBuffers{indexes: map[[2]int32]int{}} }}

// newRequested returns an empty slice for n partitions. If they are many, the fetch has buffers until dropEntries.
func (f *fetchCall) newRequested(n int) []fetchPartition {
	if n <= maxLinearSearch {
		return make([]fetchPartition, 0, n)
	}
	f.buffers = fetchBufferPool.Get().(*fetchBuffers)
	f.buffers.requested = slices.Grow(f.buffers.requested, n)[:n]
	return f.buffers.requested[:0:n]
}

// newRows returns n empty entries.
func (f *fetchCall) newRows(n int) []fetchRow {
	if f.buffers == nil || len(f.buffers.rows) > 0 {
		return make([]fetchRow, n)
	}
	f.buffers.rows = slices.Grow(f.buffers.rows, n)[:n]
	return slices.Clip(f.buffers.rows)
}

// dropEntries gives up the fetch's entries. Nothing may refer to them or their requests afterwards.
func (f *fetchCall) dropEntries() {
	b := f.buffers
	f.all, f.rows, f.buffers = nil, nil, nil
	if b == nil || len(b.requested) > maxPooledFetchPartitions {
		return
	}

	clear(b.requested)
	clear(b.rows)
	clear(b.indexes)
	b.requested, b.rows = b.requested[:0], b.rows[:0]
	fetchBufferPool.Put(b)
}
