package java

import (
	"fmt"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/compat-tests/proc"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

func TestStaticMember_CGRP_29_a_restart_rebalances_only_if_the_topics_have_changed(t *testing.T) {
	t.Parallel()
	needKafka(t)
	b := proc.Start(t, "--topic", "a:1", "--topic", "b:1")
	cl := testkit.ClientOf(t, b.Addr)
	p := startProgram(testkit.Within(t, streamsLimit), t, "StaticMember.java", b.Addr, t.TempDir())
	deployments := []struct {
		topics, reads string
		rebalances    bool
	}{{"a", "a", true}, {"a", "a", false}, {"a,b", "b", true}, {"b,a", "b", false}, {"b", "b", true}}

	for _, kind := range []string{"consumer list", "consumer pattern", "streams list", "streams pattern"} {
		group, generation := strings.ReplaceAll(kind, " ", "-"), int32(0)
		for i, d := range deployments {
			what := fmt.Sprintf("deployment %d of %s, with the topics %s", i+1, group, d.topics)
			value := fmt.Sprint(group, i)
			testkit.Produce(t, cl, &kgo.Record{Topic: d.reads, Key: []byte("key"), Value: []byte(value)})
			fmt.Fprintln(p.stdin, group, kind, d.topics, value)
			if !p.lines.Scan() {
				t.Fatalf("%s: no record from %s was read: %v\n%s", what, d.reads, p.wait(), p.errs.String())
			}

			before := generation
			generation = generationOf(t, b.Addr, group)
			expect.Equal(t, what+": the group has rebalanced", generation > before, d.rebalances)
		}
	}
	testkit.Check(t, p.wait())
}

// generationOf returns the generation in a classic group's latest record.
func generationOf(t *testing.T, addr, group string) int32 {
	const topic = "__consumer_offsets"
	cl := testkit.ClientOf(t, addr, kgo.ConsumeTopics(topic))
	defer cl.Close()
	ends := testkit.ByPartition(testkit.Must(kadm.NewClient(cl).ListEndOffsets(t.Context(), topic)))
	records, _ := testkit.ReadUpTo(t, streamsLimit, cl, ends)

	key := kmsg.GroupMetadataKey{Version: 2, Group: group}
	var latest kmsg.GroupMetadataValue
	for _, r := range records {
		if string(r.Key) == string(key.AppendTo(nil)) {
			testkit.Check(t, latest.ReadFrom(r.Value))
		}
	}
	return latest.Generation
}
