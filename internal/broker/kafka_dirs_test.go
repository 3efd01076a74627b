package broker

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/configtest"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// kafkaDataDir creates a Kafka data directory with an empty topic of one partition.
func kafkaDataDir(t *testing.T) string {
	t.Helper()
	dir := t.TempDir()
	for name, content := range map[string]string{
		"meta.properties": "#\n#Sun Dec 20 10:27:09 UTC " +
			"2026\nnode.id=1\ndirectory.id=s8vFpu_KCsE94xTpAqLqrw\nversion=1\ncluster.id=theirs\n",
		"orders-0/partition.metadata":       "version: 0\ntopic_id: b3JkZXJzAAAAAAAAAAAABw\n",
		"orders-0/00000000000000000000.log": "",
		".kafka_cleanshutdown":              "", ".lock": "",
	} {
		testkit.Check(t, os.MkdirAll(filepath.Dir(filepath.Join(dir, name)), 0o755))
		testkit.Check(t, os.WriteFile(filepath.Join(dir, name), []byte(content), 0o600))
	}
	return dir
}

func namesIn(t *testing.T, dir string) string {
	t.Helper()
	entries, err := os.ReadDir(dir)
	testkit.Check(t, err)
	var names []string
	for _, e := range entries {
		names = append(names, e.Name())
	}
	return strings.Join(names, " ")
}

// TestStart_on_Kafkas_own_directory checks that such a directory is rejected before anything is written, that the error
// suggests a command, and that --adopt imports the directory.
func TestStart_on_Kafkas_own_directory(t *testing.T) {
	dir := kafkaDataDir(t)
	before := namesIn(t, dir)
	_, err := Start(t.Context(), configtest.New(t, map[string]string{"data-dir": dir}), nopLog())
	if want := "kbroker adopt --from " + filepath.ToSlash(dir) + " --data-dir"; err == nil ||
		!strings.Contains(err.Error(), "Apache Kafka data directory") || !strings.Contains(err.Error(), want) {
		t.Errorf("%v, want %q in it", err, want)
	}
	t.Run("in a cluster", func(t *testing.T) {
		testkit.NeedUDP(t)
		cluster := map[string]string{"data-dir": dir, "adopt": "true", "bootstrap-expect": "3", "gossip": "127.0.0.1:0",
			"internal": "127.0.0.1:0", "cluster-key": "0123456789abcdef"}
		if _, err := Start(t.Context(), configtest.New(t, cluster), nopLog()); err == nil ||
			!strings.Contains(err.Error(), "conflicts with --bootstrap-expect") {
			t.Errorf("as one of three that form a cluster: %v", err)
		}
	})
	if now := namesIn(t, dir); now != before {
		t.Errorf("the directory has %s, had %s", now, before)
	}
	for _, adopt := range []string{"true", "true", "false"} { // after the takeover, the flag has no effect
		b, err := Start(t.Context(), configtest.New(t, map[string]string{"data-dir": dir, "adopt": adopt}), nopLog())
		testkit.Check(t, err)
		if img := b.current.Load().node.Image(); img.Topic("orders") == nil || img.ClusterID != "theirs" {
			t.Errorf("cluster %s has the topics %v", img.ClusterID, img.TopicNames())
		}
		testkit.Check(t, b.Stop())
	}
	if kept := namesIn(t, filepath.Join(dir, "kafka-data")); kept != strings.Replace(before, ".lock ", "", 1) {
		t.Errorf("of Kafka's files %s are left, there were %s", kept, before)
	}
}
