package broker

import (
	"errors"
	"io/fs"
	"log/slog"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/kbroker/kbroker/internal/testutil/configtest"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage/dirs"
)

// disks is a broker with the topic t, whose two partitions have a record each: one in directory a, one in b.
type disks struct {
	*testing.T
	root string
	// inB is the partition in b.
	inB int32
}

func newDisks(t *testing.T) *disks {
	d := &disks{T: t, root: t.TempDir()}
	d.with("a,b", map[string]string{"topic": "t:2"}, func(b *Broker) { d.produce(b, 0); d.produce(b, 1) })
	if _, err := os.Stat(d.path("b/t-1")); err == nil {
		d.inB = 1
	}
	return d
}

func (d *disks) path(name string) string { return filepath.Join(d.root, name) }

func (d *disks) start(names string, settings map[string]string) (*Broker, error) {
	var paths []string
	for name := range strings.SplitSeq(names, ",") {
		paths = append(paths, d.path(name))
	}
	all := map[string]string{"data-dir": strings.Join(paths, ",")}
	maps.Copy(all, settings)
	return Start(d.Context(), configtest.New(d.T, all), slog.New(slog.DiscardHandler))
}

// with runs the broker with the given directories.
func (d *disks) with(names string, settings map[string]string, do func(*Broker)) {
	d.Helper()
	b, err := d.start(names, settings)
	d.must(err)
	defer func() { d.must(b.Stop()) }()
	do(b)
}

func (d *disks) must(err error) {
	d.Helper()
	if err != nil {
		d.Fatal(err)
	}
}

// produce returns the record's offset.
func (d *disks) produce(b *Broker, partition int32) int64 {
	d.Helper()
	cl := testkit.ClientOf(d.T, b.Addrs()[0], kgo.RecordPartitioner(kgo.ManualPartitioner()))
	defer cl.Close()
	r, err := cl.ProduceSync(testkit.Within(d.T, time.Minute), &kgo.Record{Topic: "t", Partition: partition}).First()
	d.must(err)
	return r.Offset
}

func (d *disks) leader(b *Broker, partition int32) int32 {
	d.Helper()
	cl := testkit.ClientOf(d.T, b.Addrs()[0])
	defer cl.Close()
	topics, err := kadm.NewClient(cl).ListTopics(testkit.Within(d.T, time.Minute), "t")
	d.must(err)
	return topics["t"].Partitions[partition].Leader
}

// whole checks that both partitions have their record, and that no directory was quarantined.
func (d *disks) whole(names string, settings map[string]string) {
	d.Helper()
	d.with(names, settings, func(b *Broker) {
		if first, second := d.produce(b, 0), d.produce(b, 1); first != 1 || second != 1 {
			d.Errorf("the partitions go on at %d and %d", first, second)
		}
	})
	if aside, _ := filepath.Glob(d.path("*/*-stray")); len(aside) > 0 {
		d.Errorf("stray directories: got %v, want none", aside)
	}
}

func TestDataDirs_a_startup_that_would_ignore_the_metadata_is_rejected(t *testing.T) {
	d := newDisks(t)
	for _, c := range []struct{ dirs, metadata, says string }{
		{"b,a", "", "the metadata log is in " + filepath.ToSlash(d.path("a"))},
		{"new,a,b", "", "the metadata log is in"},
		{"a,b", "new", "the metadata log is in"},
		{"b", "", "there is no metadata log in"},
		{"not-mounted,b", "", "kbroker adopt --from"},
	} {
		settings := map[string]string{}
		if c.metadata != "" {
			settings["kafka:metadata.log.dir"] = d.path(c.metadata)
		}
		b, err := d.start(c.dirs, settings)
		if err == nil {
			d.must(b.Stop())
		}
		if !errors.Is(err, dirs.ErrMismatch) || !strings.Contains(err.Error(), c.says) {
			t.Fatalf("startup with %+v: got error %v, want ErrMismatch with %q", c, err, c.says)
		}
	}
	if entries, _ := os.ReadDir(d.root); len(entries) != 2 {
		t.Errorf("refused starts have made directories: %v", entries)
	}
	d.whole("new,b,a", map[string]string{"kafka:metadata.log.dir": d.path("a")})
}

