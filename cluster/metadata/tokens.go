package metadata

import (
	"encoding/base64"
	"iter"
	"math"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/kbroker/kbroker/internal/base/mapkeys"
)

// Delegation tokens (KIP-48) are stored as configs of a private resource type, so that older brokers preserve them. The
// resource's name is the token's ID. Its configs are
//
//	owner      TYPE:NAME of the user that the token authenticates as
//	requester  TYPE:NAME of the user who requested it
//	renewers   TYPE:NAME of the other users who may renew it, one per line
//	issued     the issue time, in Unix milliseconds
//	expires    the expiry time, which a renewal extends
//	max        the time beyond which it can't be renewed
//
// The token's secret isn't stored: it is derived from the ID and the brokers' delegation.token.secret.key.

var tokenTimeTable = &table[int64]{kind: resourceToken, encode: encodeInt64, decode: decodeInt64,
	holds: func(_, key string) bool { return key == "issued" || key == "expires" || key == "max" }}

const (
	// maxTokens is how many delegation tokens a cluster may have.
	maxTokens = 100_000
	// maxRenewers is how many renewers a token may have.
	maxRenewers = 1_000
	// maxTokenPrincipals is the maximum combined length in bytes of a token's principals.
	maxTokenPrincipals = 32767
)

// Token is a delegation token. Principals are TYPE:NAME.
type Token struct {
	ID               string
	Owner, Requester string
	Renewers         []string
	// Times are in Unix milliseconds.
	IssuedMillis, ExpiresMillis, MaxMillis int64
}

// CanBeRenewedBy reports whether a principal may renew, expire and describe the token.
func (t *Token) CanBeRenewedBy(principal string) bool {
	return t.Owner == principal || slices.Contains(t.Renewers, principal)
}

// expired reports whether the token has expired.
func (t *Token) expired(nowMillis int64) bool { return min(t.ExpiresMillis, t.MaxMillis) < nowMillis }

func tokenResource(id string) ConfigResource { return resourceToken.named(id) }

// TokenID returns the ID of the token that a config resource stores. ok is false for other resources.
func TokenID(r ConfigResource) (id string, ok bool) { return r.Name, r.is(resourceToken) }

// Token returns a delegation token; ok is false if there is none.
func (i *Image) Token(id string) (t Token, ok bool) {
	settings := i.Configs(tokenResource(id))
	if settings == nil {
		return t, false
	}
	number := func(key string) int64 {
		// 0 is a time in the past, so a token with a malformed expiry time counts as expired.
		n, _ := tokenTimeTable.get(i, id, key)
		return n
	}
	t = Token{ID: id, Owner: settings["owner"], Requester: settings["requester"], IssuedMillis: number("issued"),
		ExpiresMillis: number("expires"), MaxMillis: number("max")}
	if renewers := settings["renewers"]; renewers != "" {
		t.Renewers = strings.Split(renewers, "\n")
	}
	return t, true
}

// Tokens ranges over all delegation tokens in no particular order.
func (i *Image) Tokens() iter.Seq[Token] {
	return func(yield func(Token) bool) {
		for id := range i.rowsOf(resourceToken) {
			if t, ok := i.Token(id); ok && !yield(t) {
				return
			}
		}
	}
}

func (t *Token) records() []Record {
	r := tokenResource(t.ID)
	records := []Record{
		tokenTimeTable.set(t.ID, "expires", t.ExpiresMillis), tokenTimeTable.set(t.ID, "issued", t.IssuedMillis),
		tokenTimeTable.set(t.ID, "max", t.MaxMillis), ConfigRecord{r, "owner", &t.Owner},
	}
	if len(t.Renewers) > 0 {
		records = append(records, ConfigRecord{r, "renewers", new(strings.Join(t.Renewers, "\n"))})
	}
	return append(records, ConfigRecord{r, "requester", &t.Requester})
}

func removeToken(id string, settings map[string]string) (records []Record) {
	for _, key := range mapkeys.Sorted(settings) {
		records = append(records, ConfigRecord{Resource: tokenResource(id), Key: key})
	}
	return records
}

