package diff

import (
	"fmt"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// The cases are written for the latest Kafka. With -older, a request is sent in the oracle's highest version if its own
// is higher. A case is skipped if it is about such a version, or needs an API that the oracle doesn't have.

// labelSkipped is the label of the step that ends a skipped case.
const labelSkipped = "(skipped)"

// maxVersions has the highest version of each API of an older oracle. It is nil for the latest.
type maxVersions map[int16]int16

// fetchMaxVersions requests the versions of a side.
func fetchMaxVersions(s side, timeout time.Duration) (maxVersions, error) {
	versions := maxVersions{}
	steps := newT(s, "versions", newSeed(), timeout, time.Now()).run(Case{Run: func(t *T) {
		t.Until("versions", time.Minute, func() bool {
			resp, ok := Try(t.Dial(), "versions", 0, kmsg.NewPtrApiVersionsRequest())
			for i := 0; ok && i < len(resp.ApiKeys); i++ {
				versions[resp.ApiKeys[i].ApiKey] = resp.ApiKeys[i].MaxVersion
			}
			return ok
		})
	}})
	if len(versions) == 0 {
		return nil, fmt.Errorf("no ApiVersions response from %s: %v", s.Nodes[0], steps)
	}
	if before40(versions) { // these are advertised, but disabled by default
		delete(versions, int16(kmsg.ConsumerGroupHeartbeat))
		delete(versions, int16(kmsg.ConsumerGroupDescribe))
	}
	return versions, nil
}

// before40 reports whether the versions are those of a release before 4.0, which added Metadata v13.
func before40(versions maxVersions) bool {
	return versions != nil && versions[int16(kmsg.Metadata)] < 13
}

// Has reports whether the oracle has a version of an API that the latest Kafka has.
func (t *T) Has(key kmsg.Key, version int16) bool {
	if t.side.Older == nil {
		return true
	}
	highest, ok := t.side.Older[int16(key)]
	return ok && version <= highest
}

// Skip ends a case that doesn't apply to the oracle.
func (t *T) Skip(reason string) {
	t.add(Step{Label: labelSkipped, Outcome: reason}, true)
	panic(stop{})
}

// Require skips the case unless the oracle has a version of an API.
func (t *T) Require(key kmsg.Key, version int16) {
	if !t.Has(key, version) {
		t.Skip(fmt.Sprintf("the oracle has no %s v%d", key.Name(), version))
	}
}

// versionFor returns the version in which a request is sent.
func (t *T) versionFor(key, version int16) int16 {
	if t.Has(kmsg.Key(key), version) {
		return version
	}
	highest, ok := t.side.Older[key]
	underTest := t.quiet == 0 && t.about != nil && *t.about == version
	if !ok || underTest {
		t.Require(kmsg.Key(key), version)
	}
	return highest
}

// areaAPIs has the areas whose cases all need an API, although their set-up may wait for it without sending it.
var areaAPIs = map[string]kmsg.Key{"NGRP": kmsg.ConsumerGroupHeartbeat, "SHARE": kmsg.ShareFetch,
	"SHST": kmsg.ReadShareGroupState, "STRM": kmsg.StreamsGroupHeartbeat}

// skipsEntirely returns why a case isn't even started, or "".
func (versions maxVersions) skipsEntirely(c Case) string {
	if versions == nil {
		return ""
	}
	if key, needed := areaAPIs[c.area()]; needed {
		if _, ok := versions[int16(key)]; !ok {
			return "the oracle has no " + key.Name()
		}
	}
	if strings.HasPrefix(c.Name, "CFG/broker_key") || strings.HasPrefix(c.Name, "CFG/broker_all") {
		return "kbroker has the broker settings of the latest release"
	}
	return ""
}

// skipReason returns why a case was skipped, or "".
func skipReason(steps []Step) string {
	if len(steps) == 0 || steps[len(steps)-1].Label != labelSkipped {
		return ""
	}
	return steps[len(steps)-1].Outcome
}
