package object

import (
	"context"
	"fmt"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// A buffer that is freed and allocated again costs a thousand page faults.
func TestABurstOfDownloadsReusesTheBuffersThatItEvicts(t *testing.T) {
	const blocks = 2 * maxSpareBuffers
	inBubble(t, (blocks+1)*maxBlockBytes/testBlock, func(t *testing.T, k *kit) {
		l, _ := k.largeLog(2 * blocks)
		x := testkit.Must(source{k.store, keyOf(l, l.Segments[0]), l.Segments[0]}.index(t.Context()))
		buffers := map[*Buffer]bool{}
		for first := 0; first < 2*blocks; first += blocks {
			var downloads []func()
			k.cfg.Go = func(download func()) { downloads = append(downloads, download) }
			k.mu.Lock()
			for n := first; n < first+blocks; n++ {
				k.prefetch(part{l, l.Segments[0], n, x.blocks[n]})
			}
			k.mu.Unlock()
			for _, download := range downloads {
				download()
			}
			for _, e := range k.blocks.entries {
				buffers[e.block.buffer.Buffer] = true
				k.blocks.consume(e)
			}
		}
		expect.Equal(t, "buffers", len(buffers), blocks)
		expect.Equal(t, "requests", k.store.gets, 1+2*blocks)
	})
}

// summingStore reports a checksum that is off by its error.
type summingStore struct {
	Store
	off uint32
}

func (s summingStore) ReadAtWithCRC(ctx context.Context, name string, buf []byte, offset int64) (uint32, error) {
	err := s.ReadAt(ctx, name, buf, offset)
	return checksum(buf) + s.off, err
}

func TestTheChecksumOfTheStoreIsUsed(t *testing.T) {
	inBubble(t, 100, func(t *testing.T, k *kit) {
		l := k.fullLog(1)
		for off, want := range []error{nil, ErrCorrupt} {
			err := Verify(t.Context(), summingStore{k.store, uint32(off)}, keyOf(l, l.Segments[0]), l.Segments[0])
			expect.ErrorIs(t, fmt.Sprint("Verify if the store's checksum is off by ", off), err, want)
		}
	})
}