// later returns nowMillis plus millis, guarding against overflow. The result is never before nowMillis.
func later(nowMillis, millis int64) int64 {
	if millis > math.MaxInt64-nowMillis {
		return math.MaxInt64
	}
	return nowMillis + millis
}

// CreateToken creates a delegation token. Its result is a Token; if it is rejected, the error is a *APIError.
type CreateToken struct {
	Owner, Requester string
	Renewers         []string
	// LifeMillis is the token's maximum lifetime. RenewMillis is how long it is valid without a renewal.
	LifeMillis, RenewMillis int64
}

// Decide returns the token's records.
func (op CreateToken) Decide(img *Image, env Env) (Decision, error) {
	bytes := len(op.Owner) + len(op.Requester)
	for _, renewer := range op.Renewers {
		bytes += len(renewer)
	}
	switch {
	case len(op.Renewers) > maxRenewers || bytes > maxTokenPrincipals:
		return Decision{}, NewAPIError(kerr.InvalidRequest,
			"A delegation token may have at most %d renewers, and its principals may be at most %d bytes long in total.",
			maxRenewers, maxTokenPrincipals)
	case slices.ContainsFunc(op.Renewers, func(p string) bool { return strings.Contains(p, "\n") }):
		return Decision{}, NewAPIError(kerr.InvalidRequest, "A renewer's name must not contain a line break.")
	case img.numOf(resourceToken) >= maxTokens:
		return Decision{}, NewAPIError(kerr.PolicyViolation, "The limit of %d delegation tokens has been reached.",
			maxTokens)
	}
	id := env.NewUUID()
	t := Token{ID: base64.RawURLEncoding.EncodeToString(id[:]), Owner: op.Owner, Requester: op.Requester,
		Renewers: op.Renewers, IssuedMillis: env.NowMillis, MaxMillis: later(env.NowMillis, op.LifeMillis)}
	t.ExpiresMillis = min(t.MaxMillis, later(env.NowMillis, op.RenewMillis))
	return Decision{Records: t.records(), Result: t}, nil
}

// ChangeToken renews or expires a token. Its result is the expiry time in Unix milliseconds; if it is rejected, the
// error is a *APIError.
type ChangeToken struct {
	ID string
	// By is the requesting principal, as TYPE:NAME.
	By string
	// Millis is how long the token remains valid from now. If it is negative, the token is removed.
	Millis int64
}

// Decide returns the records of the change.
func (op ChangeToken) Decide(img *Image, env Env) (Decision, error) {
	t, ok := img.Token(op.ID)
	switch {
	case !ok:
		return Decision{}, &APIError{Kafka: kerr.DelegationTokenNotFound}
	case op.Millis >= 0 && t.expired(env.NowMillis):
		return Decision{}, &APIError{Kafka: kerr.DelegationTokenExpired}
	case !t.CanBeRenewedBy(op.By):
		return Decision{}, &APIError{Kafka: kerr.DelegationTokenOwnerMismatch}
	case op.Millis < 0:
		return Decision{Records: removeToken(op.ID, img.Configs(tokenResource(op.ID))), Result: env.NowMillis}, nil
	}
	expires := min(t.MaxMillis, later(env.NowMillis, op.Millis))
	return Decision{Records: []Record{tokenTimeTable.set(op.ID, "expires", expires)}, Result: expires}, nil
}

// RemoveExpiredTokens removes the tokens that have expired. It has no result.
type RemoveExpiredTokens struct{}

// Decide returns the records that remove the tokens.
func (RemoveExpiredTokens) Decide(img *Image, env Env) (d Decision, err error) {
	for _, id := range img.namesOf(resourceToken) {
		if t, ok := img.Token(id); ok && t.expired(env.NowMillis) {
			d.Records = append(d.Records, removeToken(id, img.Configs(tokenResource(id)))...)
		}
	}
	return d, nil
}

// ExpiredTokens counts the tokens that have expired.
func (i *Image) ExpiredTokens(nowMillis int64) (n int) {
	for t := range i.Tokens() {
		if t.expired(nowMillis) {
			n++
		}
	}
	return n
}
