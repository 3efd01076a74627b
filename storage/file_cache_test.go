package storage

import (
	"fmt"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage/vfs"
)

func TestFileCache_releases_descriptors_for_other_uses(t *testing.T) {
	const logs = 600
	fsys := vfs.NewMem(vfs.MemOptions{})
	cache := NewFileCache(10, 1000)
	for i := range logs {
		l, err := OpenLog(fsys, fmt.Sprintf("/data/t-%d", i), TopicPartition{"t", int32(i)}, testID, testConfig(),
			OpenOptions{NowMillis: testNow, DataDir: dataDirWith(fsys, cache)})
		testkit.Check(t, err)
		mustAppend(t, l, produce{})
	}
	before := len(cache.open)
	cache.ReleaseDescriptors()
	if n := before - len(cache.open); before < logs/2 || n < releaseBatchSize || n > releaseBatchSize+1 {
		t.Fatalf("%d of %d files were closed", n, before)
	}

	// The process has more files and connections open than the cache's hard limit.
	s := cache.open[0]
	for range 10 {
		before = len(cache.open)
		s.release()
		h, err := s.acquire()
		testkit.Check(t, err)
		cache.remove(s)
		cache.add(s, 1000)
		h.unref()
		if n := len(cache.open); n != before-2 {
			t.Fatalf("%d files are open, %d were before", n, before)
		}
	}
}
