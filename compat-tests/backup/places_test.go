package backup

import (
	"bytes"
	"crypto/rand"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/kbroker/kbroker/compat-tests/proc"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// produce writes n random values of a size to the first partition of the topic orders.
func produce(t testing.TB, c *kgo.Client, n, size int) (values []string) {
	t.Helper()
	for range n {
		value := make([]byte, size)
		rand.Read(value)
		testkit.Produce(t, c, &kgo.Record{Topic: "orders", Value: value})
		values = append(values, string(value))
	}
	return values
}

// holds checks that the topic orders has just these values.
func holds(t testing.TB, b *proc.Broker, want []string, options ...kgo.Opt) {
	t.Helper()
	records, _ := readAll(t, b.Addr, "orders", options...)
	if len(records) != len(want) {
		t.Fatalf("there are %d records, want %d", len(records), len(want))
	}
	for i, r := range records {
		if string(r.Value) != want[i] {
			t.Fatalf("the record at offset %d differs", r.Offset)
		}
	}
}

// shop starts a broker with the topic orders, which takes large records.
func shop(t testing.TB) (*proc.Broker, *kgo.Client) {
	b := proc.Start(t, flags()...)
	c := client(t, b.Addr, kgo.ProducerBatchMaxBytes(32<<20), kgo.ProducerBatchCompression(kgo.NoCompression()))
	testkit.CreateTopic(t, c, "orders", 2, 1, "max.message.bytes=33554432")
	return b, c
}

func TestLaterBackupsShareAndPrune(t *testing.T) {
	t.Parallel()
	b, c := shop(t)
	store := t.TempDir()
	take := func(b *proc.Broker, more ...string) string {
		return run(t, append([]string{"backup", store, "--http", b.HTTP}, more...)...)
	}
	values := produce(t, c, 1, 17<<20) // more than one answer has
	first := nameIn(take(b))
	later := append(values[:1:1], produce(t, c, 2, 256<<10)...)
	if out := take(b); !strings.Contains(out, "17.5 MiB, of which 512.") {
		t.Fatalf("the second backup: %s", out)
	}
	if out := take(b); !strings.Contains(out, "of which 0 B") {
		t.Fatalf("the third backup: %s", out)
	}

	// A broker that went back gets other records at the same offsets.
	back := restored(t, store, "--backup", first)
	c = client(t, back.Addr)
	values = append(values, produce(t, c, 3, 1000)...)
	holds(t, restored(t, store), later)
	take(back)
	holds(t, restored(t, store), values)

	var start kadm.Offsets
	start.AddOffset("orders", 0, 2, -1)
	testkit.Must(kadm.NewClient(c).DeleteRecords(t.Context(), start))
	says(t, take(back, "--keep", "1"), "Older backups removed: 3.", "lost: offset 2 of orders-0")
	take(back, "--keep", "1", "--accept-loss")
	holds(t, restored(t, store), values[2:])
	pieces := testkit.Must(filepath.Glob(store + "/records/*"))
	if list := run(t, "restore", store, "--list"); len(pieces) != 1 || strings.Count(list, "\n") != 2 {
		t.Fatalf("after --keep 1 there are %d pieces, and\n%s", len(pieces), list)
	}

	// A restore notices damage, and can be run again once --full has mended that.
	damaged, dir := testkit.Must(os.ReadFile(pieces[0])), t.TempDir()
	damaged[100]++
	testkit.Check(t, os.WriteFile(pieces[0], damaged, 0o600))
	refused(t, "is corrupt, or was pruned", "restore", store, "--data-dir", dir)
	take(back, "--full")
	run(t, "restore", store, "--data-dir", dir)
	run(t, "log", "verify", dir)
	refused(t, "contains broker data", "restore", store, "--data-dir", dir)
	refused(t, "contains broker data", "restore", store, "--data-dir", back.Dir)
	holds(t, back, values[2:])
}

func TestStream(t *testing.T) {
	t.Parallel()
	b, c := shop(t)
	values := produce(t, c, 20, 10_000)
	stream := testkit.Must(command(t, "backup", "-", "--http", b.HTTP).Output())
	again := proc.New(t)
	for _, size := range []int{0, 5000, len(stream) - 2048, len(stream)} {
		restore := command(t, "restore", "-", "--data-dir", again.Dir)
		restore.Stdin = bytes.NewReader(stream[:size])
		if out, err := restore.CombinedOutput(); (err == nil) != (size == len(stream)) {
			t.Fatalf("with %d of %d bytes: %v: %s", size, len(stream), err, out)
		}
	}
	run(t, "log", "verify", again.Dir)
	again.Restart(t)
	holds(t, again, values)
}

func TestUsersRightsAndQuotasComeBack(t *testing.T) {
	t.Parallel()
	secured := []string{"--user", "admin:admins-secret", "--user", "guest:guests-secret", "--set",
		"authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer", "--set", "super.users=User:admin"}
	as := func(user, password string) kgo.Opt {
		return kgo.SASL(scram.Auth{User: user, Pass: password}.AsSha256Mechanism())
	}
	b, store := proc.Start(t, secured...), t.TempDir()
	c := client(t, b.Addr, as("admin", "admins-secret"))
	admin := kadm.NewClient(c)
	testkit.Must(admin.CreateTopic(t.Context(), 1, 1, nil, "orders"))
	testkit.Must(admin.AlterUserSCRAMs(t.Context(), nil, []kadm.UpsertSCRAM{{User: "ann", Mechanism: kadm.ScramSha256,
		Iterations: 4096, Password: "anns-secret"}}))
	testkit.Must(admin.CreateACLs(t.Context(), kadm.NewACLs().Allow("User:ann").AllowHosts("*").Topics("orders").
		ResourcePatternType(kadm.ACLPatternLiteral).Operations(kadm.OpRead)))
	testkit.Must(admin.AlterClientQuotas(t.Context(), []kadm.AlterClientQuotaEntry{{
		Entity: kadm.ClientQuotaEntity{{Type: "user", Name: new("ann")}},
		Ops:    []kadm.AlterClientQuotaOp{{Key: "consumer_byte_rate", Value: 1e8}}}}))
	values := produce(t, c, 3, 100)

	refused(t, "--user", "backup", store, "--http", b.HTTP)
	refused(t, "Alter on the cluster", "backup", store, "--http", b.HTTP, "--user", "guest:guests-secret")
	refused(t, "--backups on", "backup", store, "--http", proc.Start(t, "--profile", "production").HTTP)
	refused(t, "no backup", "restore", store, "--data-dir", t.TempDir())
	run(t, "backup", store, "--http", b.HTTP, "--user", "admin:admins-secret")

	again := proc.New(t, secured...)
	restoreInto(t, again, store)
	again.Restart(t)
	holds(t, again, values, as("ann", "anns-secret"))
	admin = kadm.NewClient(client(t, again.Addr, as("admin", "admins-secret")))
	if quotas := testkit.Must(admin.DescribeClientQuotas(t.Context(), false, nil)); len(quotas) != 1 {
		t.Fatalf("the quotas are %v", quotas)
	}
}

func TestManyPartitionsNeedFewFiles(t *testing.T) {
	t.Parallel()
	if runtime.GOOS == "windows" {
		t.Skip("there is no ulimit")
	}
	const many = 300
	b, store, dir := proc.Start(t, flags()...), t.TempDir(), t.TempDir()
	c := client(t, b.Addr)
	testkit.Must(kadm.NewClient(c).CreateTopic(t.Context(), many, 1, nil, "wide"))
	var records []*kgo.Record
	for p := range int32(many) {
		records = append(records, &kgo.Record{Topic: "wide", Partition: p})
	}
	testkit.Must(0, c.ProduceSync(t.Context(), records...).FirstErr())
	run(t, "backup", store, "--http", b.HTTP)
	out, err := exec.CommandContext(t.Context(), "sh", "-c", `ulimit -n 256 && exec "$@"`, "sh", proc.Binary(t), "restore",
		store, "--data-dir", dir).CombinedOutput()
	if err != nil || !strings.Contains(run(t, "log", "verify", dir), "records=300 ") {
		t.Fatalf("the restore with 256 file descriptors: want 300 records, got error %v and:\n%s", err, out)
	}
}
