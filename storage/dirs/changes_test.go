package dirs

import (
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/vfs"
)

// files creates files in this order, each a second after the one before. A name may be followed by = and the contents.
func files(t *testing.T, names string) vfs.FS {
	now := time.Unix(1, 0)
	fsys := vfs.NewMem(vfs.MemOptions{Now: func() time.Time { return now }})
	short := strings.NewReplacer("/log", "/"+metadataDirName+"/00000000000000000000.log", "/meta/",
		"/"+metadataDirName+"/",
		"/starts", "/"+StartsFile, "/own", "/meta.properties=#\n#\n", "/kafkas", "/meta.properties=#\n#Mon")
	for _, file := range strings.Fields(names) {
		name, contents, given := strings.Cut(short.Replace("/"+file), "=")
		if now = now.Add(time.Second); !given {
			contents = "x"
		}
		testkit.Check(t, vfs.ReplaceFile(fsys, path.Dir(name), path.Base(name), []byte(contents)))
	}
	return fsys
}

func TestCheck_rejects_directories_whose_metadata_log_is_missing_or_out_of_date(t *testing.T) {
	const fine, elsewhere, missing = "", "the metadata log is in /b", "there is no metadata log in /a"
	for _, c := range []struct{ name, dirs, files, alone, inCluster string }{
		{"a first start", "a b", "", fine, fine},
		{"a first start that ended early", "a b", "a/own b/own a/log=", fine, fine},
		{"a directory is added", "a b", "a/own a/log a/t-0/0.log", fine, fine},
		{"the metadata are in the second", "a b", "a/own b/own b/log", elsewhere, elsewhere},
		{"the second has an old copy", "a b", "b/log a/log", fine, fine},
		{"the first has an old copy", "a b", "a/log b/log", "/b has a newer metadata log", "/b has a newer metadata log"},
		{"the first isn't mounted", "a b", "b/own b/t-0/0.log", missing, "mkdir -p /a/" + metadataDirName},
		{"the first isn't mounted, and there are no partitions", "a b", "b/starts=3", missing, missing},
		{"the operator has given the first up", "a b", "a/meta/reserve b/own b/t-0/0.log", missing, fine},
		{"the log's folder is deleted", "a", "a/own a/unsynced a/t-0/0.log", missing, fine},
		{"the log is emptied", "a", "a/own a/log= a/meta/quorum-state a/t-0/0.log", missing, fine},
		{"all segments are deleted", "a", "a/own a/meta/quorum-state a/t-0/0.index", fine, fine},
		{"all segments are emptied", "a", "a/own a/log= a/meta/quorum-state a/t-0/0.log=", fine, fine},
		{"all directories are deleted, and one is created", "a", "a/own a/t-0/.keep", fine, missing},
		{"all segments of two disks are deleted", "a b", "a/starts=3 a/meta/quorum-state b/starts=3 b/t-0/0.index",
			fine, fine},
		{"the second still has records", "a b", "a/starts=3 a/meta/quorum-state b/starts=3 b/t-0/0.log", missing, fine},
		{"the first is omitted, and may have records", "a", "a/starts=3 a/t-0/0.log=", missing, missing},
		{"a cluster node's segments are deleted", "a", "a/own a/unsynced a/meta/quorum-state a/t-0/0.index", missing, fine},
		{"the power was lost in the first run", "a", "a/own a/log= a/t-0/0.log", fine, fine},
		{"only the metadata are restored", "a b", "a/log a/starts=3 b/starts=4", "older than the data in /b", fine},
		{"the second was away", "a b", "a/log a/starts=4 b/starts=3", fine, fine},
		{"the metadata were moved by hand", "a b", "a/log b/starts=3", fine, fine},
		{"a damaged count", "a b", "a/log a/starts=3 b/starts=-x", fine, fine},
		{"Kafka's directories", "a b", `b/kafkas b/log b/meta/quorum-state={"data_version":0} b/t-0/0.log`, fine, fine},
		{"Kafka's, without metadata", "a", "a/kafkas a/t-0/0.log", fine, fine},
		{"one that Kafka has formatted", "a b", "b/kafkas b/meta/" + formattedCheckpoint, fine, fine},
	} {
		l := Layout{FS: files(t, c.files), Data: strings.Fields("/" + strings.ReplaceAll(c.dirs, " ", " /")), Metadata: "/a"}
		for role, want := range map[Role]string{Standalone: c.alone, InCluster: c.inCluster} {
			err := Check(l, role)
			what := fmt.Sprintf("%s (in a cluster: %t)", c.name, role == InCluster)
			if want == fine {
				expect.ErrorIs(t, what, err, nil)
			} else if expect.ErrorIs(t, what, err, ErrMismatch) {
				expect.ErrorContains(t, what, err, want)
			}
		}
	}
}

