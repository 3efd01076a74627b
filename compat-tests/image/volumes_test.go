package image

import (
	"crypto/rand"
	"os"
	"slices"
	"strings"
	"testing"
)

// volume makes a named volume that is removed with the test.
func volume(t *testing.T) string {
	t.Helper()
	name := docker(t, "volume", "create", "kbroker-test-"+rand.Text())
	t.Cleanup(func() { _, _ = command(t, "docker", "volume", "rm", "-f", name) })
	return name
}

// TestVolumes mounts a volume where people of each original mount one. A second container has the first one's records.
func TestVolumes(t *testing.T) {
	for _, c := range []struct {
		folder  string
		setting string
	}{
		{"/var/lib/kafka/data", ""},
		{"/var/lib/kafka/data", "KAFKA_LOG_DIRS=/var/lib/kafka/data"},
		{"/tmp/kraft-combined-logs", "KAFKA_LOG_DIRS=/tmp/kraft-combined-logs"},
		{"/tmp/kraft-combined-logs", ""},
		{"/bitnami", "KAFKA_CFG_PROCESS_ROLES=broker,controller"},
		{"/tmp/kafka-logs", ""},
		{"/var/lib/redpanda/data", ""},
		{"/bitnami/kafka", ""},
		{"/bitnami/kafka/data", ""},
		{"/data", "KAFKA_CFG_LOG_DIRS=/data/a,/data/b"},
		{"/bitnami", "KAFKA_CFG_METADATA_LOG_DIR=/bitnami/kafka/metadata"},
		{"/data", "KBROKER_DATA_DIR=/data"},
	} {
		t.Run(strings.TrimPrefix(c.folder+" "+c.setting, "/"), func(t *testing.T) {
			flags := []string{"-v", volume(t) + ":" + c.folder}
			if c.setting != "" {
				flags = append(flags, env(c.setting)...)
			}
			first := start(t, flags).awaitReady()
			first.sh(write)
			first.stop()
			docker(t, "rm", "-v", first.id)
			check(t, "the record", start(t, flags).awaitReady().sh(read), "hello")
		})
	}
}

// TestVolumes_of_other_users gives the broker data that belong to the user of an original, of the host, or to root, and
// that nobody else may write to.
func TestVolumes_of_other_users(t *testing.T) {
	for _, user := range []string{"1000", "1001:0", "1001:1001", "0:0", "54321:100"} {
		t.Run(user, func(t *testing.T) {
			flags := []string{"-v", volume(t) + ":/var/lib/kafka/data"}
			first := start(t, flags).awaitReady()
			first.sh(write)
			first.stop()
			docker(t, append(append([]string{"run", "--rm"}, flags...), image(t), "sh", "-c",
				"cd /var/lib/kafka/data && chown -R "+user+" . && chmod -R go-w .")...)
			second := start(t, flags).awaitReady()
			check(t, "the record", second.sh(read), "hello")
			second.sh(write)
			owner, _, _ := strings.Cut(user, ":")
			check(t, "files of others", second.sh("find /var/lib/kafka/data ! -user "+owner), "")
		})
	}
}

// TestVolumes_beside_one_at_kafka checks that the start script tells the image's anonymous volume from the user's.
func TestVolumes_beside_one_at_kafka(t *testing.T) {
	const standard, wurstmeister = "/var/lib/kafka/data", "/kafka/kafka-logs-kafka"
	atKafka := []string{"--hostname", "kafka", "-v", volume(t) + ":/kafka"}
	startIn := func(data string, flags ...string) container {
		t.Helper()
		c := start(t, slices.Concat(atKafka, flags)).awaitReady()
		contains(t, c.log(), " data="+data+" ")
		return c
	}

	used := volume(t) + ":" + standard
	startIn(standard, "-v", used).stop()
	startIn(standard, "--tmpfs", standard).stop()
	c := startIn(wurstmeister)
	c.sh(write)
	c.stop()

	// Existing data wins, and first that at the standard path.
	startIn(standard, "-v", used).stop()
	check(t, "the record", startIn(wurstmeister, "-v", volume(t)+":"+standard).sh(read), "hello")
}

// TestHostFolder mounts a folder that Docker makes, so that it belongs to root.
func TestHostFolder(t *testing.T) {
	parent, name := t.TempDir(), image(t)
	folder := parent + "/new"
	// The files belong to the container's user, so the test's user may be unable to delete them.
	t.Cleanup(func() { docker(t, "run", "--rm", "-v", parent+":/parent", name, "rm", "-rf", "/parent/new") })
	c := start(t, []string{"-v", folder + ":/var/lib/kafka/data"}).awaitReady()
	c.sh(write)
	check(t, "the record", c.sh(read), "hello")
	found, err := os.ReadDir(folder)
	if err != nil || !slices.ContainsFunc(found, func(f os.DirEntry) bool { return f.Name() == "greetings-0" }) {
		t.Errorf("files in the host's directory: got %v, %v, want greetings-0 among them", found, err)
	}
}
