package image

import (
	"slices"
	"strings"
	"testing"
)

// TestAccess combines the owners and modes of mounts with the ways to restrict a container.
func TestAccess(t *testing.T) {
	const (
		kafkaData   = "/var/lib/kafka/data"
		bitnamiData = "/bitnami/kafka/data"
		noCaps      = "--cap-drop ALL --security-opt no-new-privileges"
		onlySwitch  = "--cap-drop ALL --cap-add SETUID --cap-add SETGID"
		override    = "keeps CAP_DAC_OVERRIDE"
	)
	secret := func(owner, mode string) string {
		return "cd /secrets; chown " + owner + " value; chmod " + mode + " value"
	}
	for name, c := range map[string]struct {
		// mount is where the data volume is mounted. written makes a broker with default options write to it first.
		mount   string
		written bool
		// prepare runs as root, in the data volume. The file /secrets/value is named by a setting.
		prepare string
		flags   string
		// user is the broker's user ID. If it is empty, the container must exit.
		user string
		// says is part of the log, or of the last line if the container exits.
		says string
	}{
		"an empty directory of Bitnami's user": {mount: bitnamiData, prepare: "chown 1001:1001 .; chmod 755 .", user: "1001"},
		"its private parent": {mount: "/bitnami/kafka", prepare: "rm -r ./*; touch x; chown 1001:1001 .; chmod 700 .",
			user: "1001"},
		"an empty directory of the host's user": {prepare: "chown 501:20 .; chmod 700 .", user: "501"},
		"an empty directory of root":            {prepare: "chown 0:0 .; chmod 700 .", user: "1000"},
		"an unknown owner, read-only root": {written: true, prepare: "chown -R 501:20 .; chmod -R go= .",
			flags: "--read-only", user: "501"},
		"Bitnami's settings, read-only root": {flags: "--read-only --tmpfs /bitnami/kafka/config", user: "1000"},
		"files that root has left": {written: true, prepare: "chown -R 0:0 greetings-0; chmod -R go= greetings-0",
			user: "1000", says: override},

		"a secret of group 0":        {prepare: secret("1001:0", "440"), user: "1000"},
		"a secret of another user":   {prepare: secret("1001:1001", "440"), user: "1000", says: override},
		"a secret of root":           {prepare: secret("0:0", "400"), user: "1000", says: override},
		"a private directory":        {prepare: "chmod 700 /secrets", user: "1000", says: override},
		"a secret of an added group": {prepare: secret("7:77", "440"), flags: "--group-add 77", user: "1000"},
		"a secret, no capabilities": {prepare: secret("1001:1001", "440"), flags: noCaps,
			says: "/secrets/value"},

		"own data, no capabilities":      {written: true, flags: noCaps + " --read-only", user: "0"},
		"own data, Bitnami's user":       {written: true, flags: "--user 1001", user: "1001"},
		"own data, an arbitrary user":    {written: true, flags: "--user 1000650000:0 " + noCaps, user: "1000650000"},
		"own data, only SETUID":          {written: true, flags: onlySwitch, user: "1000"},
		"root's directory, only SETUID":  {prepare: "chown 0:0 .; chmod 755 .", flags: onlySwitch, user: "0"},
		"a new volume, any user":         {flags: "--user 1001:1001", user: "1001"},
		"a new Bitnami volume, any user": {mount: "/bitnami", flags: "--user 1001:1001 --read-only", user: "1001"},
		"Kafka's data, its user": {written: true, prepare: "chown -R 1000:1000 .; chmod -R go-w .",
			flags: "--user 1000:1000 --read-only " + noCaps, user: "1000"},
		"Kafka's data, no capabilities": {written: true, prepare: "chown -R 1000:1000 .; chmod -R go-w .", flags: noCaps,
			says: `user: "1000:1000"`},
		"data in /tmp/kafka-logs, another user": {mount: "/tmp/kafka-logs", written: true, flags: "--user 7:7",
			says: `user: "1000:0"`},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			if c.mount == "" {
				c.mount = kafkaData
			}
			// Without nocopy, Docker would give an empty volume the owner and mode of the image's directory at each start.
			data, secrets := volume(t)+":"+c.mount, []string{"-v", volume(t) + ":/secrets"}
			if c.written {
				first := start(t, []string{"-v", data}).awaitReady()
				first.sh(write)
				first.stop()
			}
			docker(t, slices.Concat([]string{"run", "--rm", "-v", data, "-w", c.mount}, secrets,
				[]string{image(t), "sh", "-ec", "echo 4 >/secrets/value; " + c.prepare})...)
			broker := start(t, slices.Concat([]string{"-v", data + ":nocopy"}, secrets, strings.Fields(c.flags),
				env("KAFKA_NUM_PARTITIONS_FILE=/secrets/value")))
			if c.user == "" {
				broker.awaitFailure()
				contains(t, lastLine(broker.log()), c.says)
				return
			}
			broker.awaitReady()
			if c.written {
				check(t, "the record", broker.sh(read), "hello")
			}
			broker.sh(write)
			broker.exec("kbroker", "healthcheck")
			check(t, "the user", broker.sh("awk '/^Uid/ {print $2}' /proc/1/status"), c.user)
			check(t, "keeps a capability", strings.Contains(broker.log(), override), c.says == override)
			check(t, "the exit code", broker.stop(), "0")

			again := start(t, append([]string{"-v", data + ":nocopy"}, secrets...)).awaitReady()
			check(t, "the record, with default options", again.sh(read), "hello")
			again.sh(write)
		})
	}
}
