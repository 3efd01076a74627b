package secure

import (
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// TestPage_ACLs_let_a_Streams_application_run_and_purge_its_repartition_topic uses both group protocols, because with
// the second one the broker creates the internal topics.
func TestPage_ACLs_let_a_Streams_application_run_and_purge_its_repartition_topic(t *testing.T) {
	const repartition = "word-count-words-repartition"
	p := newPage(t)
	p.newStore(t, "broker.p12")
	testkit.WriteFile(t, p.file("admin.properties"), p.block(t, `username="admin"`))
	for _, protocol := range []string{"classic", "streams"} {
		t.Run(protocol, func(t *testing.T) {
			p.start(t, func() []string {
				testkit.WriteFile(t, p.file("server.properties"), p.block(t, "ssl.keystore.type"))
				return []string{"--config", p.file("server.properties"), "--data-dir", "memory:"}
			})
			p.run(t, "--transactional-id word-count-")
			b := &broker{addrs: map[string]string{"SASL_SSL": p.addr}}
			cl := p.client(t, b, login{listener: "SASL_SSL", mechanism: "PLAIN", user: "admin", password: "secret"})
			testkit.CreateTopic(t, cl, "lines", 1, 1)
			testkit.CreateTopic(t, cl, "counts", 1, 1)

			alice := login{listener: "SASL_SSL", mechanism: "PLAIN", user: "alice", password: "secret"}
			testkit.WriteFile(t, p.file("streams.properties"), alice.properties(p.place, b)+
				"\ngroup.protocol="+protocol+"\nstate.dir="+t.TempDir())
			p.jvm.do(t, step{Start: protocol, Run: "Counter", Args: []string{"streams.properties"}})
			defer p.jvm.do(t, step{Stop: protocol})

			admin := kadm.NewClient(cl)
			until(t, "committed counts, and a purged repartition topic", func() error {
				testkit.Produce(t, cl, &kgo.Record{Topic: "lines", Value: []byte("a b")}) // it purges only after a commit
				ends, _ := admin.ListCommittedOffsets(t.Context(), "counts")
				starts, _ := admin.ListStartOffsets(t.Context(), repartition) // the topic doesn't exist at first
				counted, purged := ends["counts"][0].Offset, starts[repartition][0].Offset
				if counted <= 0 || purged <= 0 {
					return fmt.Errorf("counts ends at offset %d, and %s starts at offset %d", counted, repartition, purged)
				}
				return nil
			})
		})
	}
}
