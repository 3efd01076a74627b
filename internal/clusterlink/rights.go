package clusterlink

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/auth/sasl"
)

// A note for each ACL and quota says that it came from the source. Only those go when the source drops them: what was
// set here stays.
const (
	aclNote   = "acl/"
	quotaNote = "quota/"
	// usersNote names the source's users that have no password here.
	usersNote = "users"
	// rightsAtATime bounds one change of the metadata.
	rightsAtATime = 1000
	// usersNamed is how many users a note names.
	usersNamed = 50
)

// syncACLs makes the source's ACLs here, and deletes those of them that the source no longer has.
func (l *link) syncACLs(ctx context.Context) error {
	r := kmsg.NewPtrDescribeACLsRequest()
	r.ResourceType, r.ResourcePatternType = kmsg.ACLResourceTypeAny, kmsg.ACLResourcePatternTypeAny
	r.Operation, r.PermissionType = kmsg.ACLOperationAny, kmsg.ACLPermissionTypeAny
	resp, err := r.RequestWith(ctx, l.source)
	if err != nil || resp.ErrorCode == kerr.SecurityDisabled.Code {
		return err
	}
	if err := kerr.ErrorForCode(resp.ErrorCode); err != nil {
		return err
	}
	theirs := map[string]string{}
	for _, res := range resp.Resources {
		for _, e := range res.ACLs {
			theirs[asJSON(metadata.ACL{
				ACLPattern: metadata.ACLPattern{ResourceType: int8(res.ResourceType), PatternType: int8(res.ResourcePatternType),
					Name: res.ResourceName},
				ACLEntry: metadata.ACLEntry{Principal: e.Principal, Host: e.Host, Operation: int8(e.Operation),
					Permission: int8(e.PermissionType)},
			})] = "copied"
		}
	}
	return l.mirror(ctx, aclNote, theirs, func(changes map[string]string) (refused map[string]error, err error) {
		var create metadata.CreateACLs
		var remove metadata.DeleteACLs
		var created [][]string
		for key, value := range changes {
			var a metadata.ACL
			if err := json.Unmarshal([]byte(key), &a); err != nil {
				return nil, err
			}
			if value != "" {
				create.ACLs, created = append(create.ACLs, a), append(created, []string{key})
				continue
			}
			remove.Filters = append(remove.Filters, metadata.ACLFilter{ResourceType: a.ResourceType, PatternType: a.PatternType,
				Name: &a.Name, Principal: &a.Principal, Host: &a.Host, Operation: a.Operation, Permission: a.Permission})
		}
		if _, err := l.do(ctx, remove); err != nil {
			return nil, err
		}
		return l.doEach(ctx, create, created)
	})
}

// quota is one value of an entity.
type quota struct {
	Entity []metadata.QuotaEntityPart
	Key    string
}

// syncQuotas sets the source's quotas here, and removes those of them that the source no longer has.
func (l *link) syncQuotas(ctx context.Context) error {
	resp, err := kmsg.NewPtrDescribeClientQuotasRequest().RequestWith(ctx, l.source)
	if err == nil {
		err = kerr.ErrorForCode(resp.ErrorCode)
	}
	if err != nil {
		return err
	}
	theirs := map[string]string{}
	for _, e := range resp.Entries {
		var entity []metadata.QuotaEntityPart
		for _, part := range e.Entity {
			entity = append(entity, metadata.QuotaEntityPart{Type: part.Type, Name: part.Name})
		}
		slices.SortFunc(entity, func(a, b metadata.QuotaEntityPart) int { return strings.Compare(a.Type, b.Type) })
		for _, v := range e.Values {
			theirs[asJSON(quota{entity, v.Key})] = asJSON(v.Value)
		}
	}
	return l.mirror(ctx, quotaNote, theirs, func(changes map[string]string) (map[string]error, error) {
		var op metadata.AlterClientQuotas
		var keys [][]string
		at := map[string]int{}
		for key, value := range changes {
			var q quota
			change := metadata.QuotaChange{}
			if err := json.Unmarshal([]byte(key), &q); err != nil {
				return nil, err
			}
			if change.Key = q.Key; value != "" {
				if err := json.Unmarshal([]byte(value), &change.Value); err != nil {
					return nil, err
				}
			}
			i, known := at[asJSON(q.Entity)]
			if !known {
				i, at[asJSON(q.Entity)] = len(keys), len(keys)
				op.Entities, keys = append(op.Entities, metadata.QuotaAlteration{Entity: q.Entity}), append(keys, nil)
			}
			op.Entities[i].Changes, keys[i] = append(op.Entities[i].Changes, change), append(keys[i], key)
		}
		return l.doEach(ctx, op, keys)
	})
}

// doEach carries out an operation whose result has a refusal for each list of keys, and returns those that there are.
func (l *link) doEach(ctx context.Context, op metadata.Operation, keys [][]string) (map[string]error, error) {
	result, err := l.do(ctx, op)
	if err != nil {
		return nil, err
	}
	refused := map[string]error{}
	for i, r := range result.([]*metadata.Refusal) {
		for _, key := range keys[i] {
			if r != nil {
				refused[key] = r
			}
		}
	}
	return refused, nil
}

// mirror compares what the source has with the notes of what was copied, has apply carry out the difference, and notes
// it. An empty value says that the thing is gone.
func (l *link) mirror(ctx context.Context, prefix string, theirs map[string]string,
	apply func(changes map[string]string) (refused map[string]error, err error)) (first error) {
	copied := l.Node.Image().LinkNotes(l.Name, prefix)
	all := maps.Clone(copied)
	maps.Copy(all, theirs)
	changed := slices.DeleteFunc(slices.Sorted(maps.Keys(all)),
		func(key string) bool { return copied[key] == theirs[key] })
	for some := range slices.Chunk(changed, rightsAtATime) {
		changes, notes := map[string]string{}, map[string]string{}
		for _, key := range some {
			changes[key] = theirs[key]
		}
		refused, err := apply(changes)
		if err != nil {
			return err
		}
		for _, key := range some {
			if refused[key] == nil {
				notes[prefix+key] = changes[key]
			} else if first == nil {
				first = fmt.Errorf("%s is refused here: %s", key, refused[key].Error())
			}
		}
		if err := l.note(ctx, notes); err != nil {
			return err
		}
	}
	return first
}

// syncUsers notes which of the source's SCRAM users need a password here: Kafka tells names, and never keys.
func (l *link) syncUsers(ctx context.Context) error {
	own := newSource(l.Link) // without the right, Kafka 4.4 answers nothing more on that connection
	defer own.close()
	resp, err := kmsg.NewPtrDescribeUserSCRAMCredentialsRequest().RequestWith(ctx, own)
	if err == nil {
		err = kerr.ErrorForCode(resp.ErrorCode)
	}
	if err != nil {
		return err
	}
	img := l.Node.Image()
	var missing []string
	for _, u := range resp.Results {
		_, short := img.ScramCredential(sasl.ScramSHA256, u.User)
		if _, long := img.ScramCredential(sasl.ScramSHA512, u.User); u.ErrorCode == 0 && !short && !long {
			missing = append(missing, u.User)
		}
	}
	if slices.Sort(missing); len(missing) > usersNamed {
		missing = append(missing[:usersNamed], fmt.Sprintf("and %d more", len(missing)-usersNamed))
	}
	return l.note(ctx, map[string]string{usersNote: strings.Join(missing, ", ")})
}

func asJSON(v any) string {
	b, _ := json.Marshal(v) // only numbers that JSON lacks fail, and leave the text empty
	return string(b)
}
