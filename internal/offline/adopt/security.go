package adopt

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"math"
	"slices"

	"github.com/kbroker/kbroker/cluster"
	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/storage"
)

// kafkaSecurity holds the ACLs, quotas and credentials from a Kafka cluster's metadata log.
type kafkaSecurity struct {
	acls map[storage.TopicID]metadata.ACL // by Kafka's ACL ID
	// quotas has the quotas of each entity, keyed by the entity's string form.
	quotas map[string]*metadata.QuotaAlteration
	scrams map[scramUser]metadata.ScramCredential
	tokens map[string]bool // IDs of delegation tokens, which are only counted, not imported
}

func newKafkaSecurity() kafkaSecurity {
	return kafkaSecurity{acls: map[storage.TopicID]metadata.ACL{}, quotas: map[string]*metadata.QuotaAlteration{},
		scrams: map[scramUser]metadata.ScramCredential{}, tokens: map[string]bool{}}
}

// kafkaQuota sets or removes one quota of an entity.
type kafkaQuota struct {
	entity []metadata.QuotaEntityPart
	change metadata.QuotaChange
}

// scramUser identifies a credential by its user and SCRAM mechanism. A user can have a credential for each of Kafka's
// two mechanisms.
type scramUser struct {
	mechanism int8
	name      string
}

func (s *kafkaSecurity) apply(r metadataRecord) {
	switch r.kind {
	case kindACL:
		s.acls[r.id] = r.acl
	case kindRemoveACL:
		delete(s.acls, r.id)
	case kindClientQuota:
		key := ""
		for _, p := range r.quota.entity {
			key += fmt.Sprintf("%q", p.Type)
			if p.Name != nil {
				key += fmt.Sprintf("=%q", *p.Name)
			}
		}
		q := s.quotas[key]
		if q == nil {
			q = &metadata.QuotaAlteration{Entity: r.quota.entity}
			s.quotas[key] = q
		}
		q.Changes = slices.DeleteFunc(q.Changes, func(c metadata.QuotaChange) bool { return c.Key == r.quota.change.Key })
		if r.quota.change.Value != nil {
			q.Changes = append(q.Changes, r.quota.change)
		}
		if len(q.Changes) == 0 {
			delete(s.quotas, key)
		}
	case kindScram:
		s.scrams[r.user] = r.scram
	case kindRemoveScram:
		delete(s.scrams, r.user)
	case kindToken:
		s.tokens[r.name] = true
	case kindRemoveToken:
		delete(s.tokens, r.name)
	}
}

func (d *decoder) acl() metadata.ACL {
	return metadata.ACL{
		ACLPattern: metadata.ACLPattern{ResourceType: d.Int8(), Name: d.string(), PatternType: d.Int8()},
		ACLEntry:   metadata.ACLEntry{Principal: d.string(), Host: d.string(), Operation: d.Int8(), Permission: d.Int8()},
	}
}

func (d *decoder) quota() (q kafkaQuota) {
	for range d.CompactArrayLen() {
		q.entity = append(q.entity, metadata.QuotaEntityPart{Type: d.string(), Name: d.CompactNullableString()})
		d.tags(func(uint32, *decoder) {})
	}
	q.change.Key = d.string()
	value := math.Float64frombits(uint64(d.Int64()))
	if d.Int8() == 0 { // the record's Remove flag is false, so the record sets the quota
		q.change.Value = &value
	}
	return q
}

func (d *decoder) scramUser() (u scramUser) {
	u.name, u.mechanism = d.string(), d.Int8()
	return u
}

func (d *decoder) scram() metadata.ScramCredential {
	return metadata.ScramCredential{Salt: d.bytes(), StoredKey: d.bytes(), ServerKey: d.bytes(), Iterations: d.Int32()}
}

// bytes reads a byte string with a compact length, and copies it.
func (d *decoder) bytes() []byte { return []byte(d.string()) }

// skipStrings skips a list of strings.
func (d *decoder) skipStrings() {
	for range d.CompactArrayLen() {
		d.string()
	}
}

