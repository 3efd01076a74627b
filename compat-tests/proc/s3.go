package proc

import (
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/kbroker/kbroker/internal/objectstore/storetest"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// s3Server returns the program in an environment variable, or one that the first run installs in the user's cache.
func s3Server(t *testing.T, variable, condaPackage, program string) string {
	if bin := os.Getenv(variable); bin != "" {
		return bin
	}
	dir := filepath.Join(testkit.Must(os.UserCacheDir()), "kbroker", strings.Replace(condaPackage, "=", "-", 1))
	bin := filepath.Join(dir, "bin", program)
	if _, err := os.Stat(bin); err == nil {
		return bin
	}
	if _, err := exec.LookPath("micromamba"); err != nil {
		testkit.MissingSoftware(t, "there is no micromamba to install %s, the S3 server of this test; or set %s",
			condaPackage, variable)
	}
	out, err := exec.CommandContext(t.Context(), "micromamba", "create", "-y", "-q", "-p", dir, "-c", "conda-forge",
		condaPackage).CombinedOutput()
	if err != nil {
		t.Fatalf("installing %s: %v\n%s", condaPackage, err, out)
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
	runS3(t, exec.CommandContext(t.Context(), s3Server(t, "KBROKER_WEED", "seaweedfs=4.18", "weed"), args...), endpoint)
}

// StartMinIO is like StartS3, for MinIO with one bucket.
func StartMinIO(t *testing.T, bucket string) {
	dir, endpoint := t.TempDir(), testkit.FreeAddr(t)
	testkit.Check(t, os.Mkdir(filepath.Join(dir, bucket), 0o700))
	server := exec.CommandContext(t.Context(), s3Server(t, "KBROKER_MINIO", "minio-server=2025.01.20", "minio"),
		"server", dir, "--quiet", "--address", endpoint)
	server.Env = []string{"HOME=" + t.TempDir(), "MINIO_ROOT_USER=testers-key", "MINIO_ROOT_PASSWORD=testers/secret+",
		"MINIO_UPDATE=off", "MINIO_BROWSER=off"}
	runS3(t, server, endpoint)
}

func runS3(t *testing.T, server *exec.Cmd, endpoint string) {
	dir := t.TempDir()
	log := testkit.Must(os.Create(dir + "/log"))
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
