package storage

import (
	"fmt"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/expect"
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
	if before < logs/2 {
		t.Fatalf("open files: got %d, want at least %d", before, logs/2)
	}
	cache.ReleaseDescriptors()
	if closed := before - len(cache.open); closed < releaseBatchSize || closed > releaseBatchSize+1 {
		t.Fatalf("files that ReleaseDescriptors closed: got %d, want %d or one more", closed, releaseBatchSize)
	}

	// The process has more files and connections open than the cache's hard limit.
	s := cache.open[0]
	for round := range 10 {
		before = len(cache.open)
		s.release()
		h, err := s.acquire()
		testkit.Check(t, err)
		cache.remove(s)
		cache.add(s, 1000)
		h.unref()
		expect.RequireEqual(t, fmt.Sprintf("open files after reopening one above the hard limit, in round %d", round),
			len(cache.open), before-2)
	}
}
