package replica

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"hash/crc32"
	"maps"
	"path"
	"slices"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/storage/vfs"
)

// ShutdownFile is the file in the metadata directory that holds a ShutdownRecord. Its numbers are big-endian:
//
//	crc           4 bytes   CRC-32C of all that follows
//	version       1 byte    1
//	broker epoch  8 bytes
//	for each log: topic ID 16 bytes, partition 4, log start offset 8, log end offset 8, last leader epoch 4
const ShutdownFile = "kbroker-shutdown"

const (
	shutdownVersion     = 1
	shutdownHeaderBytes = 13
	shutdownLogBytes    = 40
	// maxShutdownBytes is enough for more than a million partitions.
	maxShutdownBytes = 64 << 20
)

// ShutdownRecord lists where the logs that had all committed records ended when a broker's process stopped. If the next
// process finds the same, and no other has registered in between, those logs need no comparison with other replicas.
// Without a valid record they are merely compared, so the file is neither synced nor removed.
type ShutdownRecord struct {
	brokerEpoch int64
	logs        map[replicaKey]metadata.LogPosition
}

// Write stores the record in a directory. It does nothing if the record lists no log.
func (r ShutdownRecord) Write(fsys vfs.FS, dir string) error {
	if len(r.logs) == 0 {
		return nil
	}
	return vfs.WriteFile(fsys, path.Join(dir, ShutdownFile), r.encode(), false)
}

func (r ShutdownRecord) encode() []byte {
	b := make([]byte, 4, shutdownHeaderBytes+len(r.logs)*shutdownLogBytes)
	b = binary.BigEndian.AppendUint64(append(b, shutdownVersion), uint64(r.brokerEpoch))
	keys := slices.SortedFunc(maps.Keys(r.logs), func(a, b replicaKey) int {
		return cmp.Or(bytes.Compare(a.topic[:], b.topic[:]), cmp.Compare(a.partition, b.partition))
	})
	for _, key := range keys {
		at := r.logs[key]
		b = binary.BigEndian.AppendUint32(append(b, key.topic[:]...), uint32(key.partition))
		b = binary.BigEndian.AppendUint64(b, uint64(at.Start))
		b = binary.BigEndian.AppendUint64(b, uint64(at.End))
		b = binary.BigEndian.AppendUint32(b, uint32(at.LastEpoch))
	}
	binary.BigEndian.PutUint32(b, crc32.Checksum(b[4:], metadata.Castagnoli))
	return b
}

// ReadShutdownRecord returns the record in a directory. It is empty if the file is missing, unreadable or corrupt.
func ReadShutdownRecord(fsys vfs.FS, dir string) ShutdownRecord {
	b, err := vfs.ReadFile(fsys, path.Join(dir, ShutdownFile), maxShutdownBytes)
	if err != nil {
		return ShutdownRecord{}
	}
	return decodeShutdownRecord(b)
}

func decodeShutdownRecord(b []byte) ShutdownRecord {
	if len(b) < shutdownHeaderBytes || (len(b)-shutdownHeaderBytes)%shutdownLogBytes != 0 || b[4] != shutdownVersion ||
		binary.BigEndian.Uint32(b) != crc32.Checksum(b[4:], metadata.Castagnoli) {
		return ShutdownRecord{}
	}
	r := ShutdownRecord{brokerEpoch: int64(binary.BigEndian.Uint64(b[5:])), logs: map[replicaKey]metadata.LogPosition{}}
	for entry := range slices.Chunk(b[shutdownHeaderBytes:], shutdownLogBytes) {
		key := replicaKey{topic: metadata.TopicID(entry), partition: int32(binary.BigEndian.Uint32(entry[16:]))}
		r.logs[key] = metadata.LogPosition{
			Start:     int64(binary.BigEndian.Uint64(entry[20:])),
			End:       int64(binary.BigEndian.Uint64(entry[28:])),
			LastEpoch: int32(binary.BigEndian.Uint32(entry[36:])),
		}
	}
	return r
}
