package broker

import (
	"fmt"
	"net/http"
	"slices"

	"github.com/kbroker/kbroker/internal/control/rest"
)

const (
	// bytesToStart is the free space that the broker needs in each directory to start, for metadata and checkpoints.
	bytesToStart = 256 << 10
	// bytesPerLog is the number of bytes that closing and reopening a log may write: one block each for its index files,
	// its leader epoch checkpoint, its producer snapshot and a temporary file.
	bytesPerLog = 24 << 10
)

// checkFreeSpace rejects a reset or restore if there is too little free disk space to roll it back, which requires
// reopening the old data.
func (s *state) checkFreeSpace() error {
	if s.broker.cfg.InMemory() {
		return nil
	}
	needed := bytesToStart + bytesPerLog*int64(len(s.manager.Logs()))
	for _, dir := range slices.Concat([]string{s.metadataDir}, s.dirs) {
		if total, free := s.fs.Usage(dir); total > 0 && free >= 0 && free < needed {
			return &rest.Problem{Status: http.StatusInsufficientStorage,
				Text: fmt.Sprintf("not enough disk space to reset or restore: %s has %d KiB free, but %d KiB is required. "+
					"Delete topics or other files first", dir, free>>10, needed>>10)}
		}
	}
	return nil
}
