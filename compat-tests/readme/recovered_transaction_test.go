package readme

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

func TestProcedure_export_of_a_recreated_topic_notices_an_open_transaction(t *testing.T) {
	o, b := standalone(t)
	producer := testkit.ClientOf(t, b.Addr, kgo.TransactionalID("stopped"))
	testkit.Check(t, producer.BeginTransaction())
	testkit.Check(t, producer.ProduceSync(t.Context(), &kgo.Record{Topic: "orders", Value: []byte("open")}).FirstErr())
	o.run("kbroker produce orders acknowledged")

	steps := procedure(t, "backup.md", "If the topic exists again")
	export, exported, counted := steps[0], steps[1].line, steps[2].line
	o.follow(b, export, step{exported, "4000"}, step{counted, "4002"})
}
