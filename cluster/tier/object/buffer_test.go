package object

import (
	"bytes"
	"fmt"
	"testing"
	"time"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/batch"
)

// largeBlocksPerCache is a cache size, in units of testBlock, that holds three blocks of maxBlockBytes.
const largeBlocksPerCache = 4 * maxBlockBytes / testBlock

// largeLog returns a log in which each batch fills a pooled buffer, and its batches. No two have the same value.
func (k *kit) largeLog(blocks int64) (*Log, [][]byte) {
	l := k.newLog()
	var batches [][]byte
	for offset := range blocks {
		value := bytes.Repeat([]byte{byte(offset + 1)}, maxBlockBytes/2+1)
		batches = append(batches, batch.NewBuilder().SetBaseOffset(offset).Append(offset, nil, value).Build())
	}
	k.add(l, 0, blocks, batches)
	return l, batches
}

func TestDownloadsReuseTheBuffersOfEvictedBlocks(t *testing.T) {
	inBubble(t, largeBlocksPerCache, func(t *testing.T, k *kit) {
		s := defaults
		s.Downloads = 1 // with read-ahead, the number of buffers would depend on the scheduler
		k.Configure(s)
		l, batches := k.largeLog(8)
		buffers := map[*Buffer]bool{}
		for offset, want := range batches {
			r := testkit.Must(k.readWait(l, from(int64(offset))))
			expect.Equal(t, fmt.Sprint("batch at offset ", offset), bytesOf(r), want)
			r.Records.Release()
			testkit.Must(await(l, func() (storage.TimestampOffset, error) {
				return k.OffsetForTimestamp(l, int64(offset), 0)
			}))
			k.mu.Lock()
			for _, e := range k.blocks.entries {
				if e.block != nil {
					buffers[e.block.buffer.Buffer] = true
				}
			}
			k.mu.Unlock()
		}
		expect.Equal(t, "buffers of a cache of 3 blocks", len(buffers), 3)

		time.Sleep(2*maxIdle + time.Second)
		k.Stats(&metadata.Image{}) // synchronizes with the cleanup
		for b := range buffers {
			if b.Bytes != nil {
				t.Errorf("buffer of an idle reader: got %d bytes, want it freed", len(b.Bytes))
			}
		}
	})
}

func TestRecordsStayValidUntilTheyAreReleased(t *testing.T) {
	inBubble(t, largeBlocksPerCache, func(t *testing.T, k *kit) {
		l, batches := k.largeLog(8)
		first, second := testkit.Must(k.readWait(l, from(0))), testkit.Must(k.readWait(l, from(0)))
		second.Records.Release()
		second.Records.Release() // must not release the reference of first
		k.drain(l)
		_, err := k.Read(l, from(0))
		expect.RequireErrorIs(t, "read of the first block, which must be evicted", err, ErrPending)

		k.Close()
		expect.Equal(t, "unreleased records of the evicted block", bytesOf(first), batches[0])
		first.Records.Release()
		_, err = k.Read(l, from(7))
		expect.ErrorIs(t, "read after Close", err, storage.ErrClosed)
	})
}
