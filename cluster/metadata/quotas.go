package metadata

import (
	"iter"
	"maps"
	"math"
	"net/netip"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
)

// Client quotas are stored as configs of a private resource type, which DescribeConfigs doesn't expose. Older brokers
// preserve them.
//
// Each resource is a quota entity, and each of its configs is a quota: the key is Kafka's name of the quota, the value
// a decimal number as strconv writes it in format 'g' ("12.5", "1e+09"). The resource's name has the entity's parts,
// joined by '&' in the order client-id, ip, user. A part is its type, then '=' and the URL-encoded name; the default
// entity has neither '=' nor name:
//
//	user=alice                     the user alice
//	client-id=my+app&user=alice    alice's clients with client ID "my app"
//	client-id&user                 the default client ID of the default user
//	ip=10.1.2.3                    an address

var quotaTable = &table[float64]{kind: resourceQuota,
	encode: func(v float64) string { return strconv.FormatFloat(v, 'g', -1, 64) },
	decode: func(c storedConfig) (float64, bool) {
		v, err := strconv.ParseFloat(c.text, 64)
		return v, err == nil
	}}

// maxQuotaEntities is how many entities may have quotas.
const maxQuotaEntities = 100_000

// The supported quotas, with Kafka's names.
const (
	ProducerByteRate       = "producer_byte_rate"
	ConsumerByteRate       = "consumer_byte_rate"
	RequestPercentage      = "request_percentage"
	ControllerMutationRate = "controller_mutation_rate"
	ConnectionCreationRate = "connection_creation_rate" // the only quota for IP entities
)

// The entity types.
const (
	QuotaUser     = "user"
	QuotaClientID = "client-id"
	QuotaIP       = "ip"
)

// QuotaEntity is the user, client ID or IP address that a quota applies to.
type QuotaEntity struct{ User, ClientID, IP QuotaPart }

// QuotaPart is one component of a quota entity.
type QuotaPart struct {
	// Given is false if the entity has no such part.
	Given bool
	// Name is empty for the default entity, which applies wherever there is no specific quota.
	Name string
}

// Parts lists the parts that the entity has, with their types.
func (e QuotaEntity) Parts() iter.Seq2[string, QuotaPart] {
	return func(yield func(string, QuotaPart) bool) {
		_ = (!e.ClientID.Given || yield(QuotaClientID, e.ClientID)) && (!e.IP.Given || yield(QuotaIP, e.IP)) &&
			(!e.User.Given || yield(QuotaUser, e.User))
	}
}

// part returns the entity's part of a type, nil for an unknown type.
func (e *QuotaEntity) part(kind string) *QuotaPart {
	switch kind {
	case QuotaUser:
		return &e.User
	case QuotaClientID:
		return &e.ClientID
	case QuotaIP:
		return &e.IP
	}
	return nil
}

func (e QuotaEntity) resource() ConfigResource {
	var parts []string
	for kind, p := range e.Parts() {
		if p.Name != "" {
			kind += "=" + url.QueryEscape(p.Name)
		}
		parts = append(parts, kind)
	}
	return resourceQuota.named(strings.Join(parts, "&"))
}

// QuotaEntityOf returns the entity whose quotas are stored as the configs of a resource. ok is false if the resource
// is something else.
func QuotaEntityOf(r ConfigResource) (e QuotaEntity, ok bool) {
	if !r.is(resourceQuota) {
		return e, false
	}
	for text := range strings.SplitSeq(r.Name, "&") {
		kind, name, _ := strings.Cut(text, "=")
		name, err := url.QueryUnescape(name)
		p := e.part(kind)
		if p == nil || err != nil {
			return QuotaEntity{}, false // a later version of kbroker wrote this entity
		}
		*p = QuotaPart{Given: true, Name: name}
	}
	return e, true
}

// Quota returns an entity's quotas by name, nil if it has none.
func (i *Image) Quota(e QuotaEntity) map[string]float64 { return i.quotaValues(e.resource().Name) }

// quotas ranges over all entities that have quotas, in no particular order.
func (i *Image) quotas() iter.Seq2[QuotaEntity, map[string]float64] {
	return func(yield func(QuotaEntity, map[string]float64) bool) {
		for name := range i.rowsOf(resourceQuota) {
			if e, ok := QuotaEntityOf(resourceQuota.named(name)); ok && !yield(e, i.quotaValues(name)) {
				return
			}
		}
	}
}

