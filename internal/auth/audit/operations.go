package audit

import (
	"cmp"
	"log/slog"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/base/logger"
)

// maxKeys limits the names of configs or quotas in one line. A topic has fewer configs.
const maxKeys = 100

// outcome is what a broker knows about an operation that it has submitted.
type outcome struct {
	before, after *metadata.Image
	// result is nil if the controller hasn't confirmed the operation. Each of its entries then counts as a change.
	result any
}

// isExact reports whether the two images show everything that the operation has changed. They may not if other
// changes lie between them, which the operation may have undone. An accepted entry then counts as a change.
func (o outcome) isExact() bool { return o.result != nil && o.after.Index <= o.before.Index+1 }

// accepted reports whether the controller may have applied entry i of an operation whose result is a list of errors.
func (o outcome) accepted(i int) bool {
	return o.result == nil || o.result.([]*metadata.APIError)[i] == nil
}

// changesOf returns a line for each change that op has made, if it is an operation that is logged.
func (o outcome) changesOf(op metadata.Operation) []change {
	switch op := op.(type) {
	case metadata.CreateACLs:
		return o.createdACLs(op)
	case metadata.DeleteACLs:
		return o.deletedACLs(op)
	case metadata.AlterScramCredentials:
		return o.alteredUsers(op)
	case metadata.AlterClientQuotas:
		return o.alteredQuotas(op)
	case metadata.AlterConfigs:
		return o.alteredConfigs(op)
	case metadata.DeleteTopics:
		return o.deletedTopics(op)
	}
	return nil
}

func (o outcome) createdACLs(op metadata.CreateACLs) (changes []change) {
	seen := map[metadata.ACL]bool{}
	for i, acl := range op.ACLs {
		existed := o.isExact() && o.before.HasACL(acl)
		if o.accepted(i) && !existed && !seen[acl] {
			seen[acl] = true
			changes = append(changes, change{"ACL created", aclAttrs(acl)})
		}
	}
	return changes
}

func (o outcome) deletedACLs(op metadata.DeleteACLs) (changes []change) {
	const message = "ACL deleted"
	if o.result == nil { // only the controller knows what the filters match
		return []change{{message, []slog.Attr{slog.Int("filters", len(op.Filters))}}}
	}

	seen := map[metadata.ACL]bool{}
	for _, matches := range o.result.([]metadata.DeletedACLs) {
		for _, acl := range matches.ACLs {
			if !seen[acl] {
				seen[acl] = true
				changes = append(changes, change{message, aclAttrs(acl)})
			}
		}
	}
	return changes
}

func aclAttrs(acl metadata.ACL) []slog.Attr {
	return []slog.Attr{
		name("principal", acl.Principal),
		name("acl_host", acl.Host),
		slog.String("permission", kmsg.ACLPermissionType(acl.Permission).String()),
		slog.String("operation", kmsg.ACLOperation(acl.Operation).String()),
		slog.String("resource_type", kmsg.ACLResourceType(acl.ResourceType).String()),
		slog.String("pattern_type", kmsg.ACLResourcePatternType(acl.PatternType).String()),
		name("resource", acl.Name),
	}
}

func (o outcome) alteredUsers(op metadata.AlterScramCredentials) (changes []change) {
	rejected := map[string]bool{}
	results, _ := o.result.([]metadata.ScramResult)
	for _, r := range results {
		rejected[r.User] = r.Err != nil
	}
	add := func(message, user string, mechanism int8) {
		if !rejected[user] {
			changes = append(changes, change{message,
				[]slog.Attr{name("name", user), slog.String("mechanism", metadata.ScramMechanismName(mechanism))}})
		}
	}

	for _, d := range op.Deletions {
		add("SCRAM credential deleted", d.User, d.Mechanism)
	}
	for _, u := range op.Upsertions {
		add("SCRAM credential set", u.User, u.Mechanism)
	}
	return changes
}

