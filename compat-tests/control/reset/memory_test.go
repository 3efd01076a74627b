package reset

import (
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/kbroker/kbroker/compat-tests/proc"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/twmb/franz-go/pkg/kgo"
)

func TestSnapshots_are_limited_by_the_memory(t *testing.T) {
	t.Parallel()
	const tooLarge = "the memory limit of 80"
	for name, args := range map[string][]string{"on disk": nil, "in memory": {"--data-dir", "memory:"}} {
		t.Run(name, func(t *testing.T) {
			b := proc.New(t, append(args, "--topic", "orders:1")...)
			b.Env = []string{"GOMEMLIMIT=80MiB"}
			b.Restart(t)
			cl := testkit.ClientOf(t, b.Addr, kgo.ProducerBatchCompression(kgo.NoCompression()))
			produce := func(mib int) {
				for range 2 * mib {
					testkit.Produce(t, cl, &kgo.Record{Topic: "orders", Value: make([]byte, 512<<10)})
				}
			}

			produce(8)
			expect(t, b, "PUT /v1/snapshots/small", "", http.StatusOK, "")
			produce(26)
			expect(t, b, "PUT /v1/snapshots/large", "", http.StatusInsufficientStorage, tooLarge)
			expect(t, b, "GET /v1/wait?topic=orders&records=68", "", http.StatusOK, "")
			expect(t, b, "POST /v1/snapshots/small/restore", "", http.StatusOK, "")

			// Without a Content-Length, the limit is reached while the body is read.
			file := strings.Repeat("x", 33<<20)
			for _, body := range []io.Reader{strings.NewReader(file), io.MultiReader(strings.NewReader(file))} {
				url := "http://" + b.HTTP + "/v1/snapshots/uploaded"
				req := testkit.Must(http.NewRequestWithContext(t.Context(), http.MethodPut, url, body))
				req.Header.Set("Expect", "100-continue")
				resp, err := http.DefaultClient.Do(req)
				testkit.Check(t, err)
				text := string(testkit.Must(io.ReadAll(resp.Body)))
				testkit.Check(t, resp.Body.Close())
				if resp.StatusCode != http.StatusRequestEntityTooLarge || !strings.Contains(text, tooLarge) {
					t.Errorf("upload of 33 MiB: got %d %s, want 413 with %q", resp.StatusCode, text, tooLarge)
				}
			}
		})
	}
}
