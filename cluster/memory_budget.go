package cluster

import "github.com/kbroker/kbroker/cluster/metadata"

// MemoryUsed returns how much of Config.MemoryBudget is taken: by the logs' files, and by the partitions themselves. It
// may only be called on an in-memory node.
func (n *Node) MemoryUsed() int64 {
	return n.cfg.MemoryUsed() + n.replicas.Count()*metadata.ReplicaMemoryBytes
}

// MemoryExhausted reports whether this is an in-memory node that rejects produce requests for lack of memory.
func (n *Node) MemoryExhausted() bool { return n.disk.limits.InMemory && n.disk.isExhausted() }
