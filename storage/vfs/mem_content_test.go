package vfs

import (
	"bytes"
	"os"
	"sync"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// Bytes that are written again as they are may be read meanwhile. The race detector verifies this.
func TestMem_the_same_bytes_may_be_written_while_they_are_read(t *testing.T) {
	f, err := NewMem(MemOptions{}).Open("/f", os.O_RDWR|os.O_CREATE)
	testkit.Check(t, err)
	defer f.Close()
	text := []byte("the same bytes")
	write := func() {
		if _, err := f.WriteAt(text, 0); err != nil {
			t.Error(err)
		}
	}
	write()
	var both sync.WaitGroup
	both.Go(write)
	both.Go(func() {
		b := make([]byte, len(text))
		if _, err := f.ReadAt(b, 0); err != nil || !bytes.Equal(b, text) {
			t.Errorf("%q, %v", b, err)
		}
	})
	both.Wait()
}
