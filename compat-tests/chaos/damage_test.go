package chaos

import (
	"errors"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"time"

	"github.com/kbroker/kbroker/compat-tests/proc"
)

const metadataLog = "__cluster_metadata-0"

// damage changes the data directory of a node that is down. older is an earlier copy of the directory.
type damage func(dir, older string) error

// copyDir copies a directory, which a running broker may be changing.
func copyDir(from, to string) error {
	return filepath.WalkDir(from, func(name string, e fs.DirEntry, err error) error {
		target := filepath.Join(to, strings.TrimPrefix(name, from))
		var contents []byte
		switch {
		case err != nil:
		case e.IsDir():
			err = os.MkdirAll(target, 0o700)
		default:
			if contents, err = os.ReadFile(name); err == nil {
				err = os.WriteFile(target, contents, 0o600)
			}
		}
		if errors.Is(err, fs.ErrNotExist) {
			return nil
		}
		return err
	})
}

func restoreOlderCopy(dir, older string) error {
	return errors.Join(os.RemoveAll(dir), copyDir(older, dir))
}

func swapPartitions(dir, _ string) error {
	a, b := filepath.Join(dir, topicLog+"-0"), filepath.Join(dir, topicLog+"-1")
	return errors.Join(os.Rename(a, a+"x"), os.Rename(b, a), os.Rename(a+"x", b))
}

func removeMetadata(dir, _ string) error { return os.RemoveAll(filepath.Join(dir, metadataLog)) }

func removeVote(dir, _ string) error {
	return os.Remove(filepath.Join(dir, metadataLog, "quorum-state"))
}

// inEachPartition returns damage to all partitions, also of the internal topics. change gets a partition's directory
// and its segments that aren't empty, oldest first.
func inEachPartition(change func(dir string, segments []string) error) damage {
	return func(dir, _ string) error {
		partitions, err := filepath.Glob(filepath.Join(dir, "*-[0-9]*", "partition.metadata"))
		for _, name := range partitions {
			partition := filepath.Dir(name)
			all, _ := filepath.Glob(filepath.Join(partition, "*.log")) // the pattern is valid
			var segments []string
			for _, segment := range all {
				if info, err := os.Stat(segment); err == nil && info.Size() > 0 {
					segments = append(segments, segment)
				}
			}
			if filepath.Base(partition) != metadataLog && len(segments) > 0 {
				err = errors.Join(err, change(partition, segments))
			}
		}
		return err
	}
}

// rewrite changes the contents of a segment, without the zeros that may be preallocated at its end.
func rewrite(segment string, change func([]byte) []byte) error {
	contents, err := os.ReadFile(segment)
	if err != nil {
		return err
	}
	return os.WriteFile(segment, change([]byte(strings.TrimRight(string(contents), "\x00")+"\x00")), 0o600)
}

var (
	removePartitions = inEachPartition(func(dir string, _ []string) error { return os.RemoveAll(dir) })
	loseTails        = inEachPartition(func(_ string, segments []string) error {
		return rewrite(segments[len(segments)-1], func(b []byte) []byte { return b[:len(b)/2] })
	})
	removeSegments = inEachPartition(func(_ string, segments []string) error {
		return os.Remove(segments[len(segments)/2])
	})
	emptySegments  = inEachPartition(func(_ string, segments []string) error { return os.Truncate(segments[0], 0) })
	corruptBatches = inEachPartition(func(_ string, segments []string) error {
		return rewrite(segments[len(segments)/2], func(b []byte) []byte {
			copy(b[len(b)/2:], "\xde\xad\xbe\xef")
			return b
		})
	})
)

// damageTroubles are failures after which a node has other storage than before.
func damageTroubles(allDown *atomic.Bool) []trouble {
	return []trouble{
		damaged("rolled back", restoreOlderCopy, allDown),
		damaged("without its partitions", removePartitions, allDown),
		damaged("without the ends of its logs", loseTails, allDown),
		damaged("without some segments", removeSegments, allDown),
		damaged("left with empty segments", emptySegments, allDown),
		damaged("left with corrupt batches", corruptBatches, allDown),
		damaged("without its metadata", removeMetadata, allDown),
		damaged("without its vote", removeVote, allDown),
	}
}

// damaged returns a failure in which a node's storage is damaged while the node is down. It is stopped or killed, and
// in half of the cases all other nodes are killed too. They start again in a random order. allDown is true while no
// node has a process.
func damaged(name string, change damage, allDown *atomic.Bool) trouble {
	const copyAge = 500 * time.Millisecond
	var down []*proc.Broker
	begin := func(c *proc.Cluster, node int, rnd *rand.Rand) (err error) {
		b := c.Nodes[node]
		older := b.Dir + "-older"
		defer func() { err = errors.Join(err, os.RemoveAll(older)) }()
		if err := copyDir(b.Dir, older); err != nil {
			return err
		}
		time.Sleep(copyAge) // the clients write what the copy lacks
		down = nil
		for _, i := range rnd.Perm(len(c.Nodes)) {
			down = append(down, c.Nodes[i])
		}
		if rnd.IntN(2) == 0 {
			down = []*proc.Broker{b}
		}
		if rnd.IntN(2) == 0 {
			b.Stop()
		}
		for _, n := range down {
			n.Kill()
		}
		allDown.Store(len(down) == len(c.Nodes))
		return change(b.Dir, older)
	}
	end := func(*proc.Cluster, int) (err error) {
		allDown.Store(false)
		for _, n := range down {
			err = errors.Join(err, n.Begin())
		}
		for _, n := range down {
			err = errors.Join(err, n.AwaitUp())
		}
		return err
	}
	return trouble{name: name, begin: begin, end: end, length: time.Second}
}
