package storage

import "github.com/kbroker/kbroker/storage/vfs"

// handOut sets the Release of records that were read through h, and takes over the caller's reference to h. The records
// keep the file open until they are released. If too many results do that already, they are copied into memory instead.
func (s *segment) handOut(h *handle, r Records) (Records, error) {
	inMemory := r.Chunks[0].File == nil
	if inMemory {
		r.Release = h.unref
		return r, nil
	}

	if files := s.log.dataDir.Load().files; files.lend() {
		r.Release = func() {
			files.takeBack()
			h.unref()
		}
		return r, nil
	}

	defer h.unref()
	b := make([]byte, r.Bytes)
	if err := vfs.ReadFull(h.log, b, r.Chunks[0].Off); err != nil {
		return Records{}, s.readError(err)
	}
	return Records{Chunks: []vfs.Chunk{{Bytes: b}}, Bytes: r.Bytes, Next: r.Next, Release: noRelease, Copied: true}, nil
}
