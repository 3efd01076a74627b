package backup

import (
	"bytes"
	"compress/gzip"
	"context"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/backup/restored"
	"github.com/kbroker/kbroker/internal/backup/service"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage/vfs"
)

func (w *world) source() testSource {
	return testSource{w.testCluster, func(string) bool { return true }}
}

func streamOf(t *testing.T) (*world, []byte) {
	w := newWorld(t)
	w.createTopic("t", map[string]string{"retention.ms": "-1"})
	w.produce(w.topics["t"], 0, 0, "a:first", "b:second")
	var archive bytes.Buffer
	stream := NewStream(&archive)
	testkit.Check(t, stream.Put(t.Context(), "records/README", []byte("not a chunk")))
	testkit.Must(Take(t.Context(), TakeOptions{From: w.source(), To: stream}))
	return w, archive.Bytes()
}

func TestVerifyStream(t *testing.T) {
	_, archive := streamOf(t)
	verify := func(archive []byte) ([]Verified, error) {
		return Verify(t.Context(), VerifyOptions{Stream: bytes.NewReader(archive)})
	}
	if results := testkit.Must(verify(archive)); len(results) != 1 || len(results[0].Problems) > 0 {
		t.Fatalf("an intact stream: %+v", results)
	}
	for want, damaged := range map[string][]byte{
		"is corrupt": bytes.Replace(archive, []byte("second"), []byte("Second"), 1),
		"is missing": slices.Concat(archive[:1024], archive[2048:]),
	} {
		if results := testkit.Must(verify(damaged)); !strings.Contains(fmt.Sprint(results), want) {
			t.Errorf("got %+v, want %q", results, want)
		}
	}
	for size, want := range map[int]string{0: "no manifest", 2048: "no manifest",
		100: "not a complete tar", 1550: "truncated"} {
		_, err := verify(archive[:size])
		expect.ErrorContains(t, "verifying a cut archive", err, want)
	}
}

func TestRestoreStreamIntoDirectories(t *testing.T) {
	w, archive := streamOf(t)
	root := filepath.ToSlash(t.TempDir())
	data, meta := root+"/data", root+"/meta"
	restore := func(archive []byte) error {
		_, err := Restore(t.Context(), RestoreOptions{Stream: bytes.NewReader(archive), FS: vfs.OS(),
			RestoreRequest: RestoreRequest{NodeID: -1, Static: w.static}, DataDirs: []string{data}, MetadataDir: meta,
			Logger: slog.New(slog.DiscardHandler)})
		return err
	}
	exists := func(name string) bool {
		_, err := os.Stat(name)
		return err == nil
	}
	testkit.Check(t, os.MkdirAll(data+"/old-0", 0o700))
	expect.ErrorContains(t, "restoring beside a partition", restore(archive), "contains broker data")
	testkit.Check(t, os.Remove(data+"/old-0"))

	expect.ErrorContains(t, "restoring a cut archive", restore(archive[:2048]), "no manifest")
	if !restored.Unfinished(vfs.OS(), meta) || exists(data+"/"+spoolDir) {
		t.Fatal("a failed restore is not marked, or has left its spool")
	}
	leftovers := []string{data + "/left-0", meta + "/meta.properties", meta + "/cluster-formation",
		meta + "/" + restored.IdentityFile, meta + "/" + spoolDir}
	for _, name := range leftovers {
		testkit.Check(t, os.Mkdir(name, 0o700))
	}
	testkit.Check(t, restore(archive))
	for _, name := range append(leftovers, data+"/"+spoolDir, data+"/"+restored.InProgressFile,
		meta+"/"+restored.InProgressFile) {
		if exists(name) {
			t.Errorf("%s is left", name)
		}
	}
	if got := readRestored(t, vfs.OS(), data, w.image())["t"].records.String(); got != "0=a:first 1=b:second" {
		t.Fatalf("got %s", got)
	}
	testkit.WriteFile(t, meta+"/"+restored.InProgressFile, "") // as if the restore was killed at its very end
	testkit.WriteFile(t, data+"/"+restored.InProgressFile, "")
	expect.ErrorContains(t, "restoring over a finished restore", restore(archive), "contains broker data")
}

func TestDecodeManifestRejects(t *testing.T) {
	const start = `{"version":1,"brokers":[1],"partitions":[`
	sum := checksum(nil)
	for document, want := range map[string]string{
		`{"version":3,"brokers":"changed"}`: "newer kbroker",
		`{"version":1}`:                     "not a manifest",
		`{"brokers":[1]}`:                   "not a manifest",
		start + `null]}`:                    "not a manifest",
		start + `{"pieces":[{"sha256":"../other","bytes":1}]}]}`:                     "invalid chunk",
		start + `{"pieces":[{"sha256":"` + sum + `","suffix":"/../x","bytes":1}]}]}`: "invalid chunk",
		start + `{"pieces":[{"sha256":"` + sum + `"}]}]}`:                            "invalid chunk",
	} {
		var file bytes.Buffer
		w := gzip.NewWriter(&file)
		fmt.Fprint(w, document)
		testkit.Check(t, w.Close())
		_, err := decodeManifest("path", file.Bytes())
		expect.ErrorContains(t, "decodeManifest", err, want)
	}
}

func TestTakeKeepsToItsRate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, started := newWorld(t), time.Now()
		w.createTopic("t", nil)
		w.produce(w.topics["t"], 0, 0, "a:1")
		taken := testkit.Must(Take(t.Context(), TakeOptions{From: w.source(), To: w.store, BytesPerSecond: 10}))
		got, want := time.Since(started).Round(time.Millisecond), time.Duration(taken.WrittenBytes)*time.Second/10
		if got != want {
			t.Fatalf("the backup took %v, want %v", got, want)
		}
	})
}

// alteredSource changes the responses of a source.
type alteredSource struct {
	testSource
	alter func(*service.Response)
}

func (s alteredSource) Point(ctx context.Context, r service.PointRequest) (service.Response, error) {
	resp, err := s.testSource.Point(ctx, r)
	s.alter(&resp)
	return resp, err
}

func (s alteredSource) Read(ctx context.Context, r service.ReadRequest) (service.Response, error) {
	resp, err := s.testSource.Read(ctx, r)
	s.alter(&resp)
	return resp, err
}

func TestTakeDistrustsItsSource(t *testing.T) {
	for want, alter := range map[string]func(*service.Response){
		"response has 0 partitions":       func(r *service.Response) { r.Extents = nil },
		"metadata":                        func(r *service.Response) { r.Metadata = nil },
		"no records at or after offset 0": func(r *service.Response) { r.Batches = nil },
		"invalid checksum":                func(r *service.Response) { r.Batches = bytes.ToUpper(r.Batches) },
		"gave up after 12 attempts":       func(r *service.Response) { r.Start = 1 },
		"on broker 3 is corrupt":          func(r *service.Response) { r.CorruptReplicas = []int32{3} },
	} {
		w := newWorld(t)
		w.createTopic(metadata.ShareGroupStateTopic, nil)
		w.produce(w.topics[metadata.ShareGroupStateTopic], 0, 0, "a:1")
		taken, err := Take(t.Context(), TakeOptions{From: alteredSource{w.source(), alter}, To: w.store})
		got := fmt.Sprint(err, taken.Warnings)
		if loss, ok := err.(*LossError); ok { //nolint:errorlint // it must not be wrapped
			got = fmt.Sprint(loss.Differences)
		}
		if !strings.Contains(got, want) {
			t.Errorf("got %s, want %q", got, want)
		}
	}
}
