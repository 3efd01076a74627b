package metadata

import (
	"cmp"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/kbroker/kbroker/internal/base/mapkeys"
	"github.com/kbroker/kbroker/internal/config"
)

// ConfigOp is the operation of an incremental config change. It uses Kafka's codes.
type ConfigOp int8

const (
	ConfigSet      ConfigOp = 0
	ConfigDelete   ConfigOp = 1
	ConfigAppend   ConfigOp = 2
	ConfigSubtract ConfigOp = 3
)

var configOpNames = [...]string{"SET", "DELETE", "APPEND", "SUBTRACT"}

// ConfigChange changes one config of a resource. Op matters only for incremental alterations.
type ConfigChange struct {
	Key   string
	Op    ConfigOp
	Value *string
}

// ConfigAlteration holds the config changes for one resource.
type ConfigAlteration struct {
	Resource ConfigResource
	Changes  []ConfigChange
}

// AlterConfigs changes dynamic configs, atomically per resource. Incremental changes affect only the keys that they
// name; non-incremental ones replace all configs of the resource (KIP-339). The result is []*APIError, one per resource
// in request order, and nil for a resource that was changed. Logger configs aren't cluster metadata and are rejected.
//
// The controller knows neither the static configuration of the broker that received the request nor the client's
// principal. The receiving broker therefore runs the checks that need them (ValidatedLocally and Authorized), and sends
// the errors to the controller in LocalErrors.
type AlterConfigs struct {
	Resources    []ConfigAlteration
	Incremental  bool
	ValidateOnly bool
	// NodeID is the broker that received the request. Per-broker configs can only be changed through that broker.
	NodeID int32
	// LocalErrors holds the errors that the receiving broker found, one per entry of Resources. It is nil if there are
	// none.
	LocalErrors []*APIError `json:"Refused"`
}

// ValidatedLocally returns the operation with the receiving broker's validation errors added. The static parameter is
// that broker's static configuration.
func (op AlterConfigs) ValidatedLocally(img *Image, static *config.Static) AlterConfigs {
	op.LocalErrors = nil
	for i, r := range op.Resources {
		if r.Resource.Type != ResourceBroker {
			continue
		}
		a := alteration{img: img, op: &op, resource: r.Resource, changes: r.Changes, current: img.Configs(r.Resource),
			static: static}
		if _, apiErr := a.decide(&resourceCounts{img: img}); apiErr != nil {
			if op.LocalErrors == nil {
				op.LocalErrors = make([]*APIError, len(op.Resources))
			}
			op.LocalErrors[i] = apiErr
		}
	}
	return op
}

// Authorized returns the operation with an error added for each resource that the client isn't authorized to alter. As
// in Kafka, duplicate keys and null values are reported before authorization errors, and all other errors after them.
func (op AlterConfigs) Authorized(authorize func(ConfigResource) *APIError) AlterConfigs {
	all := make([]*APIError, len(op.Resources))
	copy(all, op.LocalErrors)
	for i, r := range op.Resources {
		a := alteration{op: &op}
		if apiErr := a.checkKeys(r.Changes); apiErr != nil {
			all[i] = apiErr
		} else if apiErr := authorize(r.Resource); apiErr != nil {
			all[i] = apiErr
		}
	}
	op.LocalErrors = all
	return op
}

// Decide returns the records that change the configs.
func (op AlterConfigs) Decide(img *Image, env Env) (Decision, error) {
	count := make(map[ConfigResource]int, len(op.Resources))
	for _, r := range op.Resources {
		count[r.Resource]++
	}
	var d Decision
	results := make([]*APIError, len(op.Resources))
	counts := resourceCounts{img: img}
	for i, r := range op.Resources {
		if count[r.Resource] > 1 {
			results[i] = NewAPIError(kerr.InvalidRequest, "Each resource must appear at most once.")
			continue
		}
		if i < len(op.LocalErrors) && op.LocalErrors[i] != nil {
			results[i] = op.LocalErrors[i]
			continue
		}
		a := alteration{img: img, op: &op, resource: r.Resource, changes: r.Changes, current: img.Configs(r.Resource),
			env: env}
		records, apiErr := a.decide(&counts)
		if apiErr != nil {
			results[i] = apiErr
			continue
		}
		d.Records = append(d.Records, records...)
	}
	d.Records = append(d.Records, electionsAfter(img, env, d.Records)...)
	if op.ValidateOnly {
		d.Records = nil
	}
	d.Result = results
	return d, nil
}

// alteration is the change that an AlterConfigs operation makes to one resource.
type alteration struct {
	img      *Image
	op       *AlterConfigs
	resource ConfigResource
	changes  []ConfigChange
	current  map[string]string
	env      Env
	// static is the broker's static configuration when the receiving broker validates the change. It is nil on the
	// controller.
	static *config.Static
}

