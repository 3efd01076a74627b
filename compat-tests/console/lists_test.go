package console

import (
	"net/url"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/kbroker/kbroker/compat-tests/proc"
)

func TestBrowser_lists(t *testing.T) {
	browser := chromium(t)
	b := proc.Start(t, "--data-dir", "memory:", "--topic", "undecided:1")
	cluster := proc.StartExec(t, []string{"--brokers", "3"}, nil, "cat")

	producers := map[string]*kgo.Client{}
	for _, id := range []string{"kept", "dropped"} {
		producers[id] = client(t, b.Addr, kgo.TransactionalID(id), kgo.TransactionTimeout(10*patience))
		check(t, producers[id].BeginTransaction())
		produce(t, producers[id], &kgo.Record{Topic: "undecided", Value: []byte(id)})
	}
	endTransaction := func(_ string, query url.Values) any {
		return producers[query.Get("id")].EndTransaction(t.Context(), query.Get("id") == "kept")
	}
	walk(t, browser, "lists decoding", endTransaction, "EVENTS=http://"+b.HTTP, "CLUSTER="+cluster.URL)
}
