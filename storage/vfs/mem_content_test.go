package vfs

import (
	"os"
	"sync"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// Bytes that are written again as they are may be read meanwhile. The race detector verifies this.
func TestMem_the_same_bytes_may_be_written_while_they_are_read(t *testing.T) {
	f, err := NewMem(MemOptions{}).Open("/f", os.O_RDWR|os.O_CREATE)
	testkit.Check(t, err)
	defer f.Close()
	text := []byte("the same bytes")
	write := func() {
		_, err := f.WriteAt(text, 0)
		expect.ErrorIs(t, "write", err, nil)
	}
	write()
	var both sync.WaitGroup
	both.Go(write)
	both.Go(func() {
		b := make([]byte, len(text))
		_, err := f.ReadAt(b, 0)
		expect.ErrorIs(t, "concurrent read", err, nil)
		expect.Equal(t, "bytes of the concurrent read", b, text)
	})
	both.Wait()
}