func (o outcome) alteredQuotas(op metadata.AlterClientQuotas) (changes []change) {
	if op.ValidateOnly {
		return nil
	}
	seen := map[metadata.QuotaEntity]bool{}
	for i, a := range op.Entities {
		entity, valid := a.QuotaEntity()
		if !valid || seen[entity] {
			continue
		}
		seen[entity] = true

		// An error doesn't rule out a change: the first entry of a duplicate entity is applied, as in Kafka.
		before, after := o.before.Quota(entity), o.after.Quota(entity)
		assumeChange := o.accepted(i) && !o.isExact()
		var keys []string
		for _, c := range a.Changes {
			if assumeChange || before[c.Key] != after[c.Key] {
				keys = append(keys, c.Key)
			}
		}
		if len(keys) > 0 {
			changes = append(changes, change{"quotas altered", []slog.Attr{name("entity", entityName(entity)), keyList(keys)}})
		}
	}
	return changes
}

// entityName returns a name such as client-id=<default>,user=alice.
func entityName(e metadata.QuotaEntity) string {
	var parts []string
	for kind, part := range e.Parts() {
		parts = append(parts, kind+"="+cmp.Or(part.Name, "<default>"))
	}
	return strings.Join(parts, ",")
}

func (o outcome) alteredConfigs(op metadata.AlterConfigs) (changes []change) {
	if op.ValidateOnly {
		return nil
	}
	for i, a := range op.Resources {
		rejectedLocally := i < len(op.LocalErrors) && op.LocalErrors[i] != nil
		if rejectedLocally || !o.accepted(i) {
			continue
		}

		keys := differingKeys(o.before.Configs(a.Resource), o.after.Configs(a.Resource))
		if o.isExact() && len(keys) == 0 {
			continue
		}
		if !o.isExact() {
			for _, c := range a.Changes {
				keys = append(keys, c.Key)
			}
		}
		changes = append(changes, change{"configs altered", []slog.Attr{
			slog.String("type", resourceTypeName(a.Resource.Type)), name("name", a.Resource.Name),
			slog.Int("configs", len(a.Changes)), keyList(keys)}})
	}
	return changes
}

// differingKeys returns the keys that were added, changed or removed. It may list a key twice.
func differingKeys(before, after map[string]string) []string {
	keys := slices.AppendSeq(slices.Collect(maps.Keys(before)), maps.Keys(after))
	return slices.DeleteFunc(keys, func(key string) bool {
		was, wasSet := before[key]
		is, isSet := after[key]
		return was == is && wasSet == isSet
	})
}

func keyList(keys []string) slog.Attr {
	slices.Sort(keys)
	keys = slices.Compact(keys)
	if len(keys) > maxKeys {
		keys = append(keys[:maxKeys], "...")
	}
	for i, key := range keys {
		keys[i] = logger.Untrusted(key)
	}
	return slog.String("keys", strings.Join(keys, ","))
}

func resourceTypeName(t int8) string {
	switch t {
	case metadata.ResourceTopic:
		return "topic"
	case metadata.ResourceBroker:
		return "broker"
	case metadata.ResourceGroup:
		return "group"
	case metadata.ResourceClientMetrics:
		return "client metrics"
	default:
		return strconv.Itoa(int(t))
	}
}

func (o outcome) deletedTopics(op metadata.DeleteTopics) (changes []change) {
	add := func(topic string) {
		changes = append(changes, change{"topic deleted", []slog.Attr{name("topic", topic)}})
	}
	if o.result != nil {
		for _, t := range o.result.([]metadata.DeletedTopic) {
			if t.Err == nil {
				add(*t.Name)
			}
		}
		return changes
	}

	for _, t := range op.Topics {
		topic := o.before.TopicByID(t.ID)
		if t.Name != nil {
			topic = o.before.Topic(*t.Name)
		}
		if topic != nil {
			add(topic.Name)
		}
	}
	return changes
}