// resourceCounts counts the resources that exist only because they have configs, including those that this request
// adds.
type resourceCounts struct {
	img    *Image
	counts map[int8]int
}

// add counts another resource of a type, or returns an error if there would be too many.
func (c *resourceCounts) add(resourceType int8) *APIError {
	limit := maxConfiguredGroups
	switch resourceType {
	case ResourceGroup:
	case ResourceClientMetrics:
		limit = maxClientMetricsSubscriptions
	default:
		return nil
	}
	n, counted := c.counts[resourceType]
	if !counted {
		n = len(c.img.ConfigResources(resourceType))
		if c.counts == nil {
			c.counts = map[int8]int{}
		}
		c.counts[resourceType] = n
	}
	if n >= limit {
		return NewAPIError(kerr.PolicyViolation,
			"At most %d resources of this type can have dynamic configs. Delete the configs of unused ones first.", limit)
	}
	c.counts[resourceType]++
	return nil
}

// decide returns the records for the changes.
func (a *alteration) decide(counts *resourceCounts) ([]Record, *APIError) {
	if r := a.checkShape(a.changes); r != nil {
		return nil, r
	}
	if r := a.checkResource(); r != nil {
		return nil, r
	}
	if r := a.img.checkNotMirror(a.resource.Name); r != nil && a.resource.Type == ResourceTopic {
		return nil, r
	}
	next, r := a.apply(a.changes)
	if r != nil {
		return nil, r
	}
	if len(next) > maxConfigsPerResource {
		return nil, NewAPIError(kerr.InvalidConfig, "The resource would have %d configs; at most %d are supported.",
			len(next),
			maxConfigsPerResource)
	}
	if r := a.check(next); r != nil {
		return nil, r
	}
	if len(a.current) == 0 && len(next) > 0 {
		if r := counts.add(a.resource.Type); r != nil {
			return nil, r
		}
	}
	var records []Record
	for _, key := range mapkeys.Sorted(next) {
		if value := next[key]; !a.has(key, value) {
			records = append(records, ConfigRecord{Resource: a.resource, Key: key, Value: &value})
		}
	}
	for _, key := range mapkeys.Sorted(a.current) {
		if _, kept := next[key]; !kept {
			records = append(records, ConfigRecord{Resource: a.resource, Key: key})
		}
	}
	return append(records, a.recordMinISRChoice(next)...), nil
}

func (a *alteration) has(key, value string) bool {
	v, ok := a.current[key]
	return ok && v == value
}

// checkShape rejects changes that are invalid regardless of the resource type.
func (a *alteration) checkShape(changes []ConfigChange) *APIError {
	if r := a.checkKeys(changes); r != nil {
		return r
	}
	for _, c := range changes {
		if a.op.Incremental && (c.Op < ConfigSet || c.Op > ConfigSubtract) {
			// For resources other than brokers, Kafka fails with an internal error that has no message.
			if a.resource.Type != ResourceBroker {
				return &APIError{Kafka: kerr.InvalidRequest}
			}
			return NewAPIError(kerr.InvalidRequest, "Unknown operations type %d", c.Op)
		}
		if c.Value != nil && tooLong(*c.Value) {
			return errValueTooLong
		}
	}
	return nil
}

// checkKeys rejects duplicate keys and null values. Kafka checks this before authorization.
func (a *alteration) checkKeys(changes []ConfigChange) *APIError {
	seen := make(map[string]bool, len(changes))
	var nulls []string
	for _, c := range changes {
		if seen[c.Key] {
			return NewAPIError(kerr.InvalidRequest, "Error due to duplicate config keys")
		}
		seen[c.Key] = true
		if c.Value == nil && !(a.op.Incremental && c.Op == ConfigDelete) {
			nulls = append(nulls, c.Key)
		}
	}
	if len(nulls) > 0 {
		return NewAPIError(kerr.InvalidRequest, "Null value not supported for : %s", joinTruncated(nulls, ", "))
	}
	return nil
}

// release returns the Kafka version that this node emulates (--kafka-version).
func (a *alteration) release() config.KafkaVersion {
	return cmp.Or(a.static, a.env.Static).KafkaVersion()
}

// HasResourceType reports whether a Kafka release has a config resource type.
func HasResourceType(release config.KafkaVersion, resourceType int8) bool {
	return (resourceType != ResourceGroup || release >= config.Kafka40) &&
		(resourceType != ResourceClientMetrics || release >= config.Kafka37)
}

