package cases

import (
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/compat-tests/kdiff/diff"
	"github.com/kbroker/kbroker/compat-tests/kdiff/kit"
)

// logDir returns the broker's only log directory. The request is unrecorded.
func logDir(t *diff.T, c *diff.Conn) (dir string) {
	t.Quiet(func() {
		req := kmsg.NewPtrDescribeLogDirsRequest()
		req.Topics = []kmsg.DescribeLogDirsRequestTopic{}
		if resp := diff.Do(c, "directory", 1, req); len(resp.Dirs) == 1 {
			dir = resp.Dirs[0].Dir
		} else {
			t.Fail("set-up: not one log directory")
		}
	})
	return dir
}

func moveTo(dir, topic string, partitions ...int32) *kmsg.AlterReplicaLogDirsRequest {
	req := kmsg.NewPtrAlterReplicaLogDirsRequest()
	req.Dirs = []kmsg.AlterReplicaLogDirsRequestDir{{Dir: dir,
		Topics: []kmsg.AlterReplicaLogDirsRequestDirTopic{{Topic: topic, Partitions: partitions}}}}
	return req
}

// logDirs requests moves to the broker's only directory, and describes the directory afterwards.
func logDirs(l *diff.List) {
	l.Each("ADM/alter_log_dirs_to_the_only_one", "ADM-01", diff.Range(1, 2), func(t *diff.T, v int16) {
		c := t.Dial()
		dir := logDir(t, c)
		topic := kit.NewTopic(t, c, "t", 2)
		kit.Fill(t, c, topic, 0, kit.Values(t, "a"))
		diff.Do(c, "where it is", v, moveTo(dir, topic.Name, 0, 1))
		diff.Do(c, "unknown partitions", v, moveTo(dir, topic.Name, 7, -1))
		diff.Do(c, "unknown topic", v, moveTo(dir, t.Name("missing"), 0))
		diff.Do(c, "a slash behind it", v, moveTo(dir+"/", topic.Name, 0))
		diff.Do(c, "no directory", v, moveTo("", topic.Name, 0))
		diff.Do(c, "no partitions", v, moveTo(dir, topic.Name))
		diff.Do(c, "metadata", v, moveTo(dir, "__cluster_metadata", 0))
		diff.Do(c, "no room for a folder's name", v, moveTo(dir, strings.Repeat("x", 240), 0))
		both := moveTo("/no/such", topic.Name, 0)
		both.Dirs = append(both.Dirs, moveTo(dir, topic.Name, 0).Dirs...)
		diff.Do(c, "the last one counts", v, both)
		req := kmsg.NewPtrDescribeLogDirsRequest()
		req.Topics = []kmsg.DescribeLogDirsRequestTopic{{Topic: topic.Name, Partitions: []int32{0, 1}}}
		diff.Do(c, "afterwards", 4, req)
	})
}
