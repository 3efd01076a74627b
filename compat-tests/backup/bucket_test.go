package backup

import (
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sync/errgroup"

	"github.com/kbroker/kbroker/internal/backup"
	"github.com/kbroker/kbroker/internal/objectstore"
	"github.com/kbroker/kbroker/internal/objectstore/s3store"
	"github.com/kbroker/kbroker/internal/objectstore/storetest"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// weed returns the program of SeaweedFS: $KBROKER_WEED, or one that the first run installs in the user's cache.
func weed(t *testing.T) string {
	if bin := os.Getenv("KBROKER_WEED"); bin != "" {
		return bin
	}
	dir := filepath.Join(testkit.Must(os.UserCacheDir()), "kbroker", "seaweedfs-4.18")
	bin := filepath.Join(dir, "bin", "weed")
	if _, err := os.Stat(bin); err == nil {
		return bin
	}
	if _, err := exec.LookPath("micromamba"); err != nil {
		t.Skip("there is no micromamba to install SeaweedFS, the S3 server of this test; or set KBROKER_WEED")
	}
	out, err := exec.CommandContext(t.Context(), "micromamba", "create", "-y", "-q", "-p", dir, "-c", "conda-forge",
		"seaweedfs=4.18").CombinedOutput()
	if err != nil {
		t.Fatalf("installing SeaweedFS: %v\n%s", err, out)
	}
	return bin
}

// startS3 starts a server that checks signatures, and sets the variables that lead to it. It makes a bucket at the
// first write.
func startS3(t *testing.T) {
	dir := t.TempDir()
	users := `{"identities": [{"name": "tester", "actions": ["Admin", "Read", "Write", "List"],
		"credentials": [{"accessKey": "testers-key", "secretKey": "testers/secret+"}]}]}`
	testkit.Check(t, os.WriteFile(dir+"/users.json", []byte(users), 0o600))
	args := []string{"server", "-s3", "-dir=" + dir, "-ip=127.0.0.1", "-s3.config=" + dir + "/users.json",
		"-s3.port.iceberg=0", "-master.telemetry=false", "-master.volumeSizeLimitMB=64", "-volume.max=32",
		"-master.electionTimeout=200ms", "-master.heartbeatInterval=50ms", "-filer.localSocket=" + dir + "/filer",
		"-s3.localSocket=" + dir + "/s3"}
	var endpoint string
	for _, name := range []string{"master.port", "master.port.grpc", "volume.port", "volume.port.grpc", "filer.port",
		"filer.port.grpc", "s3.port.grpc", "s3.port"} {
		endpoint = testkit.FreeAddr(t)
		_, port, _ := net.SplitHostPort(endpoint)
		args = append(args, "-"+name+"="+port)
	}
	server, log := exec.CommandContext(t.Context(), weed(t), args...), testkit.Must(os.Create(dir+"/log"))
	server.Dir, server.Stderr = dir, log
	testkit.Check(t, server.Start())
	t.Cleanup(func() {
		_ = server.Wait() // it was killed when the test ended
		if _ = log.Close(); t.Failed() {
			t.Logf("%.8000s", testkit.Must(os.ReadFile(log.Name())))
		}
	})
	storetest.IsolateAWS(t)
	t.Setenv("AWS_ENDPOINT_URL_S3", "http://"+endpoint)
	t.Setenv("AWS_ACCESS_KEY_ID", "testers-key")
	t.Setenv("AWS_SECRET_ACCESS_KEY", "testers/secret+")
	testkit.Await(t, patience, "the S3 server", func() bool {
		conn, err := (&net.Dialer{}).DialContext(t.Context(), "tcp", endpoint)
		return err == nil && conn.Close() == nil
	})
}

func TestBucket(t *testing.T) {
	startS3(t)
	const place = "s3://nightly/our shop/größe+1"
	bucket := testkit.Must(s3store.Open(t.Context(), place, objectstore.S3Options{}))
	var g errgroup.Group
	g.SetLimit(backup.Workers)
	const many = 1010 // more than a page of a listing has
	for i := range many {
		if g.Go(func() error { return bucket.Put(t.Context(), fmt.Sprint("records/other-", i), nil) }); i == 0 {
			testkit.Must(0, g.Wait())
		}
	}
	testkit.Must(0, g.Wait())
	storetest.CheckContract(t, bucket)

	b, c := shop(t)
	values := produce(t, c, 3, 1<<20)
	run(t, "backup", place, "--http", b.HTTP)
	values = append(values, produce(t, c, 1, 1<<20)...)
	out := run(t, "backup", place, "--http", b.HTTP, "--keep", "1")
	if !strings.Contains(out, "4.0 MiB, of which 1.0 MiB") || !strings.Contains(out, "removed: 1") {
		t.Fatalf("the second backup: %s", out)
	}
	holds(t, restored(t, place), values)
	if files := testkit.Must(bucket.List(t.Context(), "records")); len(files) != many+2 {
		t.Fatalf("there are %d files, want %d", len(files), many+2)
	}
	if names := testkit.Must(backup.Names(t.Context(), bucket)); len(names) != 1 {
		t.Fatalf("after --keep 1 there are %v", names)
	}
	t.Setenv("AWS_SECRET_ACCESS_KEY", "wrong")
	refused(t, "SignatureDoesNotMatch", "backup", place, "--http", b.HTTP)
}
