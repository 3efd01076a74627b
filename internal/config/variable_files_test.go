package config

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// Secrets can be read from files saved by any editor.
func TestVariableFiles_supply_the_values_of_variables(t *testing.T) {
	dir := t.TempDir()
	file := func(name, content string) string {
		path := filepath.Join(dir, name)
		testkit.Check(t, os.WriteFile(path, []byte(content), 0o600))
		return path
	}
	c := mustLoad(t, given{args: []string{"--node-id", "7"}, env: map[string]string{
		"KBROKER_USER_FILE":                     file("users", "alice:secret\n"), // a setting of its own
		"KBROKER_DATA_DIR_FILE":                 file("dir", "memory:\r\n"),
		"KBROKER_NODE_ID_FILE":                  file("node", "5"), // flags win
		"KAFKA_CFG_NUM_PARTITIONS_FILE":         file("partitions", "\xef\xbb\xbf12\n"),
		"KAFKA_SSL_KEYSTORE_PASSWORD_FILE":      file("password", " with spaces \n"),
		"CLUSTER_ID_FILE":                       file("id", "from-a-file\n"),
		"SOMETHING_ELSE_FILE":                   "/nowhere",
		"KAFKA_SASL_OAUTHBEARER_ASSERTION_FILE": "/nowhere/either", // Kafka has a property of this name
	}})
	if !c.InMemory() || c.NodeID != 7 || c.Static.Int("num.partitions") != 12 || c.ClusterID != "from-a-file" ||
		string(c.Users()["alice"]) != "secret" {
		t.Errorf("got data in %v, node %d, %d partitions, cluster %s, users %v; want memory, 7, 12, from-a-file, alice",
			c.DataDirs, c.NodeID, c.Static.Int("num.partitions"), c.ClusterID, c.Users())
	}
	for name, want := range map[string]map[string]string{
		"environment KAFKA_NUM_PARTITIONS_FILE: KAFKA_NUM_PARTITIONS is also set": {
			"KAFKA_NUM_PARTITIONS_FILE": file("both", "1"), "KAFKA_NUM_PARTITIONS": "2"},
		"environment KAFKA_NUM_PARTITIONS_FILE: " + filepath.Join(dir, "missing") + ": ": {
			"KAFKA_NUM_PARTITIONS_FILE": filepath.Join(dir, "missing")},
		"must be a regular file of at most": {"KAFKA_NUM_PARTITIONS_FILE": dir},
	} {
		if _, err := load(t, given{env: want}); err == nil || !strings.Contains(err.Error(), name) {
			t.Errorf("%v doesn't say %q", err, name)
		}
	}
}
