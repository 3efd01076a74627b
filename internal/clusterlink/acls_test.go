package clusterlink

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/cluster/metadata/metadatatest"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

const lacksAuthorizerText = "the source has an authorizer and this cluster has none"

func (w *world) removeAuthorizer() {
	w.locked(func() { w.env.Static = metadatatest.Static(w.t, "default.replication.factor", "1") })
	for _, b := range w.brokers {
		b.restart()
	}
	w.settle()
}

func TestStart_rejects_forwarding_that_may_bypass_the_authorizer_of_the_source(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.removeAuthorizer()
		start := func() error {
			return w.service().Start(t.Context(), "prod", Start{From: []string{"s1"}, Forward: true})
		}
		w.wantError(start(), lacksAuthorizerText, "--no-acls")
		w.source.denyCluster = true
		w.wantError(start(), lacksAuthorizerText)
		w.source.denyCluster, w.source.missing = false, []kmsg.Key{kmsg.DescribeACLs}
		w.wantError(start(), "whether the source has one is unknown", "--no-acls")
		w.source.missing, w.source.noAuthorizer = nil, true
		testkit.Check(t, start())
		testkit.Check(t, w.promote(Promote{}))
	})
}

func TestLink_without_an_authorizer_needs_no_acls_to_forward_and_promote(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.removeAuthorizer()
		w.start(Start{})
		w.wantError(w.update(Update{Forward: new(true)}), lacksAuthorizerText)
		w.wantError(w.promote(Promote{}), "would differ", lacksAuthorizerText, "--no-acls")
		testkit.Check(t, w.update(Update{Forward: new(true), NoACLs: new(true)}))
		w.wantError(w.update(Update{NoACLs: new(false)}), lacksAuthorizerText)
		testkit.Check(t, w.promote(Promote{}))
	})
}

func TestLink_that_already_forwards_is_checked_only_after_a_restore(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.start(Start{Forward: true})
		w.removeAuthorizer()
		testkit.Check(t, w.update(Update{Properties: &map[string]string{"client.rack": "a"}}))
		testkit.Check(t, w.resume())
		w.restore()
		w.wantError(w.resume(), lacksAuthorizerText)
		testkit.Check(t, w.update(Update{Forward: new(false)}))
		testkit.Check(t, w.resume())
	})
}
