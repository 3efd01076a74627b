package follow

import (
	"net/http"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/plain"

	"github.com/kbroker/kbroker/compat-tests/proc"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage/batch"
)

// snapshots sends a request that must succeed to a path below /v1/snapshots.
func (b steered) snapshots(method, path, body string) string {
	b.t.Helper()
	status, response := testkit.HTTP(b.t, method, "http://"+b.HTTP+"/v1/snapshots/"+path, body)
	if status != http.StatusOK {
		b.t.Fatalf("%s %s: got status %d and %.300q, want 200", method, path, status, response)
	}
	return response
}

func TestSnapshot_has_a_live_link_only_inside_its_process(t *testing.T) {
	t.Parallel()
	const password = "password-of-the-source"
	origin := proc.Start(t, "--user", "link:"+password, "--topic", "orders:1")
	source := at(t, origin.Addr, kgo.SASL(plain.Auth{User: "link", Pass: password}.AsMechanism()))
	source.write("orders", 0, 3)
	properties := testkit.TempFile(t, "source.properties", "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN\n"+
		`sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required username="link" password="`+
		password+`";`)
	b, here := linked(t, origin.Addr, "orders", "--from-config", properties, "--forward")
	awaitSame(source, here, "orders")

	b.snapshots(http.MethodPut, "filled", "")
	file := b.snapshots(http.MethodGet, "filled", "")
	expect.Equal(t, "whether the file has the password", strings.Contains(file, password), false)

	b.snapshots(http.MethodPost, "filled/restore", "")
	here.write("orders", 0, 1)
	expect.Equal(t, "the source's end after a write to the baseline", source.ends("orders"), []int64{4})

	restored := steered{t, proc.Start(t, "--restore", testkit.TempFile(t, "filled.tar", file))}
	copied := at(t, restored.Addr)
	expect.Equal(t, "the end of the restored mirror", copied.ends("orders")[0] >= 3, true)
	expect.Equal(t, "whether a write is rejected", copied.writeOnce("orders", batch.NewBuilder()).ErrorCode != 0, true)
	expect.Equal(t, "the source's end after a write to the restored broker", source.ends("orders"), []int64{4})
	if t.Failed() {
		return
	}

	restored.awaitStatus("prod", "restored from a backup or snapshot")
	restored.follow("update", "prod", "--from-config", properties)
	restored.follow("resume", "prod")
	awaitSame(source, copied, "orders")
}