func (i *Image) quotaValues(entity string) map[string]float64 {
	if values := maps.Collect(quotaTable.in(i, entity)); len(values) > 0 {
		return values
	}
	return nil
}

// AlterClientQuotas changes client quotas, atomically per entity. The result is []*APIError, one per entity in request
// order, and nil on success.
type AlterClientQuotas struct {
	Entities     []QuotaAlteration
	ValidateOnly bool `json:",omitempty"`
}

// QuotaAlteration holds the quota changes for one entity.
type QuotaAlteration struct {
	Entity  []QuotaEntityPart
	Changes []QuotaChange
}

// QuotaEntityPart is an entity component as it appears in a request. Name is nil for the default entity.
type QuotaEntityPart struct {
	Type string
	Name *string `json:",omitempty"`
}

// QuotaChange sets a quota, or removes it if Value is nil. The value is finite.
type QuotaChange struct {
	Key   string
	Value *float64 `json:",omitempty"`
}

// Decide returns the records that change the quotas.
func (op AlterClientQuotas) Decide(img *Image, _ Env) (Decision, error) {
	results := make([]*APIError, len(op.Entities))
	entities := make([]QuotaEntity, len(op.Entities))
	for i, a := range op.Entities {
		entities[i], results[i] = quotaEntity(a.Entity)
	}
	first := map[QuotaEntity]int{}
	d := Decision{Result: results}
	remaining := -1 // how many more entities are allowed; computed when needed
	for i, a := range op.Entities {
		if results[i] != nil {
			continue
		}
		// As in Kafka, if an entity is listed twice, its first entry is applied, although the response reports an error.
		if before, twice := first[entities[i]]; twice {
			results[i] = NewAPIError(kerr.InvalidRequest, "Ignoring duplicate entity %s", entities[i].resource().Name)
			results[before] = results[i]
			continue
		}
		first[entities[i]] = i
		r := entities[i].resource()
		current := img.Configs(r)
		var records []Record
		if records, results[i] = quotaRecords(r, current, entities[i].IP.Given, a.Changes); results[i] != nil {
			continue
		}
		if len(current) == 0 && len(records) > 0 {
			if remaining < 0 {
				remaining = max(0, maxQuotaEntities-img.numOf(resourceQuota))
			}
			if remaining == 0 {
				results[i] = NewAPIError(kerr.PolicyViolation, "The limit of %d entities with quotas has been reached.",
					maxQuotaEntities)
				continue
			}
			remaining--
		}
		d.Records = append(d.Records, records...)
	}
	if op.ValidateOnly {
		d.Records = nil
	}
	return d, nil
}

// maxQuotaName is the maximum length in bytes of a user name or client ID in a quota entity.
const maxQuotaName = 32767

// QuotaEntity returns the entity whose quotas are altered. valid is false if its parts don't form one.
func (a QuotaAlteration) QuotaEntity() (e QuotaEntity, valid bool) {
	e, rejected := quotaEntity(a.Entity)
	return e, rejected == nil
}

func quotaEntity(parts []QuotaEntityPart) (e QuotaEntity, _ *APIError) {
	if len(parts) == 0 {
		return e, NewAPIError(kerr.InvalidRequest, "Invalid empty client quota entity")
	}
	for _, part := range parts {
		p := e.part(part.Type)
		switch {
		case p == nil:
			return e, NewAPIError(kerr.InvalidRequest, "Unhandled client quota entity type: %s", part.Type)
		case p.Given:
			return e, NewAPIError(kerr.InvalidRequest, "Invalid client quota entity, duplicate entity entry %s", part.Type)
		case part.Name != nil && *part.Name == "":
			return e, NewAPIError(kerr.InvalidRequest, "Empty %s not supported", part.Type)
		case part.Name != nil && len(*part.Name) > maxQuotaName:
			return e, NewAPIError(kerr.InvalidRequest, "The %s name in the quota entity is longer than %d bytes", part.Type,
				maxQuotaName)
		}
		p.Given = true
		if part.Name != nil {
			p.Name = *part.Name
		}
	}
	if !e.IP.Given {
		return e, nil
	}
	if e.User.Given || e.ClientID.Given {
		return e, NewAPIError(kerr.InvalidRequest,
			"Invalid quota entity combination, IP entity shouldnot be combined with User or ClientId")
	}
	if _, err := netip.ParseAddr(e.IP.Name); err != nil && e.IP.Name != "" {
		return e, NewAPIError(kerr.InvalidRequest, "%s is not a valid IP or resolvable host.", e.IP.Name)
	}
	return e, nil
}

