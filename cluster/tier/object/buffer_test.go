package object

import (
	"bytes"
	"errors"
	"testing"
	"time"

	"github.com/kbroker/kbroker/cluster/metadata"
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
			if !bytes.Equal(bytesOf(r), want) {
				t.Errorf("offset %d has the wrong bytes", offset)
			}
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
		if len(buffers) != 3 {
			t.Errorf("%d buffers were allocated for a cache of 3 blocks", len(buffers))
		}
		time.Sleep(2*maxIdle + time.Second)
		k.Stats(&metadata.Image{}) // synchronizes with the cleanup
		for b := range buffers {
			if b.Bytes != nil {
				t.Error("an idle reader still has a buffer")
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
		if _, err := k.Read(l, from(0)); !errors.Is(err, ErrPending) {
			t.Fatalf("the first block was not evicted: %v", err)
		}
		k.Close()
		if !bytes.Equal(bytesOf(first), batches[0]) {
			t.Error("the records of an evicted block were overwritten")
		}
		first.Records.Release()
		if _, err := k.Read(l, from(7)); !errors.Is(err, storage.ErrClosed) {
			t.Errorf("a read after Close: %v", err)
		}
	})
}
