package clusterlink

import (
	"strings"
	"testing"
	"time"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/metadata/metadatatest"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage/batch"
)

func TestStatus_shows_copying_if_timestamps_hide_the_age_of_the_lag(t *testing.T) {
	for name, records := range map[string]func() []byte{
		"in the future": func() []byte {
			return batch.NewBuilder().Append(time.Now().Add(50*time.Minute).UnixMilli(), nil, nil).Build()
		},
		"missing":    func() []byte { return batch.NewBuilder().Append(-1, nil, nil).Build() },
		"no records": nil,
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, func(t *testing.T, w *world) {
				if records != nil {
					w.source.change(func() { w.source.topics["orders"].partitions[0].append(records()) })
				}
				w.start(Start{})
				expect.Equal(t, "waits without a lag", timeOf(func() { w.status() }) >= undatedLagInterval, false)
				w.source.change(func() { w.source.fetchesStall = true })
				w.source.write("orders", 0, "a", "b")
				w.wantStatus(true, "orders copying 2")
				expect.Equal(t, "seconds behind", w.status().Topics[0].SecondsBehind, nil)

				time.AfterFunc(time.Second, func() { w.source.change(func() { w.source.fetchesStall = false }) })
				w.wantStatus(true, "orders following 0")
			})
		})
	}
}

func TestStatus_names_the_topics_that_the_default_selection_skips(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		for _, name := range []string{"_connect-offsets", "__debezium-heartbeat", "_excluded", schemasTopic,
			metadata.ConsumerOffsetsTopic, metadata.TransactionStateTopic, metadata.ShareGroupStateTopic} {
			w.source.create(name, 1)
		}
		w.start(Start{Exclude: []string{"_excluded"}})
		w.wantStatus(true, "underscore: __debezium-heartbeat, _connect-offsets. ", "update prod --topic '.*'")
		testkit.Check(t, w.update(Update{Topics: &[]string{"orders"}}))
		expect.Equal(t, "notes with --topic", len(w.status().Notes), 0)
		testkit.Check(t, w.update(Update{Topics: &[]string{".*"}}))
		w.want(w.Image().MirrorTopics("prod"), "[__debezium-heartbeat _connect-offsets _schemas orders]")
	})
}

func TestACLWarning_needs_copied_ACLs_and_no_authorizer(t *testing.T) {
	for name, c := range map[string]struct {
		link               metadata.Link
		authorizer         string
		unenforced, anyone bool
	}{
		"no authorizer": {link: metadata.Link{Rights: true}, unenforced: true},
		"--forward":     {link: metadata.Link{Rights: true, Forward: true}, unenforced: true, anyone: true},
		"--no-acls":     {},
		"an authorizer": {link: metadata.Link{Rights: true, Forward: true},
			authorizer: "org.apache.kafka.metadata.authorizer.StandardAuthorizer"},
	} {
		s := New(Deps{Static: metadatatest.Static(t, "authorizer.class.name", c.authorizer)})
		warning := (&link{Link: c.link, Service: s}).aclWarning(metadatatest.Image(t, 1))
		expect.Equal(t, name, []bool{strings.Contains(warning, "not enforced"), strings.Contains(warning, "Anyone")},
			[]bool{c.unenforced, c.anyone})
	}
}
