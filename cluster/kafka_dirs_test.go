package cluster

import (
	"path"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage/dirs"
	"github.com/kbroker/kbroker/storage/vfs"
)

// The cases are every form in which Kafka leaves its directories.
func TestFindKafkaDirs_tells_the_directories_of_Kafka_from_ours(t *testing.T) {
	const theirMeta = "#\n#Sun Dec 20 10:27:09 UTC 2026\nnode.id=1\ndirectory.id=s8vFpu_KCsE94xTpAqLqrw\nversion=1\ncluster.id=theirs\n"
	const theirQuorum = `{"clusterId":"","leaderId":1,"leaderEpoch":1,"votedId":-1,"appliedOffset":0,"currentVoters":[{"voterId":1}],"data_version":0}`
	const topic = "version: 0\ntopic_id: b3JkZXJzAAAAAAAAAAAABw\n"
	ours := func(t *testing.T, fsys vfs.FS, dir string) {
		testkit.Check(t, dirs.WriteIdentity(fsys, dir,
			dirs.Identity{ClusterID: "ours", NodeID: 1, DirectoryID: dirs.NewDirectoryID()}))
	}
	for _, c := range []struct {
		name  string
		files map[string]string
		ours  []string
		want  []string
	}{
		{"nothing", nil, nil, nil},
		{"a node with its metadata", map[string]string{
			"/a/meta.properties": theirMeta, "/a/__cluster_metadata-0/quorum-state": theirQuorum,
			"/a/orders-0/partition.metadata": topic,
		}, nil, []string{"/a"}},
		{"a node without a topic",
			map[string]string{"/a/meta.properties": theirMeta, "/a/__cluster_metadata-0/quorum-state": theirQuorum}, nil,
			[]string{"/a"}},
		{"metadata elsewhere", map[string]string{
			"/a/meta.properties": theirMeta, "/a/orders-0/partition.metadata": topic, "/meta/meta.properties": theirMeta,
			"/meta/__cluster_metadata-0/quorum-state": theirQuorum,
		}, nil, []string{"/a", "/meta"}},
		{"of ZooKeeper's time", map[string]string{
			"/a/meta.properties":                   "#\n#Sun\nbroker.id=1\nversion=0\ncluster.id=theirs\n",
			"/a/orders-0/00000000000000000000.log": ""}, nil, []string{"/a"}},
		{"a copy without meta.properties", map[string]string{"/a/orders-0/00000000000000000000.log": "x"}, nil,
			[]string{"/a"}},
		{"neither meta.properties nor records", map[string]string{"/a/orders-0/00000000000000000000.log": ""}, nil, nil},
		{"ours after a checkout with CRLF", map[string]string{"/a/meta.properties": "#\r\n#\r\nnode.id=1\r\nversion=1\r\n",
			"/a/orders-0/partition.metadata": topic}, nil, nil},
		{"several", map[string]string{
			"/a/meta.properties": theirMeta, "/a/orders-0/partition.metadata": topic, "/b/meta.properties": theirMeta,
			"/b/orders-1/partition.metadata": topic,
		}, nil, []string{"/a", "/b"}},
		{"formatted, never used",
			map[string]string{"/a/meta.properties": theirMeta,
				"/a/__cluster_metadata-0/00000000000000000000-0000000000.checkpoint": "x"}, nil, nil},
		{"ours whose metadata are lost", map[string]string{"/b/orders-0/partition.metadata": topic}, []string{"/b"}, nil},
		{"one of ours and one of Kafka's",
			map[string]string{"/a/orders-0/partition.metadata": topic, "/b/meta.properties": theirMeta,
				"/b/orders-1/partition.metadata": topic}, []string{"/a"}, []string{"/b"}},
	} {
		t.Run(c.name, func(t *testing.T) {
			fsys := vfs.NewMem(vfs.MemOptions{})
			for _, dir := range c.ours {
				ours(t, fsys, dir)
			}
			for name, text := range c.files {
				dir, file := path.Dir(name), path.Base(name)
				testkit.Check(t, vfs.ReplaceFile(fsys, dir, file, []byte(text)))
			}

			before := fsys.Ops()
			found, err := FindKafkaDirs(fsys, []string{"/a", "/b"}, "/meta", 1)
			testkit.Check(t, err)
			var got []string
			for _, k := range found {
				got = append(got, k.Dir)
			}
			expect.Equal(t, "Kafka's directories", got, c.want)
			expect.Equal(t, "changes to the file system", fsys.Ops()-before, 0)
		})
	}
}
