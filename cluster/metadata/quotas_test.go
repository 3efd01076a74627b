package metadata

import (
	"fmt"
	"math"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp/cmpopts"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/released"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// entityParts writes an entity as type, name, type, name; the name "" is the default.
func entityParts(parts ...string) (entity []QuotaEntityPart) {
	for i := 0; i+1 < len(parts); i += 2 {
		p := QuotaEntityPart{Type: parts[i]}
		if parts[i+1] != "" {
			p.Name = &parts[i+1]
		}
		entity = append(entity, p)
	}
	return entity
}

func setQuota(key string, value float64, parts ...string) QuotaAlteration {
	return QuotaAlteration{Entity: entityParts(parts...), Changes: []QuotaChange{{Key: key, Value: &value}}}
}

func TestQuotas_are_stored_as_released_versions_store_them(t *testing.T) {
	op := AlterClientQuotas{Entities: []QuotaAlteration{
		setQuota(ProducerByteRate, 1<<20, "user", "alice"),
		setQuota(ConsumerByteRate, 1e9, "user", "alice", "client-id", "my app"),
		setQuota(RequestPercentage, 12.5, "client-id", "", "user", "CN=Zoë & Söhne,O=a=b"),
		setQuota(ControllerMutationRate, 0.1, "user", "", "client-id", "%41+&=<default>"),
		setQuota(RequestPercentage, math.MaxFloat64, "user", "", "client-id", ""),
		setQuota(ConsumerByteRate, 1, "user", ""),
		setQuota(ConsumerByteRate, 2, "client-id", ""),
		setQuota(ConsumerByteRate, 3, "client-id", "user"),
		setQuota(ConnectionCreationRate, 10, "ip", "2001:db8::1"),
		setQuota(ConnectionCreationRate, 5, "ip", ""),
	}}
	d, err := op.Decide(adminImage(t, 1), adminEnv())
	testkit.Check(t, err)
	var text strings.Builder
	for _, r := range d.Records {
		c := r.(ConfigRecord)
		fmt.Fprintf(&text, "%d %s %s %s\n", c.Resource.Type, c.Resource.Name, c.Key, *c.Value)
	}

	img := adminImage(t, 1)
	for line := range strings.Lines(string(released.Form(t, "client-quotas.txt", []byte(text.String())))) {
		f := strings.Fields(line)
		img, _ = mustApply(t, img, ConfigRecord{Resource: resourceQuota.named(f[1]), Key: f[2], Value: &f[3]})
	}

	for i, a := range op.Entities {
		e, rejection := quotaEntity(a.Entity)
		checkAPIError(t, fmt.Sprint("parsing entity ", i), rejection, nil, "")
		expect.Equal(t, fmt.Sprintf("%s of %+v", a.Changes[0].Key, e), img.Quota(e)[a.Changes[0].Key], *a.Changes[0].Value)
	}

	n := 0
	for e, values := range img.quotas() {
		n++
		if len(values) == 0 {
			t.Errorf("listed quotas of %+v: got none, want some", e)
		}
		expect.Equal(t, fmt.Sprintf("listed quotas of %+v", e), values, img.Quota(e))
	}
	expect.Equal(t, "listed entities", n, len(op.Entities))
}

func TestQuotas_QUOTA_01_an_invalid_request_is_rejected_and_changes_nothing(t *testing.T) {
	img := adminImage(t, 1)
	for name, c := range map[string]struct {
		QuotaAlteration
		message string
	}{
		"no entity":    {setQuota(ProducerByteRate, 1), "Invalid empty client quota entity"},
		"unknown type": {setQuota(ProducerByteRate, 1, "planet", "mars"), "Unhandled client quota entity type: planet"},
		"type twice":   {setQuota(ProducerByteRate, 1, "user", "a", "user", "b"), ""},
		"unknown key":  {setQuota("no_such", 1, "user", "a"), "Invalid configuration key no_such"},
		"an ip's key":  {setQuota(ConnectionCreationRate, 1, "user", "a"), ""},
		"a user's key": {setQuota(ProducerByteRate, 1, "ip", "10.1.2.3"), ""},
		"ip with user": {setQuota(ConnectionCreationRate, 1, "ip", "10.1.2.3", "user", "a"), ""},
		"no address":   {setQuota(ConnectionCreationRate, 1, "ip", "10.1.2"), ""},
		"zero":         {setQuota(ProducerByteRate, 0, "user", "a"), "Quota producer_byte_rate must be greater than 0"},
		"fraction": {setQuota(ProducerByteRate, 1.5, "user", "a"),
			"producer_byte_rate cannot be a fractional value."},
		"more than fits":   {setQuota(ProducerByteRate, 1e30, "user", "a"), ""},
		"more than an int": {setQuota(ConnectionCreationRate, 1e10, "ip", ""), ""},
		"long name":        {setQuota(ProducerByteRate, 1, "user", strings.Repeat("n", maxQuotaName+1)), ""},
	} {
		good := setQuota(ProducerByteRate, 5, "user", "bob")
		got, next := decide[[]*APIError](t, img, AlterClientQuotas{Entities: []QuotaAlteration{c.QuotaAlteration, good}})
		t.Run(name, func(t *testing.T) {
			checkAPIError(t, "the invalid entity", got[0], kerr.InvalidRequest, c.message)
			checkAPIError(t, "the valid entity beside it", got[1], nil, "")
			if all := next.MatchingQuotas(nil, false); len(all) != 1 || all[0].Entity.User.Name != "bob" {
				t.Errorf("quotas: got %+v, want only that of the user bob", all)
			}
		})
	}

	twice := AlterClientQuotas{Entities: []QuotaAlteration{setQuota(ProducerByteRate, 1, "user", "a", "client-id", ""),
		setQuota(ProducerByteRate, 2, "client-id", "", "user", "a")}}
	got, next := decide[[]*APIError](t, img, twice)
	checkAPIError(t, "first entry of a repeated entity", got[0], kerr.InvalidRequest, "")
	checkAPIError(t, "second entry of a repeated entity", got[1], kerr.InvalidRequest, "")
	if all := next.MatchingQuotas(nil, false); len(all) != 1 || all[0].Values[ProducerByteRate] != 1 {
		t.Errorf("quotas after a repeated entity: got %+v, want only the first entry's rate of 1, as in Kafka", all)
	}

	both := setQuota(ProducerByteRate, 1, "user", "c")
	both.Changes = append(both.Changes, both.Changes[0])
	got, _ = decide[[]*APIError](t, img, AlterClientQuotas{Entities: []QuotaAlteration{both}})
	checkAPIError(t, "a repeated key", got[0], kerr.InvalidRequest, "Duplicate quota key producer_byte_rate")

	got, next = decide[[]*APIError](t, img,
		AlterClientQuotas{ValidateOnly: true, Entities: []QuotaAlteration{setQuota(ProducerByteRate, 1, "user", "a")}})
	checkAPIError(t, "request with ValidateOnly", got[0], nil, "")
	expect.Equal(t, "quotas after ValidateOnly", next.MatchingQuotas(nil, false), nil, cmpopts.EquateEmpty())
}

func TestQuotas_QUOTA_11_are_found_by_their_parts_and_removed_by_null(t *testing.T) {
	img := adminImage(t, 1)
	set := AlterClientQuotas{Entities: []QuotaAlteration{
		setQuota(ProducerByteRate, 1, "user", "a"), setQuota(ProducerByteRate, 2, "user", "a", "client-id", "c"),
		setQuota(ProducerByteRate, 3, "user", "", "client-id", "c"), setQuota(ProducerByteRate, 4, "user", ""),
		setQuota(ConnectionCreationRate, 5, "ip", "::1"), setQuota(ProducerByteRate, 6, "client-id", "c")}}
	_, img = decide[[]*APIError](t, img, set)
	exactly := func(kind, name string) QuotaMatch { return QuotaMatch{Type: kind, Name: name} }
	for name, c := range map[string]struct {
		matches []QuotaMatch
		strict  bool
		want    string
	}{
		"everything":               {nil, false, "6 3 2 5 4 1"},
		"nothing":                  {nil, true, ""},
		"a user":                   {[]QuotaMatch{exactly("user", "a")}, false, "2 1"},
		"a user alone":             {[]QuotaMatch{exactly("user", "a")}, true, "1"},
		"the default user":         {[]QuotaMatch{exactly("user", "")}, false, "3 4"},
		"any user":                 {[]QuotaMatch{{Type: "user", Any: true}}, false, "3 2 4 1"},
		"a client id of any user":  {[]QuotaMatch{{Type: "user", Any: true}, exactly("client-id", "c")}, true, "3 2"},
		"an address":               {[]QuotaMatch{exactly("ip", "::1")}, true, "5"},
		"an address without quota": {[]QuotaMatch{exactly("ip", "::2")}, false, ""},
	} {
		got := ""
		for _, q := range img.MatchingQuotas(c.matches, c.strict) {
			for _, v := range q.Values {
				got += fmt.Sprint(" ", v)
			}
		}
		expect.Equal(t, "quota values that match "+name, strings.TrimSpace(got), c.want)
	}

	remove := AlterClientQuotas{Entities: []QuotaAlteration{{Entity: entityParts("user", "a"),
		Changes: []QuotaChange{{Key: ProducerByteRate}, {Key: ConsumerByteRate}}}}}
	got, img := decide[[]*APIError](t, img, remove)
	checkAPIError(t, "removing the quotas of user a", got[0], nil, "")
	left := img.MatchingQuotas([]QuotaMatch{exactly("user", "a")}, true)
	expect.Equal(t, "quotas of user a after their removal", left, nil, cmpopts.EquateEmpty())
}
