package clusterlink

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/auth/sasl"
)

var (
	// errUnsupported means that the source does not support the API for listing ACLs or quotas.
	errUnsupported = errors.New("the source cluster does not support the API for listing ACLs or quotas")
	// errRejected means that this cluster rejected an ACL or quota that was copied from the source.
	errRejected = errors.New("was rejected by this cluster")
)

// isPermanent reports whether an error from copying ACLs or quotas is non-retriable.
func isPermanent(err error) bool {
	kafka, responded := errors.AsType[*kerr.Error](err)
	if responded && !kafka.Retriable {
		return true
	}
	return errors.Is(err, errUnsupported) || errors.Is(err, errRejected)
}

// orUnsupported returns errUnsupported if the source does not support the API of a failed request. Otherwise it returns
// err.
func (l *link) orUnsupported(ctx context.Context, key kmsg.Key, err error) error {
	if supported, unknown := l.source.supports(ctx, key); !supported && unknown == nil {
		return errUnsupported
	}
	return err
}

func describeAllACLs() *kmsg.DescribeACLsRequest {
	r := kmsg.NewPtrDescribeACLsRequest()
	r.ResourceType, r.ResourcePatternType = kmsg.ACLResourceTypeAny, kmsg.ACLResourcePatternTypeAny
	r.Operation, r.PermissionType = kmsg.ACLOperationAny, kmsg.ACLPermissionTypeAny
	return r
}

// copiesRights reports whether a link copies ACLs and quotas.
func copiesRights(img *metadata.Image, l metadata.Link) bool {
	return l.Rights && runs(img, l, syncRights)
}

// probeACLs returns a request whose response only shows whether the source has an authorizer, and whether the link's
// user may describe the cluster.
func probeACLs() *kmsg.DescribeACLsRequest {
	r := describeAllACLs()
	r.ResourceType, r.ResourceName = kmsg.ACLResourceTypeGroup, new(probeGroup)
	return r
}

// lacksAuthorizer reports whether the source has an authorizer and this cluster has none.
func (l *link) lacksAuthorizer(ctx context.Context) (bool, error) {
	if l.Static.Authorizer() != nil {
		return false, nil
	}
	resp, err := probeACLs().RequestWith(ctx, l.source)
	if err != nil {
		return false, l.orUnsupported(ctx, kmsg.DescribeACLs, err)
	}
	switch err := kerr.ErrorForCode(resp.ErrorCode); {
	case err == nil, isAuthError(err):
		return true, nil
	case errors.Is(err, kerr.SecurityDisabled):
		return false, nil
	default:
		return false, err
	}
}

// authorizerAdvice is the way out if lacksAuthorizer is true.
const authorizerAdvice = "Set authorizer.class.name on this cluster, or pass --no-acls to 'kbroker follow start' or " +
	"'update' to accept that"

// checkForwarding returns an error if a change of a link would let clients write to the source that the source denies.
// old is zero for a new link. A link that already forwards to that source is left alone, so that its password can be
// changed.
func (s *Service) checkForwarding(ctx context.Context, old, spec metadata.Link) error {
	needsACLs := func(l metadata.Link) bool { return l.Forward && l.Rights && !l.Restored }
	unchanged := needsACLs(old) && slices.Equal(old.From, spec.From)
	if unchanged || !needsACLs(spec) {
		return nil
	}
	l := s.newLink(ctx, spec)
	defer l.stop()
	switch lacks, err := l.lacksAuthorizer(ctx); {
	case err != nil:
		return invalid("this cluster has no authorizer, and whether the source has one is unknown (%s), so --forward may "+
			"let clients write there that the source denies. %s", describe(err), authorizerAdvice)
	case lacks:
		return invalid("the source has an authorizer and this cluster has none, so --forward would let any client write "+
			"to the source. %s", authorizerAdvice)
	}
	return nil
}

// compareRights syncs ACLs and quotas, and returns how they differ from the source's. A returned error may be
// transient.
func (l *link) compareRights(ctx context.Context) (differences []string, _ error) {
	for i, sync := range []func(context.Context) error{l.syncACLs, l.syncQuotas} {
		part, err := []string{"ACLs", "quotas"}[i], sync(ctx)
		if isPermanent(err) {
			differences = append(differences, part+" are not copied (--no-acls skips them): "+describe(err))
		} else if err != nil {
			return differences, fmt.Errorf("%s: %s", part, describe(err))
		}
	}
	switch lacks, err := l.lacksAuthorizer(ctx); {
	case lacks:
		differences = append(differences, "the source has an authorizer and this cluster has none, so any client can "+
			"read and write here. "+authorizerAdvice)
	case err != nil && !isPermanent(err): // syncACLs has reported a permanent one
		return differences, fmt.Errorf("ACLs: %s", describe(err))
	}
	return differences, nil
}

