package handlers

import (
	"fmt"
	"strings"
	"testing"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/share/sharecoord"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"
)

func apiVersionsOf(name, version string) *kmsg.ApiVersionsRequest {
	req := kmsg.NewPtrApiVersionsRequest()
	req.ClientSoftwareName, req.ClientSoftwareVersion = name, version
	return req
}

// ranges returns the lowest and highest version of each API in a response, by key.
func ranges(resp *kmsg.ApiVersionsResponse) map[int16][2]int16 {
	out := map[int16][2]int16{}
	for _, k := range resp.ApiKeys {
		out[k.ApiKey] = [2]int16{k.MinVersion, k.MaxVersion}
	}
	return out
}

func TestApiVersions_AV_02_AV_03_AV_15_every_version_lists_the_table(t *testing.T) {
	bubble(t, func(t *testing.T, b *dataBroker) {
		want := map[int16][2]int16{}
		for _, a := range APIs() {
			if !a.Unadvertised {
				want[int16(a.Key)] = [2]int16{a.AdvertisedMin, a.Max}
			}
		}
		for v := int16(0); v <= 5; v++ {
			resp := do[*kmsg.ApiVersionsResponse](b.client, v, apiVersionsOf("test", "1.0"))
			got := ranges(resp)

			what := fmt.Sprintf("ApiVersions v%d", v)
			expect.ErrorCode(t, what, resp.ErrorCode, nil)
			expect.Equal(t, what+": throttle time", resp.ThrottleMillis, 0)
			expect.Equal(t, what+": version ranges by API key", got, want)
			expect.Equal(t, what+": entries, one for each API key", len(resp.ApiKeys), len(got))
			for _, hidden := range []int16{4, 5, 6, 7, 52, 53, 54, 56, 58, 59, 62, 63, 67, 70, 73, 82} {
				if _, ok := got[hidden]; ok {
					t.Errorf("%s lists API key %d, which Kafka's broker listeners omit", what, hidden)
				}
			}
			expect.Equal(t, what+": lowest version of Produce", got[int16(kmsg.Produce)][0], 0)
			expect.Equal(t, what+": lowest version of JoinGroup", got[int16(kmsg.JoinGroup)][0], 0)
		}
	})
}

func TestApiVersions_AV_05_ranges_are_those_of_the_latest_kafka(t *testing.T) {
	latest, oldest := kversion.V4_4_0(), kversion.V4_0_0()
	for _, a := range APIs() {
		if most, ok := latest.LookupMaxKeyVersion(int16(a.Key)); ok {
			expect.Equal(t, "highest version of "+a.Key.Name()+", as in Kafka 4.4", a.Max, most)
		} else if !a.Unadvertised {
			t.Errorf("%s is advertised, although Kafka 4.4 doesn't have it", a.Key.Name())
		}

		// A client with fixed versions may use any version of the Kafka releases that it knows. The version ranges must
		// therefore have no gaps, and must start no later than in those releases.
		if most, ok := oldest.LookupMaxKeyVersion(int16(a.Key)); ok && a.Min > most {
			t.Errorf("lowest version of %s: got %d, want at most %d, the highest of Kafka 4.0", a.Key.Name(), a.Min, most)
		}
	}
}

func TestApiVersions_AV_01_an_unknown_version_gets_the_supported_versions(t *testing.T) {
	bubble(t, func(t *testing.T, b *dataBroker) {
		for _, v := range []int16{6, 99, 32767} {
			req := apiVersionsOf("test", "1.0")
			req.SetVersion(v)
			if _, err := b.client.conn.Write(kmsg.NewRequestFormatter().AppendRequest(nil, req, 77)); err != nil {
				t.Fatal(err)
			}
			resp := kmsg.NewPtrApiVersionsResponse()
			testkit.Check(t, resp.ReadFrom(b.client.frame()[4:]))
			expect.ErrorCode(t, fmt.Sprintf("ApiVersions v%d", v), resp.ErrorCode, kerr.UnsupportedVersion)
			expect.Equal(t, fmt.Sprintf("ApiVersions v%d: version ranges", v), ranges(resp), map[int16][2]int16{18: {0, 5}})
		}

		resp := do[*kmsg.ApiVersionsResponse](b.client, 3, apiVersionsOf("test", "1.0"))
		expect.ErrorCode(t, "ApiVersions v3 after unknown versions", resp.ErrorCode, nil)
	})
}