func TestDataDirs_partitions_wait_for_a_missing_one(t *testing.T) {
	d := newDisks(t)
	for _, names := range []string{"a", "a,not-mounted", "a"} {
		d.with(names, nil, func(b *Broker) {
			if inA, inB := d.leader(b, 1-d.inB), d.leader(b, d.inB); inA != 1 || inB != -1 {
				t.Errorf("%s: the leaders are %d and %d", names, inA, inB)
			}
		})
	}
	if dirPaths, _ := filepath.Glob(d.path("*/t-?")); len(dirPaths) != 2 {
		t.Errorf("a partition was made anew: %v", dirPaths)
	}
	d.whole("a,b", nil)
}

func TestDataDirs_an_abandoned_directory_that_returns_gets_no_records(t *testing.T) {
	d := newDisks(t)
	d.with("a,b", nil, func(b *Broker) { d.produce(b, d.inB); d.produce(b, d.inB) })
	d.with("a", map[string]string{"kafka:unclean.leader.election.enable": "true"}, func(b *Broker) {
		if offset := d.produce(b, d.inB); offset != 0 {
			t.Errorf("the partition begins at %d", offset)
		}
	})
	d.with("a,b", nil, func(b *Broker) {
		if offset := d.produce(b, d.inB); offset != 1 {
			t.Errorf("the partition goes on at %d", offset)
		}
	})
	if aside, _ := filepath.Glob(d.path("b/t-*-stray")); len(aside) != 1 {
		t.Errorf("the former records are in %v", aside)
	}
}

// The reset had committed the new contents, but not yet removed the old ones from the second directory.
func TestDataDirs_what_a_killed_reset_has_left_is_removed(t *testing.T) {
	d := newDisks(t)
	left := d.path("b/kbroker-replaced")
	d.must(os.MkdirAll(left+"/old-0", 0o755))
	d.whole("a,b", nil)
	if _, err := os.Stat(left); err == nil {
		t.Error("it is still there, and the next reset would take it for its own")
	}
}

// Released versions left this directory behind, and then failed to start if the next reset was killed too.
func TestDataDirs_two_killed_resets(t *testing.T) {
	d := newDisks(t)
	d.must(os.MkdirAll(d.path("b/kbroker-replaced/old-0"), 0o755))
	for _, dir := range []string{"a", "b"} {
		d.must(os.Mkdir(d.path(dir+"/kbroker-replaced.moving"), 0o755))
		dirPaths, _ := filepath.Glob(d.path(dir + "/*-[01]"))
		for _, f := range dirPaths {
			d.must(os.Rename(f, d.path(dir+"/kbroker-replaced.moving/"+filepath.Base(f))))
		}
	}
	d.whole("a,b", nil)
}

func TestDataDirs_a_broker_without_records_to_protect_starts_empty(t *testing.T) {
	topic := map[string]string{"topic": "t:2"}
	for _, names := range []string{"a", "a,b"} {
		for _, suffix := range []string{"", ".log"} {
			d := &disks{T: t, root: t.TempDir()}
			d.with(names, topic, func(b *Broker) { d.produce(b, 0); d.produce(b, 0); d.produce(b, 1) })
			d.must(filepath.WalkDir(d.root, func(name string, e fs.DirEntry, err error) error {
				if err != nil || e.IsDir() || !strings.HasSuffix(name, suffix) {
					return err
				}
				return os.Remove(name)
			}))
			for want := range int64(2) {
				d.with(names, topic, func(b *Broker) {
					if first, second := d.produce(b, 0), d.produce(b, 1); first != want || second != want {
						t.Errorf("%s without *%s: the offsets are %d and %d, want %d", names, suffix, first, second, want)
					}
				})
			}
			if aside, _ := filepath.Glob(d.path("*/*-stray")); suffix == "" && len(aside) > 0 {
				t.Errorf("empty directories were kept: %v", aside)
			}
		}
	}
}

func TestDataDirs_only_a_new_default_directory_gets_a_gitignore(t *testing.T) {
	t.Chdir(t.TempDir())
	d := &disks{T: t, root: "."}
	for _, c := range []struct{ dir, want string }{{devDataDir, "*\n"}, {devDataDir, ""}, {"other", ""}} {
		d.with(c.dir, nil, func(*Broker) {})
		if got, _ := os.ReadFile(c.dir + "/.gitignore"); string(got) != c.want {
			t.Errorf("%s has %q, want %q", c.dir, got, c.want)
		}
		d.must(os.RemoveAll(c.dir + "/.gitignore"))
	}
}
