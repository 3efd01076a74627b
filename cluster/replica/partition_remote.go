package replica

import (
	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/storage"
)

// remote returns the remote log, or nil unless the partition is tiered. A mirror isn't tiered until it is promoted,
// because it truncates committed records when its source does.
func (s *partitionState) remote() *metadata.RemoteLog {
	if r := s.info.Remote; r.Active() && !s.follow.Copy() {
		return r
	}
	return nil
}

// RemoteLog returns what the object store has of this partition, or nil unless the partition is tiered.
func (p *Partition) RemoteLog() *metadata.RemoteLog { return p.state.Load().remote() }

// starts returns the log start offset, the local log start offset and the remote log. The local start is loaded first:
// a remote log that is loaded later has everything that was deleted locally.
func (p *Partition) starts(l *storage.Log) (start, localStart int64, remote *metadata.RemoteLog) {
	localStart = l.LogStartOffset()
	remote = p.RemoteLog()
	return remote.LogStart(localStart), localStart, remote
}

// logStart returns the log start offset over both tiers.
func (p *Partition) logStart(l *storage.Log) int64 {
	start, _, _ := p.starts(l)
	return start
}

// LocalLogStartOffset is the first offset that can be read from this replica's disk, or 0 if the log can't be opened.
func (p *Partition) LocalLogStartOffset() int64 {
	l, err := p.Log()
	if err != nil {
		return 0
	}
	start, localStart, _ := p.starts(l)
	return max(start, localStart)
}
