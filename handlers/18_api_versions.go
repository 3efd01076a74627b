package handlers

import (
	"maps"
	"slices"

	"github.com/kbroker/kbroker/internal/config"
	"github.com/kbroker/kbroker/wire"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// ApiVersions, v0 to v5. A client may send it as its first request, and may repeat it later. A request with an
// unsupported version gets a v0 response that lists the supported versions (rule AV-01 in kafka-rules.md). v3 added the
// client software name and version, and the features. v5 added the cluster ID and node ID that the client expects
// (KIP-1242).

// featuresWithMinZero is the first version in which clients accept a feature whose minimum level is 0 (KAFKA-17492).
const featuresWithMinZero = 4

func (h *Handlers) apiVersions(r *wire.Request) {
	resp, release := kmsg.NewPtrApiVersionsResponse(), h.release(r)
	if r.UnsupportedVersion {
		resp.ErrorCode = kerr.UnsupportedVersion.Code
		for _, k := range h.advertisedIn(release) {
			if k.ApiKey == int16(kmsg.ApiVersions) {
				resp.ApiKeys = append(resp.ApiKeys, k)
			}
		}
		r.Reply(resp)
		return
	}
	req := r.Body.(*kmsg.ApiVersionsRequest)
	resp.Version = r.Version
	if code := h.checkApiVersions(r, req); code != 0 {
		resp.ErrorCode = code
		h.rejectApiVersions(r, resp)
		return
	}
	resp.ApiKeys = h.advertisedIn(release)
	img := h.Metadata.Image()
	for _, name := range slices.Sorted(maps.Keys(featureChanges)) { // see rule AV-10 in kafka-rules.md
		f, ok := featureIn(release, name)
		if ok && (f.min > 0 || r.Version >= featuresWithMinZero) {
			sf := kmsg.NewApiVersionsResponseSupportedFeature()
			sf.Name, sf.MinVersion, sf.MaxVersion = name, f.min, f.max
			resp.SupportedFeatures = append(resp.SupportedFeatures, sf)
		}
		if level := visibleLevel(release, name, img.Features()[name]); level > 0 { // see rule AV-09 in kafka-rules.md
			ff := kmsg.NewApiVersionsResponseFinalizedFeature()
			ff.Name, ff.MinVersionLevel, ff.MaxVersionLevel = name, level, level
			resp.FinalizedFeatures = append(resp.FinalizedFeatures, ff)
		}
	}
	resp.FinalizedFeaturesEpoch = int64(img.Index)
	r.Reply(resp)
}

// release returns the Kafka release to emulate for a request (--kafka-version). Inter-broker requests always use the
// latest release.
func (h *Handlers) release(r *wire.Request) config.KafkaVersion {
	if r.Internal() {
		return config.LatestKafka
	}
	return h.Static.KafkaVersion()
}

// advertisedIn returns the APIs and versions that ApiVersions lists for a Kafka release.
func (h *Handlers) advertisedIn(release config.KafkaVersion) []kmsg.ApiVersionsResponseApiKey {
	latest := h.advertised()
	keys := latest[:0]
	for _, k := range latest {
		if a, ok := h.table[k.ApiKey].forRelease(release); ok {
			k.MinVersion, k.MaxVersion = a.AdvertisedMin, a.Max
			keys = append(keys, k)
		}
	}
	return keys
}

// checkApiVersions returns an error code if the request is invalid, and otherwise 0.
func (h *Handlers) checkApiVersions(r *wire.Request, req *kmsg.ApiVersionsRequest) int16 {
	if r.Version >= 3 && !(validSoftware(req.ClientSoftwareName) && validSoftware(req.ClientSoftwareVersion)) {
		return kerr.InvalidRequest.Code // see rule AV-07 in kafka-rules.md
	}
	if r.Version < 5 {
		return 0
	}
	// The client must send both the cluster ID and the node ID, or neither. IDs that it sends must match this broker's
	// (AV-16).
	id, node := req.ClusterID, req.NodeID
	switch {
	case id == nil && node == -1:
		return 0
	case id == nil || node == -1:
		return kerr.InvalidRequest.Code
	case *id != h.Metadata.Image().ClusterID || node != h.NodeID:
		return kerr.RebootstrapRequired.Code
	}
	return 0
}

// validSoftware reports whether s is a valid client software name or version: it consists of letters, digits, dashes
// and dots, and starts and ends with a letter or digit.
func validSoftware(s string) bool {
	alphanumeric := func(c byte) bool {
		return ('a' <= c && c <= 'z') || ('A' <= c && c <= 'Z') || ('0' <= c && c <= '9')
	}
	if s == "" || !alphanumeric(s[0]) || !alphanumeric(s[len(s)-1]) {
		return false
	}
	for i := range len(s) {
		if !alphanumeric(s[i]) && s[i] != '-' && s[i] != '.' {
			return false
		}
	}
	return true
}
