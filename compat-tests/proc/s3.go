package proc

import (
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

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

// StartS3 starts an S3 server that checks signatures, and sets the environment variables that lead to it. It creates a
// bucket at the first write.
func StartS3(t *testing.T) {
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
	testkit.Await(t, time.Minute, "the S3 server", func() bool {
		conn, err := (&net.Dialer{}).DialContext(t.Context(), "tcp", endpoint)
		return err == nil && conn.Close() == nil
	})
}