// noteSecurity prints what happens to ACLs, quotas, SCRAM credentials and delegation tokens.
func (r *run) noteSecurity() {
	if r.metadata == nil {
		return
	}
	s := &r.metadata.kafkaSecurity
	if n := len(s.acls) + len(s.quotas) + len(s.scrams); n > 0 {
		what := "imported"
		if !r.targetEmpty {
			what = "not imported, because the data directory already has topics"
		}
		r.printf("note: %s: %d ACLs, quotas of %d entities, %d SCRAM credentials\n", what, len(s.acls), len(s.quotas),
			len(s.scrams))
	}
	if len(s.tokens) > 0 {
		r.printf("note: not imported: %d delegation tokens\n", len(s.tokens))
	}
}

// adoptSecurity imports ACLs, quotas and SCRAM credentials. Like adoptClusterConfigs, it is only called for a new
// cluster.
func (r *run) adoptSecurity(ctx context.Context, node *cluster.Node) error {
	if r.metadata == nil {
		return nil
	}
	s := &r.metadata.kafkaSecurity
	acls := slices.SortedFunc(maps.Values(s.acls),
		func(a, b metadata.ACL) int { return cmp.Compare(a.String(), b.String()) })
	for some := range slices.Chunk(acls, maxPerOperation) {
		names := func(i int) string { return "the ACL " + some[i].String() }
		if err := r.applyEntries(ctx, node, metadata.CreateACLs{ACLs: some}, names); err != nil {
			return err
		}
	}
	keys := slices.Sorted(maps.Keys(s.quotas))
	for some := range slices.Chunk(keys, maxPerOperation) {
		op := metadata.AlterClientQuotas{}
		for _, key := range some {
			op.Entities = append(op.Entities, *s.quotas[key])
		}
		if err := r.applyEntries(ctx, node, op, func(i int) string { return "the quota of " + some[i] }); err != nil {
			return err
		}
	}
	return r.adoptScramCredentials(ctx, node)
}

// adoptScramCredentials imports the SCRAM credentials, one mechanism at a time, because an operation may contain each
// user only once.
func (r *run) adoptScramCredentials(ctx context.Context, node *cluster.Node) error {
	users := slices.SortedFunc(maps.Keys(r.metadata.scrams), func(a, b scramUser) int {
		return cmp.Or(cmp.Compare(a.mechanism, b.mechanism), cmp.Compare(a.name, b.name))
	})
	for len(users) > 0 {
		var op metadata.AlterScramCredentials
		mechanism := users[0].mechanism
		for len(users) > 0 && users[0].mechanism == mechanism && len(op.Upsertions) < maxPerOperation {
			op.Upsertions = append(op.Upsertions,
				metadata.ScramUpsertion{User: users[0].name, Mechanism: mechanism, Credential: r.metadata.scrams[users[0]]})
			users = users[1:]
		}
		result, err := node.Do(ctx, op)
		if err != nil {
			return fmt.Errorf("importing SCRAM credentials: %w", err)
		}
		for _, u := range result.([]metadata.ScramResult) {
			if u.Err != nil {
				r.printf("note: the SCRAM credential of %s is not imported: %s\n", u.User, u.Err.Error())
			}
		}
	}
	return nil
}

// maxPerOperation is the number of ACLs, quotas or credentials that are imported per operation.
const maxPerOperation = 1000

// applyEntries applies an operation that returns one error or nil per entry, and reports the rejected entries.
func (r *run) applyEntries(ctx context.Context, node *cluster.Node, op metadata.Operation,
	name func(row int) string) error {
	result, err := node.Do(ctx, op)
	if err != nil {
		return fmt.Errorf("importing ACLs or quotas, starting with %s: %w", name(0), err)
	}
	rejections, _ := result.([]*metadata.APIError)
	for i, rejection := range rejections {
		if rejection != nil {
			r.printf("note: %s is not imported: %s\n", name(i), rejection.Error())
		}
	}
	return nil
}
