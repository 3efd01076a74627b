package console

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/compat-tests/proc"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// chromium installs what the browser tests need, and returns the browser's path.
func chromium(t *testing.T) string {
	testkit.NeedPrograms(t, "npm")
	find := func() string {
		debian, _ := exec.LookPath("chromium")
		google, _ := exec.LookPath("google-chrome")
		return cmp.Or(os.Getenv("KBROKER_CHROMIUM"), debian, google)
	}
	install := exec.CommandContext(t.Context(), "./install.sh")
	if find() == "" {
		if _, err := exec.LookPath("apt-get"); err != nil || os.Geteuid() != 0 {
			testkit.MissingSoftware(t, "no Chromium on this machine: install it, or name it in KBROKER_CHROMIUM")
		}
		install.Args = append(install.Args, "chromium")
	}
	if out, err := install.CombinedOutput(); err != nil {
		t.Fatalf("install.sh: %v\n%s", err, out)
	}
	return find()
}

// TestBrowser runs walks.js. The scripts call a server in this test to trigger events outside the browser.
func TestBrowser(t *testing.T) {
	browser := chromium(t)
	shop := openShop(t)
	small := proc.Start(t, "--topic", "notes:1")
	events := proc.Start(t, "--data-dir", "memory:")
	source, follower := proc.Start(t, "--topic", "parcels:1"), proc.Start(t)
	readOnly := guarded(t, "--ui", "read")
	held := withHeldGroups(t)
	damaged := withDamagedLog(t)
	full := withFullDisk(t)
	cluster := proc.StartCluster(t, proc.ClusterConfig{Nodes: 3, Args: []string{"--topic", "copied:3"}})
	callerOf(t, cluster.Nodes[0]).must("POST topics", object{"name": "single", "partitions": 3, "replicas": 1})
	member := client(t, cluster.Nodes[0].Addr, kgo.ConsumerGroup("readers"), kgo.ConsumeTopics("copied"))
	testkit.Produce(t, member, &kgo.Record{Topic: "copied", Value: []byte("kept")})
	testkit.Poll(t, member, 1)
	check(t, member.CommitUncommittedOffsets(t.Context()))
	member.Close()
	oddly := client(t, shop.Addr, kgo.ClientID(markup))
	callerOf(t, shop.Broker).must("POST /v1/groups/"+url.PathEscape(markup)+"/offsets",
		object{"topic": "oddities", "offset": "start"})

	careless := client(t, small.Addr, kgo.ClientID("careless"), kgo.RequiredAcks(kgo.NoAck()),
		kgo.DisableIdempotentWrite())
	var busy context.CancelFunc
	loader := client(t, shop.Addr, kgo.ClientID("busy"))
	stage := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var answer any
		switch r.URL.Path {
		case "/empty":
			fmt.Fprint(w, "<!doctype html><title>Empty</title><table><tr><td>Nothing</table>")
			return
		case "/fix-billing":
			shop.fixed.Store(true)
		case "/billed":
			answer, _ = shop.billed.Load(r.URL.Query().Get("order"))
		case "/ask-oddly":
			_, answer = oddly.Request(t.Context(), kmsg.NewPtrListGroupsRequest())
		case "/produce-without-acks":
			answer = careless.ProduceSync(t.Context(), &kgo.Record{Topic: "notes"}).FirstErr()
		case "/lose-broker":
			cluster.Nodes[2].Kill()
		case "/lose-majority":
			cluster.Nodes[1].Kill()
			cluster.Nodes[2].Kill()
		case "/accept-loss":
			answer, _ = damaged.Command(t, "cluster", "scrub", "--accept-loss", "orders-0", "--http", damaged.HTTP)
		case "/kill-small":
			small.Kill()
		case "/start-small":
			answer = small.Up()
		case "/begin-load":
			var ctx context.Context
			ctx, busy = context.WithCancel(t.Context())
			go askOften(ctx, loader)
		case "/end-load":
			busy()
		}
		_ = json.NewEncoder(w).Encode(answer)
	}))
	defer stage.Close()

	pictures := cmp.Or(os.Getenv("KBROKER_PICTURES"), t.TempDir())
	if !filepath.IsAbs(pictures) {
		pictures = filepath.Join("..", "..", pictures)
	}
	ctx, cancel := context.WithTimeout(t.Context(), 15*time.Minute)
	defer cancel()
	walks := exec.CommandContext(ctx, "node", "walks.js")
	walks.Cancel = func() error { return walks.Process.Signal(os.Interrupt) } // so that it closes the browser
	walks.WaitDelay = 10 * time.Second
	walks.Env = append(os.Environ(), "KBROKER_CHROMIUM="+browser, "KBROKER_PICTURES="+pictures, "STAGE="+stage.URL,
		"SHOP=http://"+shop.HTTP, "SMALL=http://"+small.HTTP, "READ_ONLY=http://"+readOnly.HTTP, "MARKUP="+markup,
		"CLUSTER=http://"+cluster.Nodes[0].HTTP, "SOURCE=http://"+source.HTTP, "SOURCE_ADDRESS="+source.Addr,
		"COPY=http://"+follower.HTTP, "DAMAGED=http://"+damaged.HTTP, "FULL=http://"+full.HTTP,
		"HELD=http://"+held.HTTP, "EVENTS=http://"+events.HTTP)
	out, err := walks.CombinedOutput()
	t.Logf("\n%s", out)
	check(t, err)
	for _, name := range []string{"group", "records", "requests"} {
		shrink(t, filepath.Join(pictures, name+".png"))
	}
}

