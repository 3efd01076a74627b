package handlers

import (
	"fmt"
	"slices"
	"testing"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// describeMany describes n resources of one type in one request, and returns how many of them have each error code.
func (b *adminBroker) describeMany(kind int8, n int, name func(int) string) map[int16]int {
	req := kmsg.NewPtrDescribeConfigsRequest()
	for i := range n {
		req.Resources = append(req.Resources, describeRequest(kind, name(i)).Resources...)
	}
	codes := map[int16]int{}
	for _, row := range ask[*kmsg.DescribeConfigsResponse](b, 4, req).Resources {
		codes[row.ErrorCode]++
	}
	return codes
}

func TestDescribeConfigs_limits_only_the_configs_of_repeated_resources(t *testing.T) {
	b := startAdmin(t)
	n := maxRepeatedConfigs/len(b.describe(metadata.ResourceGroup, "g")) + 10
	expect.Equal(t, "error codes of different groups",
		b.describeMany(metadata.ResourceGroup, n, func(i int) string { return fmt.Sprint("group-", i) }), map[int16]int{0: n})
	expect.Equal(t, "error codes of one group",
		b.describeMany(metadata.ResourceGroup, n, func(int) string { return "group" }),
		map[int16]int{0: n - 8, kerr.PolicyViolation.Code: 8})
	expect.Equal(t, "the broker with a padded ID", resourceID(metadata.ResourceBroker, "01"),
		resourceID(metadata.ResourceBroker, "1"))
}

func TestConfigsResponse_is_what_kmsg_encodes_and_shares_the_defaults(t *testing.T) {
	const resources, overridden = 1000, 20
	var rows []configRow
	for i := range 40 {
		rows = append(rows, configRow{Name: fmt.Sprint("config.number.", i), Value: text("value"), ReadOnly: i%2 == 0,
			IsSensitive: i%3 == 0, Source: 5, ConfigType: 2, Documentation: text("A sentence."),
			IsDefault:      i%5 == 0,
			ConfigSynonyms: []kmsg.DescribeConfigsResponseResourceConfigConfigSynonym{{Name: "synonym", Source: 4}}})
	}
	for version := range int16(5) {
		want := kmsg.DescribeConfigsResponse{Version: version}
		defaults, response := encodeDefaults(version, rows), newConfigsResponse(version, resources)
		for i := range resources {
			own := slices.Clone(rows)
			own[overridden].Value = text(fmt.Sprint(i))
			var configs configList
			for n, row := range own {
				if n == overridden {
					configs.add(version, row)
				} else {
					configs.addShared(defaults[row.Name])
				}
			}
			name := fmt.Sprint("topic-", i)
			response.add(kmsg.DescribeConfigsRequestResource{ResourceType: 2, ResourceName: name}, 0, "", configs)
			want.Resources = append(want.Resources, kmsg.DescribeConfigsResponseResource{ErrorMessage: text(""),
				ResourceType: 2, ResourceName: name, Configs: own})
		}

		body := response.finish()
		var got []byte
		for _, chunk := range body.Chunks {
			got = append(got, chunk.Bytes...)
		}
		expect.Equal(t, fmt.Sprint("version ", version, " is equal"), slices.Equal(got, want.AppendTo(nil)), true)
		if !body.Repetitive || body.AllocatedBytes > 100*resources || len(body.Chunks) > 4*resources+1 {
			t.Errorf("version %d: %d bytes in %d chunks were allocated for a response of %d", version, body.AllocatedBytes,
				len(body.Chunks), len(got))
		}
	}
}
