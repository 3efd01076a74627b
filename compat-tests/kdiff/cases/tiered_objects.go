package cases

import (
	"encoding/base64"
	"encoding/hex"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/kbroker/kbroker/compat-tests/kdiff/diff"
	"github.com/kbroker/kbroker/compat-tests/kdiff/kit"
)

// objectsOf returns the files in tiered storage that hold a topic's records, in the order of their offsets. Both
// brokers have the topic ID in the path, and start the file name with the padded base offset.
func objectsOf(t *diff.T, topic kit.Topic) (paths []string) {
	kafkaID, kbrokerID := base64.RawURLEncoding.EncodeToString(topic.ID[:]), hex.EncodeToString(topic.ID[:])
	// Errors are ignored, because other cases delete directories during the walk.
	_ = filepath.WalkDir(t.StoreDir(), func(path string, _ fs.DirEntry, _ error) error {
		ofKafka := strings.Contains(path, kafkaID) && strings.HasSuffix(path, ".log")
		ofKbroker := strings.Contains(path, kbrokerID) && strings.HasSuffix(path, ".segment")
		if ofKafka || ofKbroker {
			paths = append(paths, path)
		}
		return nil
	})
	return paths
}

// awaitObjects waits until tiered storage has n segments of a topic.
func awaitObjects(t *diff.T, topic kit.Topic, n int) {
	if !t.Until(fmt.Sprint(n, " objects"), tierTimeout, func() bool { return len(objectsOf(t, topic)) == n }) {
		t.Fail("tiered storage has %d objects instead of %d", len(objectsOf(t, topic)), n)
	}
}

func tieredObjects(l *diff.List) {
	l.AddTiered("TIER/delete_topic", "FETCH-36", func(t *diff.T) {
		c := t.Dial()
		topic := inTier(t, c)
		awaitObjects(t, topic, 5)
		diff.Do(c, "delete", 5, kit.DeleteTopic(topic.Name))
		awaitObjects(t, topic, 0)
		settle(t)
		diff.Do(c, "fetch", 12, kit.Fetch(topic, 0, 0))
		listSpecial(c, "re-created", 11, kit.NewTopic(t, c, "t", 1, tiered))
	})
	l.AddTiered("TIER/missing_object", "FETCH-36 LOFF-12", func(t *diff.T) {
		c := t.Dial()
		topic := inTier(t, c)
		awaitObjects(t, topic, 5)
		if err := os.Remove(objectsOf(t, topic)[0]); err != nil {
			t.Fail("set-up: %v", err)
		}
		fetched := diff.Do(c, "fetch", 12, kit.Fetch(topic, 0, 0)).Topics[0].Partitions[0].ErrorCode
		listed := diff.Do(c, "by time", 11, kit.ListOffsets(topic, 0, t.Base())).Topics[0].Partitions[0].ErrorCode
		for _, code := range []int16{fetched, listed} { // the codes are a known difference, but both must be server errors
			t.Note("server error", code == kerr.UnknownServerError.Code || code == kerr.KafkaStorageError.Code)
		}
		diff.Do(c, "next segment", 12, kit.Fetch(topic, 0, 1))
		diff.Do(c, "local", 12, kit.Fetch(topic, 0, 5))
		listSpecial(c, "list", 11, topic)
	})
}

func tieredCopyQuota(l *diff.List) {
	l.Cases = append(l.Cases, diff.Case{Name: "TIER/copy_quota", IDs: []string{"CFGT-23"}, Tiered: true,
		Exclusive: true, Run: func(t *diff.T) {
			const quota = "remote.log.manager.copy.max.bytes.per.second"
			c := t.Dial()
			diff.Do(c, "set", 1, alter(brokerResource, "", opSet, quota+"=1"))
			settle(t)
			topic := rolled(t, c, tiered, onlyActiveLocal)
			t.Sleep(time.Second)
			// Either broker may copy a segment before it throttles, but five take Kafka 40 seconds and kbroker longer.
			t.Note("throttled", len(objectsOf(t, topic)) < 5)
			diff.Do(c, "records are local", 12, kit.Fetch(topic, 0, 4))
			diff.Do(c, "remove", 1, alter(brokerResource, "", opDelete, quota))
			awaitOffset(t, c, topic, 0, earliestLocal, 5)
			listSpecial(c, "list", 11, topic)
		}})
}