// syncACLs creates the source's ACLs in this cluster, and deletes copied ACLs that the source no longer has.
func (l *link) syncACLs(ctx context.Context) error {
	resp, err := describeAllACLs().RequestWith(ctx, l.source)
	if err != nil {
		return l.orUnsupported(ctx, kmsg.DescribeACLs, err)
	}
	if resp.ErrorCode == kerr.SecurityDisabled.Code {
		return nil
	}
	if err := kerr.ErrorForCode(resp.ErrorCode); err != nil {
		return err
	}
	wanted := map[string]string{}
	for _, res := range resp.Resources {
		for _, e := range res.ACLs {
			wanted[asJSON(metadata.ACL{
				ACLPattern: metadata.ACLPattern{ResourceType: int8(res.ResourceType), PatternType: int8(res.ResourcePatternType),
					Name: res.ResourceName},
				ACLEntry: metadata.ACLEntry{Principal: e.Principal, Host: e.Host, Operation: int8(e.Operation),
					Permission: int8(e.PermissionType)},
			})] = "copied"
		}
	}
	return l.reconcile(ctx, metadata.CopiedACLs, wanted, func(changes map[string]string) (map[string]error, error) {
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

// quota identifies one quota of an entity.
type quota struct {
	Entity []metadata.QuotaEntityPart
	Key    string
}

// syncQuotas sets the source's quotas in this cluster, and removes copied quotas that the source no longer has.
func (l *link) syncQuotas(ctx context.Context) error {
	resp, err := kmsg.NewPtrDescribeClientQuotasRequest().RequestWith(ctx, l.source)
	if err != nil {
		return l.orUnsupported(ctx, kmsg.DescribeClientQuotas, err)
	}
	if err := kerr.ErrorForCode(resp.ErrorCode); err != nil {
		return err
	}
	wanted := map[string]string{}
	for _, e := range resp.Entries {
		var entity []metadata.QuotaEntityPart
		for _, part := range e.Entity {
			entity = append(entity, metadata.QuotaEntityPart{Type: part.Type, Name: part.Name})
		}
		slices.SortFunc(entity, func(a, b metadata.QuotaEntityPart) int { return strings.Compare(a.Type, b.Type) })
		for _, v := range e.Values {
			wanted[asJSON(quota{entity, v.Key})] = asJSON(v.Value)
		}
	}
	return l.reconcile(ctx, metadata.CopiedQuotas, wanted, func(changes map[string]string) (map[string]error, error) {
		var op metadata.AlterClientQuotas
		var keys [][]string
		at := map[string]int{}
		for key, value := range changes {
			var q quota
			change := metadata.QuotaChange{}
			if err := json.Unmarshal([]byte(key), &q); err != nil {
				return nil, err
			}
			change.Key = q.Key
			if value != "" {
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

// doEach applies a metadata operation that has several entries, and returns the errors by key. keys[i] lists the keys
// that are affected if entry i fails.
func (l *link) doEach(ctx context.Context, op metadata.Operation, keys [][]string) (map[string]error, error) {
	result, err := l.do(ctx, op)
	if err != nil {
		return nil, err
	}
	rejected := map[string]error{}
	for i, r := range result.([]*metadata.APIError) {
		for _, key := range keys[i] {
			if r != nil {
				rejected[key] = r
			}
		}
	}
	return rejected, nil
}

// maxEntriesPerWrite limits the number of ACLs or quotas in one metadata change.
const maxEntriesPerWrite = 1000

// reconcile compares the source's entries (wanted) with those that were already copied. It passes the entries that
// differ to the apply callback, and then records them. An entry that is passed with an empty value must be deleted.
func (l *link) reconcile(ctx context.Context, kind metadata.CopiedKind, wanted map[string]string,
	apply func(changes map[string]string) (rejected map[string]error, err error)) (first error) {
	copied := l.state().Copied(kind)
	all := maps.Clone(copied)
	maps.Copy(all, wanted)
	changed := slices.DeleteFunc(slices.Sorted(maps.Keys(all)),
		func(key string) bool { return copied[key] == wanted[key] })
	for some := range slices.Chunk(changed, maxEntriesPerWrite) {
		changes, applied := map[string]string{}, map[string]string{}
		for _, key := range some {
			changes[key] = wanted[key]
		}
		rejected, err := apply(changes)
		if err != nil {
			return err
		}
		for _, key := range some {
			if rejected[key] == nil {
				applied[key] = changes[key]
			} else if first == nil {
				first = fmt.Errorf("%s %w: %s", key, errRejected, rejected[key].Error())
			}
		}
		if err := l.change(ctx, l.state().RecordCopied(kind, applied)); err != nil {
			return err
		}
	}
	return first
}

// syncUsers records which of the source's SCRAM users have no credentials in this cluster. The credentials can't be
// copied, because Kafka returns only user names.
func (l *link) syncUsers(ctx context.Context) error {
	// Use a separate connection, because if Kafka 4.4 denies this request, it sends no further responses on that
	// connection.
	own := l.newSource(l.Link)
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
	slices.Sort(missing)
	return l.change(ctx, l.state().SetReport(metadata.ReportUsers, "", nameList(missing)))
}