// withDamagedLog starts a broker that has found a corrupt record in the topic orders.
func withDamagedLog(t *testing.T) *proc.Broker {
	b := proc.Start(t, "--topic", "orders:1", "--topic", "intact:1")
	for _, value := range []string{"first", "second", "third"} {
		callerOf(t, b).must("POST /v1/topics/orders/records", object{"value": value})
	}
	callerOf(t, b).must("POST /v1/topics/orders/roll", object{})
	segment := filepath.Join(b.Dir, "orders-0", "00000000000000000000.log")
	content, err := os.ReadFile(segment)
	check(t, err)
	check(t, os.WriteFile(segment, bytes.Replace(content, []byte("second"), []byte("SECOND"), 1), 0o600))
	if out, err := b.Command(t, "cluster", "scrub", "--http", b.HTTP); err == nil {
		t.Fatalf("the scrub found no damage:\n%s", out)
	}
	return b
}

// withFullDisk starts a production broker whose topic orders has used up the disk budget.
func withFullDisk(t *testing.T) *proc.Broker {
	b := proc.Start(t, "--profile", "production", "--ui", "read", "--disk-budget", "32MiB")
	cl := client(t, b.Addr, kgo.RecordRetries(0), kgo.DisableIdempotentWrite(),
		kgo.ProducerBatchCompression(kgo.NoCompression()))
	testkit.CreateTopic(t, cl, "orders", 1, 1, "retention.ms=-1")
	for range 40 { // the last ones are rejected, and retried until the test ends
		cl.Produce(t.Context(), &kgo.Record{Topic: "orders", Value: make([]byte, 900_000)}, nil)
	}
	return b
}

// askOften sends 1,000 requests a second until ctx ends.
func askOften(ctx context.Context, cl *kgo.Client) {
	for began, sent := time.Now(), 0; ctx.Err() == nil; time.Sleep(10 * time.Millisecond) {
		for ; sent < int(time.Since(began).Milliseconds()) && ctx.Err() == nil; sent++ {
			_, _ = cl.Broker(1).Request(ctx, &kmsg.MetadataRequest{
				Topics: []kmsg.MetadataRequestTopic{{Topic: new(fmt.Sprintf("tenant-%04d.events", 8+sent%9000))}}})
		}
	}
}