func TestCountStart_no_directory_gets_ahead_of_the_metadata(t *testing.T) {
	fsys := files(t, "a/log a/starts=1 b/starts=1").(*vfs.Mem)
	l := Layout{FS: fsys, Data: []string{"/b", "/a"}, Metadata: "/a"}
	full := errors.New("full")
	fsys.SetFault(vfs.FailWhere(func(op vfs.Op) bool { return op.Kind == vfs.OpWrite && path.Dir(op.Name) == "/a" }, full))
	expect.RequireErrorIs(t, "CountStart while the metadata's directory is full", l.CountStart(), full)
	expect.RequireNoError(t, "Check after the failed CountStart", Check(l, Standalone))

	fsys.SetFault(nil)
	expect.RequireNoError(t, "CountStart once there is space", l.CountStart())
	expect.Equal(t, "starts counted in /a", readStarts(fsys, "/a"), 2)
	expect.Equal(t, "starts counted in /b", readStarts(fsys, "/b"), 2)
}

func TestCompare_finds_gone_returned_and_foreign_directories(t *testing.T) {
	topic, other := storage.TopicID{9}, storage.TopicID{8}
	tp := storage.TopicPartition{Topic: "t"}
	a, b := DirState{Path: "/a", ID: storage.TopicID{1}}, DirState{Path: "/b", ID: storage.TopicID{2}}
	c := DirState{Path: "/c", ID: storage.TopicID{3}}
	isNew := func(d DirState) DirState { d.ID[1], d.New = 1, true; return d }
	in := func(dir string, id storage.TopicID) []StoredLog {
		return []StoredLog{{TP: tp, TopicID: id, Dir: dir}}
	}
	type dirs = []DirState
	for _, x := range []struct {
		name string
		dirs dirs
		logs []StoredLog
		want string
	}{
		{"the same", dirs{b, a}, in("/b", topic), ""},
		{"no records yet", dirs{a, b}, nil, "missing"},
		{"left out", dirs{a}, nil, "gone missing"},
		{"moved by hand, then left out", dirs{a}, in("/a", topic), "gone"},
		{"copied to a new one", dirs{a, isNew(c)}, in("/c", topic), "gone returned"},
		{"unreadable", dirs{a, {Path: "/b", Err: ErrDirOffline}}, nil, "gone unreadable"},
		{"the metadata's has lost its id", dirs{isNew(a), b}, nil, "missing"},
		{"back", dirs{a, b, c}, in("/c", topic), "returned"},
		{"back without topic ids", dirs{a, b, c}, in("/c", storage.TopicID{}), "returned"},
		{"back in the place of another", dirs{a, c}, in("/c", topic), "gone missing returned"},
		{"another broker's", dirs{a, b, c}, in("/c", other), "refused"},
		{"another broker's without topic ids", dirs{a, b, c}, append(in("/c", storage.TopicID{}), in("/b", topic)...),
			"refused"},
	} {
		f, err := Compare(x.dirs, x.logs, Expected{MetadataDir: "/a", Dirs: []storage.DirectoryID{a.ID, b.ID},
			Partitions: map[storage.TopicPartition]storage.TopicID{tp: topic},
			HasTopic:   func(id storage.TopicID) bool { return id == topic }})
		var got []string
		for word, is := range map[string]bool{"gone": f.Gone, "missing": len(f.Missing) > 0, "returned": len(f.Returned) > 0,
			"unreadable": len(f.Unreadable) > 0, "refused": errors.Is(err, ErrMismatch)} {
			if is {
				got = append(got, word)
			}
		}
		slices.Sort(got)
		expect.Equal(t, x.name+": findings", strings.Join(got, " "), x.want)
	}
}
