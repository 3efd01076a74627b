package kbrokertest_test

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/kbrokertest"
)

// A group protocol is disabled if its feature is disabled or if the broker config omits it. Share groups depend only on
// the feature.
func TestModernGroups_AV_12_disabled_protocols_return_UNSUPPORTED_VERSION(t *testing.T) {
	features := map[string]string{"consumer": "group.version", "share": "share.version", "streams": "streams.version"}
	for _, by := range []string{"feature", "setting"} {
		t.Run(by, func(t *testing.T) {
			options := []kbrokertest.Option{kbrokertest.Topic("t", 1)}
			if by == "setting" {
				options = append(options, kbrokertest.Set("group.coordinator.rebalance.protocols", "classic"))
			}
			k := newSettingsBroker(t, options...)
			k.coordinator(t, "g")
			cl := client(t, k.b)
			for _, g := range modernGroups(t, cl) {
				if by == "setting" && g.kind == "share" {
					continue
				}
				if by == "feature" {
					const unsafeDowngrade = 3
					req := kmsg.NewPtrUpdateFeaturesRequest()
					update := kmsg.NewUpdateFeaturesRequestFeatureUpdate()
					update.Feature, update.UpgradeType = features[g.kind], unsafeDowngrade
					req.FeatureUpdates = append(req.FeatureUpdates, update)
					if resp := ask[*kmsg.UpdateFeaturesResponse](t, cl, req); resp.ErrorCode != 0 {
						t.Fatalf("downgrading the feature %s: %v", features[g.kind], kerr.ErrorForCode(resp.ErrorCode))
					}
				}
				if _, code := g.beat("m", 0); code != kerr.UnsupportedVersion.Code {
					t.Errorf("joining a %s group: got error %v, want UNSUPPORTED_VERSION", g.kind, kerr.ErrorForCode(code))
				}
			}
		})
	}
}

func TestModernGroups_NGRP_25_SHARE_24_enforce_the_maximum_size(t *testing.T) {
	options := []kbrokertest.Option{kbrokertest.Topic("t", 1)}
	for _, kind := range []string{"consumer", "share", "streams"} {
		options = append(options, kbrokertest.Set("group."+kind+".max.size", "1"))
	}
	k := newSettingsBroker(t, options...)
	k.coordinator(t, "g")
	for _, g := range modernGroups(t, client(t, k.b)) {
		if _, code := g.beat("first", 0); code != 0 {
			t.Errorf("the first member of a %s group: got error %v, want none", g.kind, kerr.ErrorForCode(code))
		}
		if _, code := g.beat("second", 0); code != kerr.GroupMaxSizeReached.Code {
			t.Errorf("the second member of a %s group: got error %v, want GROUP_MAX_SIZE_REACHED",
				g.kind, kerr.ErrorForCode(code))
		}
	}
}

func TestModernGroups_SHARE_26_state_topic_is_created_with_its_configs(t *testing.T) {
	k := newSettingsBroker(t, kbrokertest.Topic("t", 1),
		kbrokertest.Set("share.coordinator.state.topic.num.partitions", "3"),
		kbrokertest.Set("share.coordinator.state.topic.segment.bytes", "2000000"))
	k.coordinator(t, "g")
	share := modernGroups(t, client(t, k.b))[1]
	until(t, "the member has its partition", func() bool {
		epoch, _ := share.beat("m", 0)
		return epoch > 0
	})
	k.hasInternal(t, "__share_group_state", 3, map[string]string{"segment.bytes": "2000000"})
}
