package kafka_test

import (
	"strings"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/kbrokertest"
)

func TestConfigs_a_rejected_SCRAM_change_keeps_the_credentials(t *testing.T) {
	b := kbrokertest.Start(t)
	const alter = "kafka-configs --alter --user alice "
	credentials := func() string {
		_, all, _ := strings.Cut(runClient(t, b, "", "kafka-configs --describe --user alice").succeeds(t), " are ")
		return strings.TrimSpace(all)
	}
	runClient(t, b, "", alter+"--add-config SCRAM-SHA-256=[password=old]").succeeds(t)

	const replace = "--delete-config SCRAM-SHA-256 --add-config "
	for options, message := range map[string]string{
		replace + "SCRAM-SHA-256=[iterations=100,password=new]":                                           "iterations",
		replace + "SCRAM-SHA-512=[iterations=99999,password=new]":                                         "iterations",
		"--add-config SCRAM-SHA-256=[iterations=5000,password=a],SCRAM-SHA-512=[iterations=1,password=a]": "iterations",
		"--delete-config SCRAM-SHA-256,SCRAM-SHA-512":                                                     "ResourceNotFound",
		"--delete-config SCRAM-SHA-512 --add-config SCRAM-SHA-256=[iterations=5000,password=a]":           "ResourceNotFound",
	} {
		runClient(t, b, "", alter+options).failsWith(t, message)
		expect.Equal(t, "credentials after "+options, credentials(), "SCRAM-SHA-256=iterations=4096")
	}

	runClient(t, b, "", alter+replace+"SCRAM-SHA-256=[iterations=5000,password=new]").succeeds(t)
	expect.Equal(t, "credentials after a replacement", credentials(), "SCRAM-SHA-256=iterations=5000")
	runClient(t, b, "", alter+replace+"SCRAM-SHA-512=[password=new]").succeeds(t)
	expect.Equal(t, "credentials after a change of the mechanism", credentials(), "SCRAM-SHA-512=iterations=4096")
}

func TestConfigs_deleting_a_quota_that_isnt_set_fails(t *testing.T) {
	b := kbrokertest.Start(t)
	const alter = "kafka-configs --alter "
	for _, entity := range []string{"--user alice", "--user-defaults --client shop"} {
		runClient(t, b, "", alter+entity+" --add-config producer_byte_rate=1000").succeeds(t)
		const remove = " --delete-config producer_byte_rate"
		runClient(t, b, "", alter+"--user alcie"+remove).failsWith(t, "Invalid config(s): producer_byte_rate")
		runClient(t, b, "", alter+entity+remove+",typo").failsWith(t, "Invalid config(s): typo")
		runClient(t, b, "", alter+entity+remove).succeeds(t)
		expect.Equal(t, "quotas of "+entity, runClient(t, b, "", "kafka-configs --describe "+entity).succeeds(t), "")
	}
}