func TestApiVersions_AV_07_invalid_software_names_and_versions_are_rejected(t *testing.T) {
	bubble(t, func(t *testing.T, b *dataBroker) {
		bad := kerr.InvalidRequest
		for name, code := range map[string]*kerr.Error{
			"a": nil, "7": nil, "apache-kafka-java": nil, "1.2.3-SNAPSHOT": nil, "a..b--c": nil, strings.Repeat("a", 200): nil,
			"": bad, "-": bad, "a-": bad, "-a": bad, ".a": bad, "a.": bad, "a b": bad, "a_b": bad, "ä": bad, "a\x00b": bad,
			"a\n": bad,
		} {
			for v := int16(0); v <= 5; v++ {
				want := code
				if v < 3 {
					want = nil // these versions don't have the field
				}
				for _, req := range []*kmsg.ApiVersionsRequest{apiVersionsOf(name, "1"), apiVersionsOf("x", name)} {
					resp := do[*kmsg.ApiVersionsResponse](b.client, v, req)
					what := fmt.Sprintf("ApiVersions v%d of software %q, version %q", v, req.ClientSoftwareName,
						req.ClientSoftwareVersion)
					expect.ErrorCode(t, what, resp.ErrorCode, want)
					expect.Equal(t, what+": API keys are listed", len(resp.ApiKeys) > 0, want == nil)
				}
			}
		}
	})
}

func TestApiVersions_AV_08_AV_09_AV_10_AV_18_lists_supported_and_finalized_features(t *testing.T) {
	bubble(t, func(t *testing.T, b *dataBroker) {
		for v := int16(3); v <= 5; v++ {
			resp := do[*kmsg.ApiVersionsResponse](b.client, v, apiVersionsOf("test", "1"))
			supported, finalized := map[string][2]int16{}, map[string][2]int16{}
			for _, f := range resp.SupportedFeatures {
				supported[f.Name] = [2]int16{f.MinVersion, f.MaxVersion}
			}
			for _, f := range resp.FinalizedFeatures {
				finalized[f.Name] = [2]int16{f.MinVersionLevel, f.MaxVersionLevel}
			}

			what := fmt.Sprintf("ApiVersions v%d", v)
			expect.Equal(t, what+": finalized features epoch", resp.FinalizedFeaturesEpoch, int64(b.node.Image().Index))
			if resp.FinalizedFeaturesEpoch <= 0 {
				t.Errorf("%s: finalized features epoch: got %d, want a positive one", what, resp.FinalizedFeaturesEpoch)
			}
			expect.Equal(t, what+": ZkMigrationReady", resp.ZkMigrationReady, false)

			wantSupported, wantFinalized := map[string][2]int16{}, map[string][2]int16{}
			for _, f := range metadata.SupportedFeatures() {
				if f.Min > 0 || v >= 4 {
					wantSupported[f.Name] = [2]int16{f.Min, f.Max}
				}
				if level := b.node.Image().Features()[f.Name]; level > 0 {
					wantFinalized[f.Name] = [2]int16{level, level}
				}
			}
			expect.Equal(t, what+": supported features", supported, wantSupported)
			expect.Equal(t, what+": finalized features", finalized, wantFinalized)
			expect.Equal(t, what+": supported levels of metadata.version", supported["metadata.version"], [2]int16{7, 33})
		}

		// A feature that is downgraded to level 0 is no longer listed as finalized.
		b.change(func(*metadata.Image) []metadata.Record {
			return []metadata.Record{metadata.FeatureRecord{Name: metadata.FeatureEligibleLeaderReplicas, Level: 0}}
		})
		for _, f := range do[*kmsg.ApiVersionsResponse](b.client, 4, apiVersionsOf("test", "1")).FinalizedFeatures {
			if f.Name == metadata.FeatureEligibleLeaderReplicas {
				t.Errorf("%s after a downgrade to 0: got it finalized at %d, want it omitted", f.Name, f.MaxVersionLevel)
			}
		}
	})
}

