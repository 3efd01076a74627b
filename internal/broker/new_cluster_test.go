package broker

import (
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/spf13/pflag"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/config"
	"github.com/kbroker/kbroker/internal/config/sources"
	"github.com/kbroker/kbroker/internal/testutil/configtest"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

func TestStart_new_data_gets_the_cluster_ID_of_kafka_storage_format(t *testing.T) {
	// clusterID formats dir with the ID, and returns the ID of a broker that is then started on it.
	clusterID := func(t *testing.T, dir, formatted string, variables ...string) string {
		testkit.Check(t, os.WriteFile(filepath.Join(dir, "quorum-format.json"),
			[]byte(`{"newClusterId":"`+formatted+`"}`), 0o644))
		flags := pflag.NewFlagSet("", pflag.ContinueOnError)
		config.AddFlags(flags)
		testkit.Check(t, flags.Parse([]string{"--data-dir", dir, "--listen", "127.0.0.1:0", "--http", "off"}))
		cfg, err := sources.LoadFrom(flags, variables)
		testkit.Check(t, err)
		b, err := Start(t.Context(), cfg, slog.New(slog.DiscardHandler))
		testkit.Check(t, err)
		id := b.current.Load().node.Image().ClusterID
		testkit.Check(t, b.Stop())
		return id
	}

	dir := t.TempDir()
	expect.Equal(t, "the ID of new data", clusterID(t, dir, "first"), "first")
	expect.Equal(t, "the ID of existing data", clusterID(t, dir, "second"), "first")
	expect.Equal(t, "the ID with CLUSTER_ID", clusterID(t, t.TempDir(), "first", "CLUSTER_ID=given"), "given")
}

func TestMinISRWarnings_are_logged_once_when_their_condition_starts_to_hold(t *testing.T) {
	const (
		ignored   = `to_change="kbroker config set broker min.insync.replicas=1"`
		needsBoth = `to_change="kbroker config set topic __consumer_offsets min.insync.replicas=1"`
	)
	minISR := func(value string) metadata.Record {
		return metadata.ConfigRecord{Resource: metadata.ConfigResource{Type: metadata.ResourceBroker},
			Key: metadata.MinInsyncReplicas, Value: &value}
	}
	for name, c := range map[string]struct {
		static, cluster string
		replicas        []int32
		want            string
	}{
		"the defaults":                 {"", "2", []int32{1, 2, 3}, ""},
		"the same value":               {"1", "1", []int32{1, 2}, ""},
		"another value":                {"1", "2", []int32{1, 2, 3}, ignored},
		"one replica":                  {"", "2", []int32{1}, ""},
		"two replicas that are needed": {"", "2", []int32{1, 2}, needsBoth},
	} {
		t.Run(name, func(t *testing.T) {
			settings := map[string]string{}
			if c.static != "" {
				settings["kafka:min.insync.replicas"] = c.static
			}
			lines := &testkit.Output{}
			w := minISRWarnings{log: slog.New(slog.NewTextHandler(lines, nil)), static: configtest.New(t, settings).Static}
			img, delta, err := new(metadata.Image).Apply(1, []metadata.Record{minISR(c.cluster),
				metadata.TopicRecord{Name: metadata.ConsumerOffsetsTopic, ID: metadata.TopicID{1}},
				metadata.PartitionRecord{TopicID: metadata.TopicID{1},
					PartitionInfo: metadata.PartitionInfo{Replicas: c.replicas, ISR: c.replicas, Leader: 1}}})
			testkit.Check(t, err)
			w.update(delta, img)
			w.update(delta, img)

			got := lines.String()
			if strings.Count(got, "\n") != min(len(c.want), 1) || !strings.Contains(got, c.want) {
				t.Errorf("got the log %q, want only one warning with %q, or none if that is empty", got, c.want)
			}
		})
	}
}
