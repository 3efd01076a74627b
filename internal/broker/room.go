package broker

import (
	"fmt"
	"net/http"
	"slices"

	"github.com/kbroker/kbroker/internal/control/rest"
)

const (
	// roomToBegin is the free space that a state needs in each directory for metadata and checkpoints.
	roomToBegin = 256 << 10
	// roomPerLog is what closing a log and opening it again may write: a block each for its indexes, its epochs and its
	// producers, and for a temporary file.
	roomPerLog = 24 << 10
)

// checkRoom refuses to end a state on a disk that is too full for it to begin again, which it has to if the next one
// can't.
func (b *state) checkRoom() error {
	if b.cfg.InMemory() {
		return nil
	}
	needed := roomToBegin + roomPerLog*int64(len(b.manager.Logs()))
	for _, dir := range slices.Concat([]string{b.metadataDir}, b.dirs) {
		if total, free := b.fs.Usage(dir); total > 0 && free >= 0 && free < needed {
			return &rest.Problem{Status: http.StatusInsufficientStorage,
				Text: fmt.Sprintf("the disk of %s has %d KiB free, and the broker needs %d to go on afterwards "+
					"(allowed: delete topics or other files first)", dir, free>>10, needed>>10)}
		}
	}
	return nil
}