func (a *alteration) checkResource() *APIError {
	name := a.resource.Name
	if !HasResourceType(a.release(), a.resource.Type) {
		return NewAPIError(kerr.InvalidRequest, "Unknown resource type %d", a.resource.Type)
	}
	switch a.resource.Type {
	case ResourceTopic, ResourceGroup, ResourceClientMetrics:
		// The names of these resources are checked later, after their configs, as in Kafka.
	case ResourceBroker:
		if name == "" {
			return nil
		}
		id, err := strconv.ParseInt(name, 10, 32)
		if err != nil {
			return NewAPIError(kerr.InvalidRequest, "Node id must be an integer, but it is: %s", name)
		}
		if int32(id) != a.op.NodeID {
			return NewAPIError(kerr.InvalidRequest, "Unexpected broker id, expected %d, but received %s", a.op.NodeID, name)
		}
	default:
		return NewAPIError(kerr.InvalidRequest, "Unknown resource type %d", a.resource.Type)
	}
	return nil
}

// scope returns the config scope in which the resource's keys are defined.
func (a *alteration) scope() config.Scope {
	switch a.resource.Type {
	case ResourceTopic:
		return config.Topic
	case ResourceGroup:
		return config.Group
	case ResourceClientMetrics:
		return config.ClientMetrics
	default:
		return config.Broker
	}
}

// apply returns the configs after the changes.
func (a *alteration) apply(changes []ConfigChange) (map[string]string, *APIError) {
	next := map[string]string{}
	if a.op.Incremental {
		maps.Copy(next, a.current)
	}
	for _, c := range changes {
		op := c.Op
		if !a.op.Incremental {
			op = ConfigSet
		}
		switch op {
		case ConfigSet:
			next[c.Key] = *c.Value
		case ConfigDelete:
			delete(next, c.Key)
		default:
			value, r := a.changeList(c)
			if r != nil {
				return nil, r
			}
			next[c.Key] = value
		}
	}
	return next, nil
}

// changeList applies APPEND or SUBTRACT to a list config. If the config isn't set, it starts from the default value.
func (a *alteration) changeList(c ConfigChange) (string, *APIError) {
	key, known := config.Lookup(a.scope(), c.Key)
	switch broker := a.resource.Type == ResourceBroker; {
	case !known && broker:
		return "", NewAPIError(kerr.InvalidConfig, "Unknown config name: %s", c.Key)
	case (!known || key.Type != config.TypeList) && broker:
		return "", NewAPIError(kerr.InvalidConfig, "Config value %s is not allowed for config key: %s",
			strings.ToLower(configOpNames[c.Op]), c.Key)
	case !known || key.Type != config.TypeList || a.resource.Type == ResourceClientMetrics:
		// Kafka returns this message for unknown keys too.
		return "", NewAPIError(kerr.InvalidConfig, "Can't %s to key %s because its type is not LIST.", configOpNames[c.Op],
			c.Key)
	}
	value, set := a.current[c.Key]
	if !set && key.HasDefault {
		value = key.Default
	}
	parts := listParts(value)
	for _, part := range strings.Split(*c.Value, ",") {
		at := slices.Index(parts, part)
		switch {
		case c.Op == ConfigAppend && at < 0:
			parts = append(parts, part)
		case c.Op == ConfigSubtract && at >= 0:
			parts = slices.Delete(parts, at, at+1)
		}
	}

	changed := strings.Join(parts, ",")
	if c.Op == ConfigAppend && tooLong(changed) {
		return "", errValueTooLong
	}
	return changed, nil
}

func listParts(value string) []string {
	return slices.DeleteFunc(strings.Split(value, ","), func(part string) bool { return part == "" })
}

// check validates the resulting configs.
func (a *alteration) check(next map[string]string) *APIError {
	name := a.resource.Name
	switch a.resource.Type {
	case ResourceTopic:
		if name == "" {
			return NewAPIError(kerr.InvalidRequest, "Default topic resources are not allowed.")
		}
		if r := CheckTopicName(name); r != nil {
			return r
		}
		if r := checkReleaseTopicConfigs(a.release(), a.current, next); r != nil {
			return r
		}
		if r := checkTopicTiering(a.img, a.env, a.current, next); r != nil {
			return r
		}
		if a.img.Topic(name) == nil {
			return NewAPIError(kerr.UnknownTopicOrPartition, "The topic '%s' does not exist.", name)
		}
	case ResourceBroker:
		return a.checkBroker(next)
	case ResourceGroup:
		if name == "" {
			return NewAPIError(kerr.InvalidRequest, "Default group resources are not allowed.")
		}
		return checkGroupConfigs(a.release(), a.current, next, a.env.Static)
	case ResourceClientMetrics:
		if name == "" {
			return NewAPIError(kerr.InvalidRequest, "Subscription name can't be empty")
		}
		return checkClientMetrics(next)
	}
	return nil
}
