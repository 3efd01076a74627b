package registry

import (
	"context"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sr"

	"github.com/kbroker/kbroker/compat-tests/proc"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// Eight clients register into the same few subjects, at any broker, while the leader of the topic is killed, comes
// back, and the next one is killed.
func TestCluster_gives_no_id_or_version_twice_when_its_leader_dies(t *testing.T) {
	t.Parallel()
	const clients, subjects, kills, betweenKills = 8, 3, 3, 150
	c := proc.StartCluster(t, proc.ClusterConfig{Nodes: 3, Args: []string{"--registry-compatibility", "NONE"}})
	ctx, stop := context.WithTimeout(t.Context(), clientTime)
	var registries []*sr.Client
	for _, node := range c.Nodes {
		registries = append(registries, clientOf(t, node))
	}
	var acknowledged sync.Map // sr.SubjectSchema by its text
	var count atomic.Int64
	var running sync.WaitGroup
	defer running.Wait()
	defer stop()
	for client := range clients {
		running.Go(func() {
			for n := 0; ctx.Err() == nil; n++ {
				schema := sr.Schema{Schema: fmt.Sprintf(`{"type":"int","client":%d,"n":%d}`, client, n)}
				subject := fmt.Sprint("s", n%subjects)
				if s, err := registries[rand.IntN(3)].CreateSchema(t.Context(), subject, schema); err == nil {
					acknowledged.Store(schema.Schema, s)
					count.Add(1)
				} else {
					time.Sleep(time.Millisecond)
				}
			}
		})
	}
	progress := func() {
		t.Helper()
		for enough := count.Load() + betweenKills; count.Load() < enough; time.Sleep(10 * time.Millisecond) {
			if ctx.Err() != nil {
				t.Fatalf("registrations have stopped at %d", count.Load())
			}
		}
	}
	for range kills {
		progress()
		leader := c.Nodes[leaderOfSchemas(t, c)-1]
		leader.Kill()
		progress()
		leader.Restart(t)
		if err := c.AwaitWell(ctx, time.Minute); err != nil {
			t.Fatal(err)
		}
	}
	stop()
	running.Wait()

	checkRecords(t, c)
	for i, cl := range registries {
		stored := map[string]sr.SubjectSchema{}
		for page := 0; len(stored) == page; page += 1000 {
			for _, s := range must(cl.AllSchemas(sr.WithParams(t.Context(), sr.RawParams(
				map[string][]string{"offset": {fmt.Sprint(page)}}))))(t) {
				stored[s.Schema.Schema] = s
			}
		}
		for text, told := range acknowledged.Range {
			want, got := told.(sr.SubjectSchema), stored[text.(string)]
			if got.ID != want.ID || got.Subject != want.Subject || got.Version != want.Version {
				t.Fatalf("%+v was acknowledged, and broker %d has %+v", want, i+1, got)
			}
		}
	}
	t.Logf("%d registrations were acknowledged", count.Load())
}

// checkRecords fails if the topic has a version, an ID or a schema twice. The registry would hide some of that.
func checkRecords(t *testing.T, c *proc.Cluster) {
	t.Helper()
	ctx := testkit.Within(t, time.Minute)
	cl := must(kgo.NewClient(kgo.SeedBrokers(c.Nodes[0].Addr), kgo.ConsumeTopics("_schemas")))(t)
	defer cl.Close()
	seen := map[any]bool{}
	for left := must(kadm.NewClient(cl).ListEndOffsets(ctx, "_schemas"))(t)["_schemas"][0].Offset; left > 0; {
		fetches := cl.PollFetches(ctx)
		for _, r := range must(fetches.Records(), fetches.Err())(t) {
			var value struct {
				ID     int
				Schema string
			}
			err := json.Unmarshal(r.Value, &value)
			if err != nil || seen[string(r.Key)] || seen[value.ID] || seen[value.Schema] {
				t.Fatalf("offset %d repeats something: %s %s %v", r.Offset, r.Key, r.Value, err)
			}
			seen[string(r.Key)], seen[value.ID], seen[value.Schema] = true, true, true
			left--
		}
	}
}

func leaderOfSchemas(t *testing.T, c *proc.Cluster) int32 {
	t.Helper()
	cl := must(kgo.NewClient(kgo.SeedBrokers(c.Nodes[0].Addr)))(t)
	defer cl.Close()
	p := must(kadm.NewClient(cl).ListTopics(t.Context(), "_schemas"))(t)["_schemas"].Partitions[0]
	if len(p.Replicas) != 3 || p.Leader < 1 {
		t.Fatalf("the topic of schemas is %+v", p)
	}
	return p.Leader
}
