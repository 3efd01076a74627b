package routine

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/kbroker/kbroker/compat-tests/proc"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

func TestInodes_a_broker_without_any_starts_and_deletes_topics(t *testing.T) {
	t.Parallel()
	for _, stop := range []string{"killed", "stopped"} {
		t.Run(stop, func(t *testing.T) {
			disk := proc.DiskWithInodes(t, 300)
			b := proc.Start(t, "--data-dir", filepath.Join(disk, "data"))
			cl := testkit.ClientOf(t, b.Addr, kgo.RecordPartitioner(kgo.ManualPartitioner()))
			testkit.CreateTopic(t, cl, "kept", 1, 1)
			testkit.CreateTopic(t, cl, "empty", 1, 1)
			testkit.CreateTopic(t, cl, "wide", 20, 1)
			testkit.Produce(t, cl, &kgo.Record{Topic: "kept", Value: []byte("first")})
			for n := range int32(20) {
				testkit.Produce(t, cl, &kgo.Record{Topic: "wide", Partition: n})
			}
			expectOutput := func(want string, args ...string) {
				t.Helper()
				if out, _ := b.Command(t, args...); !strings.Contains(out, want) {
					t.Errorf("output of %v: got %q, want %q in it", args, out, want)
				}
			}
			expectOutput("% of inodes used", "status", b.HTTP)
			expectOutput("Healthy.", "status", b.HTTP)

			files := 0
			useUpInodes := func() {
				for os.WriteFile(filepath.Join(disk, fmt.Sprint(files)), nil, 0o600) == nil {
					files++
				}
			}
			useUpInodes()
			expectOutput("has 0 of 300 inodes left", "status", b.HTTP)
			expectOutput("all 300 inodes of the file system are in use", "topic", "create", "rejected", "--broker", b.Addr)

			for range 3 {
				if stop == "killed" {
					b.Kill()
				} else {
					b.Stop()
				}
				useUpInodes()
				b.Restart(t)
			}
			admin := kadm.NewClient(testkit.ClientOf(t, b.Addr))
			testkit.Check(t, testkit.Must(admin.DeleteTopic(t.Context(), "wide")).Err)
			testkit.Produce(t, cl, &kgo.Record{Topic: "empty"}) // it needs inodes for its first files
			testkit.CreateTopic(t, cl, "new", 1, 1)
			testkit.Produce(t, cl, &kgo.Record{Topic: "kept", Value: []byte("second")})
			reader := testkit.ClientOf(t, b.Addr, kgo.ConsumeTopics("kept"))
			expect.Equal(t, "records of the other topic", testkit.Poll(t, reader, 2), []string{"first", "second"})
		})
	}
}