func TestApiVersions_AV_16_a_client_that_expects_another_cluster_or_node_is_rejected(t *testing.T) {
	bubble(t, func(t *testing.T, b *dataBroker) {
		ours, other := b.node.Image().ClusterID, "another-cluster-entirely"
		for _, c := range []struct {
			name    string
			cluster *string
			node    int32
			code    *kerr.Error
		}{
			{"no cluster or node", nil, -1, nil},
			{"this node", &ours, 1, nil},
			{"another cluster", &other, 1, kerr.RebootstrapRequired},
			{"another node", &ours, 2, kerr.RebootstrapRequired},
			{"a cluster without a node", &ours, -1, kerr.InvalidRequest},
			{"a node without a cluster", nil, 1, kerr.InvalidRequest},
		} {
			req := apiVersionsOf("test", "1")
			req.ClusterID, req.NodeID = c.cluster, c.node
			resp := do[*kmsg.ApiVersionsResponse](b.client, 5, req)
			expect.ErrorCode(b.t, "ApiVersions v5 for "+c.name, resp.ErrorCode, c.code)
			expect.ErrorCode(b.t, "ApiVersions v4 for "+c.name, do[*kmsg.ApiVersionsResponse](b.client, 4, req).ErrorCode, nil)
		}
	})
}

func TestApiVersions_AV_06_may_come_first_and_again(t *testing.T) {
	bubble(t, func(t *testing.T, b *dataBroker) {
		c := b.dial()
		for i := range 3 {
			resp := do[*kmsg.ApiVersionsResponse](c, 3, apiVersionsOf("test", "1"))
			expect.ErrorCode(t, fmt.Sprintf("ApiVersions request %d of a connection", i+1), resp.ErrorCode, nil)
		}
	})
}

// Every version of every API is decoded, handled, and gets a response. The response has the bytes that kmsg writes, the
// response header of its version, and a throttle time of 0 if the version has one.
func TestAPIs_AV_04_CONN_03_CONN_21_every_version_of_the_table_gets_a_response(t *testing.T) {
	bubble(t, func(t *testing.T, b *dataBroker) {
		b.h.LogDirs = func() []LogDir { return nil }
		b.h.ShareCoordinator = sharecoord.Requests{}
		for _, a := range APIs() {
			if closesOnDefaults[a.Key] || needsGroups[a.Key] {
				continue
			}
			for v := a.Min; v <= a.Max; v++ {
				req := kmsg.RequestForKey(int16(a.Key))
				switch r := req.(type) {
				case *kmsg.ProduceRequest:
					r.Acks = 1
				case *kmsg.ApiVersionsRequest:
					r.ClientSoftwareName, r.ClientSoftwareVersion = "test", "1"
				case *kmsg.FetchRequest:
					r.MaxWaitMillis = 0
				}
				resp := do[kmsg.Response](b.client, v, req)

				what := fmt.Sprintf("response to %s v%d", a.Key.Name(), v)
				expect.Equal(t, what+": API key", resp.Key(), int16(a.Key))
				expect.Equal(t, what+": version", resp.GetVersion(), v)
				if throttled, ok := resp.(kmsg.ThrottleResponse); ok {
					millis, _ := throttled.Throttle()
					expect.Equal(t, what+": throttle time", millis, 0)
				}
			}
		}
	})
}

// closesOnDefaults lists the APIs for which an empty request closes the connection, as in Kafka (ACL-14).
var closesOnDefaults = map[kmsg.Key]bool{kmsg.DescribeACLs: true}

// needsGroups has the APIs of the group coordinator, which has its own tests.
var needsGroups = map[kmsg.Key]bool{
	kmsg.OffsetCommit: true, kmsg.OffsetFetch: true, kmsg.JoinGroup: true, kmsg.Heartbeat: true, kmsg.LeaveGroup: true,
	kmsg.SyncGroup:      true,
	kmsg.DescribeGroups: true, kmsg.ListGroups: true, kmsg.DeleteGroups: true, kmsg.OffsetDelete: true,
	kmsg.FindCoordinator: true,
	kmsg.AddOffsetsToTxn: true, kmsg.TxnOffsetCommit: true,
	kmsg.ConsumerGroupHeartbeat: true, kmsg.ConsumerGroupDescribe: true,
	kmsg.ShareGroupHeartbeat: true, kmsg.ShareGroupDescribe: true, kmsg.DescribeShareGroupOffsets: true,
	kmsg.AlterShareGroupOffsets: true, kmsg.DeleteShareGroupOffsets: true,
	kmsg.StreamsGroupHeartbeat: true, kmsg.StreamsGroupDescribe: true,
}
