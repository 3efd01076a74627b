package control

import (
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"testing"

	"github.com/kbroker/kbroker/compat-tests/proc"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

func TestLargePosts_fit_into_a_small_container(t *testing.T) {
	const posts, postBytes, limitBytes = 4, 30_000_000, 200 << 20
	for name, valueBytes := range map[string]int{"large records": 1000, "small records": 100} {
		t.Run(name, func(t *testing.T) {
			b := proc.New(t, "--topic", "orders:3")
			b.Env = []string{"GOMEMLIMIT=140MiB"} // without a limit, garbage would count too
			b.Restart(t)
			line := fmt.Sprintf(`{"offset":1,"key":"customer-1","value":"%s"}`+"\n", strings.Repeat("x", valueBytes))
			count := postBytes / len(line)
			body := strings.Repeat(line, count)

			var calls sync.WaitGroup
			for range posts {
				calls.Go(func() {
					status, response := testkit.HTTP(t, http.MethodPost, "http://"+b.HTTP+"/v1/topics/orders/records", body)
					var written []struct{ Offset int64 }
					if err := json.Unmarshal([]byte(response), &written); err != nil || len(written) != count {
						t.Errorf("got HTTP %d with %d entries: %.200s, want %d", status, len(written), response, count)
						return
					}
					expect.Equal(t, "the offsets' span", written[count-1].Offset-written[0].Offset, int64(count-1))
				})
			}
			calls.Wait()

			peak := b.PeakMemory(t)
			t.Logf("peak memory: %d MiB", peak>>20)
			if peak > limitBytes {
				t.Errorf("peak memory: got %d MiB, want at most %d", peak>>20, limitBytes>>20)
			}
		})
	}
}