// quotaLimits holds the maximum value of each integer quota, and 0 for the other quotas.
var quotaLimits = map[string]float64{
	ProducerByteRate: math.MaxInt64, ConsumerByteRate: math.MaxInt64, RequestPercentage: 0, ControllerMutationRate: 0,
	ConnectionCreationRate: math.MaxInt32,
}

// integerTolerance is how much the value of an integer quota may deviate from an integer, since clients send floating
// point numbers.
const integerTolerance = 1e-6

func quotaRecords(r ConfigResource, current map[string]string, ofIP bool, changes []QuotaChange) ([]Record, *APIError) {
	var records []Record
	changed := map[string]bool{}
	for _, c := range changes {
		if changed[c.Key] {
			return nil, NewAPIError(kerr.InvalidRequest, "Duplicate quota key %s", c.Key)
		}
		changed[c.Key] = true
		old, had := current[c.Key]
		if c.Value == nil {
			if had {
				records = append(records, ConfigRecord{Resource: r, Key: c.Key})
			}
			continue
		}
		if rejection := checkQuota(c.Key, *c.Value, ofIP); rejection != nil {
			return nil, rejection
		}
		if record := quotaTable.set(r.Name, c.Key, *c.Value); *record.Value != old {
			records = append(records, record)
		}
	}
	return records, nil
}

func checkQuota(key string, value float64, ofIP bool) *APIError {
	most, known := quotaLimits[key]
	switch {
	case !known || ofIP != (key == ConnectionCreationRate):
		return NewAPIError(kerr.InvalidRequest, "Invalid configuration key %s", key)
	case value <= 0:
		return NewAPIError(kerr.InvalidRequest, "Quota %s must be greater than 0", key)
	case most > 0 && value > most:
		kind := "a LONG"
		if most == math.MaxInt32 {
			kind = "an INT"
		}
		return NewAPIError(kerr.InvalidRequest, "Proposed value for %s is too large for %s.", key, kind)
	case most > 0 && math.Mod(value, 1) > integerTolerance:
		return NewAPIError(kerr.InvalidRequest, "%s cannot be a fractional value.", key)
	}
	return nil
}

// QuotaMatch is a filter component. It matches entities that have a component of this type with the given name. If Any
// is set, every name matches, including the default.
type QuotaMatch struct {
	Type string
	Any  bool
	// Name is the component's name, or empty for the default entity. It is ignored if Any is set.
	Name string
}

// DescribedQuota is an entity with its quotas.
type DescribedQuota struct {
	Entity QuotaEntity
	Values map[string]float64
}

// MatchingQuotas returns the entities that match all filter components, sorted. If strict is set, it omits entities
// with additional components. Each entity type may appear at most once in the filter.
func (i *Image) MatchingQuotas(matches []QuotaMatch, strict bool) []DescribedQuota {
	found := map[string]DescribedQuota{}
	for e, values := range i.quotas() {
		if e.matches(matches, strict) {
			found[e.resource().Name] = DescribedQuota{e, values}
		}
	}
	sorted := make([]DescribedQuota, 0, len(found))
	for _, name := range slices.Sorted(maps.Keys(found)) {
		sorted = append(sorted, found[name])
	}
	return sorted
}

func (e QuotaEntity) matches(matches []QuotaMatch, strict bool) bool {
	for _, m := range matches {
		part := e.part(m.Type)
		if part == nil || !part.Given {
			return false
		}
		if !m.Any && part.Name != m.Name {
			return false
		}
	}

	parts := 0
	for range e.Parts() {
		parts++
	}
	return !strict || parts == len(matches)
}
