package readme

import (
	"context"
	"encoding/json"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/kbroker/kbroker/compat-tests/proc"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// testingPage returns the code blocks in a language that the sections of docs/testing/testing.md have, in their order.
func testingPage(t *testing.T, language string) string {
	t.Helper()
	page, err := os.ReadFile("../../docs/testing/testing.md")
	if err != nil {
		t.Fatal(err)
	}
	_, sections, _ := strings.Cut(string(page), "\n## ")
	var blocks []string
	for _, m := range regexp.MustCompile("(?s)```"+language+"\n(.*?)```").FindAllStringSubmatch(sections, -1) {
		blocks = append(blocks, m[1])
	}
	return strings.Join(blocks, "\n")
}

// startBilling starts the service that the page tests.
func startBilling(t *testing.T, addr string) {
	t.Helper()
	cl, err := kgo.NewClient(kgo.SeedBrokers(addr), kgo.ClientID("billing-1"), kgo.ConsumerGroup("billing"),
		kgo.ConsumeTopics("orders"), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()), kgo.DisableAutoCommit(),
		kgo.MetadataMinAge(100*time.Millisecond), kgo.MetadataMaxAge(time.Second)) // orders is made later
	if err != nil {
		t.Fatal(err)
	}
	rejects, err := kgo.NewClient(kgo.SeedBrokers(addr), kgo.AllowAutoTopicCreation(),
		kgo.DefaultProduceTopic("orders.dlq"))
	if err != nil {
		t.Fatal(err)
	}
	ctx, stop := context.WithCancel(context.Background())
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		for ctx.Err() == nil {
			cl.PollFetches(ctx).EachRecord(func(r *kgo.Record) {
				if !json.Valid(r.Value) {
					_ = rejects.ProduceSync(ctx, &kgo.Record{Value: r.Value}).FirstErr()
				}
			})
			_ = cl.CommitUncommittedOffsets(ctx)
		}
	}()
	t.Cleanup(func() { stop(); <-ended; cl.Close(); rejects.Close() })
}

// TestTesting runs the page's commands one after the other, as a reader may do.
func TestTesting(t *testing.T) {
	testkit.NeedPrograms(t, "curl")
	b := proc.Start(t, "--data-dir", "memory:")
	startBilling(t, b.Addr)
	run(t, ".", "bash", "-ec", "K=http://"+b.HTTP+"/v1\ncurl() { command curl -sS --fail-with-body \"$@\"; }\n"+
		"kbroker() { '"+proc.Binary(t)+"' \"$@\" --broker "+b.Addr+"; }\n"+testingPage(t, "sh"))
}

func TestTesting_the_first_screen_is_a_whole_test(t *testing.T) {
	testkit.NeedPrograms(t, "curl")
	page := string(testkit.Must(os.ReadFile("../../docs/testing/testing.md")))
	screen := regexp.MustCompile("(?s)`kbroker (--.*?)`.*?\n    K=\\S+\n(.*?)\n\n").FindStringSubmatch(page)
	if screen == nil {
		t.Fatal("the page has no command for the broker, or no test")
	}
	b := proc.Start(t, strings.Fields(screen[1])...)
	prelude := "K=http://" + b.HTTP + "/v1\ncurl() { command curl -sS --fail-with-body \"$@\"; }\n"

	// librdkafka reports an error for a missing topic, which ends kcat and many services.
	prints(t, run(t, ".", "bash", "-ec", prelude+"curl $K/topics"), `"orders"`)
	startBilling(t, b.Addr)
	prints(t, run(t, ".", "bash", "-ec", prelude+screen[2]), `"value":"five"`)
}

// TestTestingInGo runs the page's Go code as the body of one test.
func TestTestingInGo(t *testing.T) {
	service, err := os.ReadFile("testing_test.go")
	if err != nil {
		t.Fatal(err)
	}
	_, billing, _ := strings.Cut(string(service), "// startBilling ")
	billing, _, _ = strings.Cut(billing, "\n// TestTesting ")
	dir, err := os.MkdirTemp(".", "snippet") // in this module
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { os.RemoveAll(dir) })
	testkit.WriteFile(t, filepath.Join(dir, "page_test.go"), `package page

import (
	"context"
	"encoding/json"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/kbroker/kbroker/kbrokertest"
)

var _ = kbrokertest.Start

func TestPage(t *testing.T) {
`+testingPage(t, "go")+"}\n\n// startBilling "+billing)
	prints(t, run(t, dir, "go", "test", "."), "ok")
}
