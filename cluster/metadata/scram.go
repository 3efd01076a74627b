package metadata

import (
	"encoding/base64"
	"fmt"
	"iter"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
)

// SCRAM credentials are stored as configs of a private resource type, which DescribeConfigs doesn't expose. Older
// brokers preserve them.
//
// Each resource is a user, and each of its configs is a credential: the key is the name of the mechanism, and the value
// is the salted credential in the format that Kafka used in ZooKeeper, with bytes in base64:
//
//	salt=...,stored_key=...,server_key=...,iterations=4096

var scramTable = &table[ScramCredential]{kind: resourceScram, encode: ScramCredential.encode, decode: decodeScram}

const (
	// maxScramUsers is how many users may have credentials.
	maxScramUsers = 100_000
	// maxScramBytes is the maximum length of a user name and of a salt.
	maxScramBytes = 1 << 10
	// The allowed range of the iteration count, as in Kafka.
	minScramIterations, maxScramIterations = 4096, 16384
)

// scramMechanisms are the mechanism names, indexed by Kafka's type code.
var scramMechanisms = []string{1: "SCRAM-SHA-256", 2: "SCRAM-SHA-512"}

// ScramMechanismName returns the name of the mechanism with a type code, or "" if it is unknown.
func ScramMechanismName(mechanism int8) string {
	if mechanism < 1 || int(mechanism) >= len(scramMechanisms) {
		return ""
	}
	return scramMechanisms[mechanism]
}

// ScramMechanismNumber returns the type code of a mechanism, or 0 if it is unknown.
func ScramMechanismNumber(name string) int8 { return int8(max(0, slices.Index(scramMechanisms, name))) }

// ScramCredential is a user's stored credential for one mechanism.
type ScramCredential struct {
	Salt, StoredKey, ServerKey []byte
	Iterations                 int32
}

// String hides the credential.
func (ScramCredential) String() string { return "[hidden]" }

// GoString hides the credential.
func (ScramCredential) GoString() string { return "[hidden]" }

func (c ScramCredential) encode() string {
	b := base64.StdEncoding.EncodeToString
	return fmt.Sprintf("salt=%s,stored_key=%s,server_key=%s,iterations=%d", b(c.Salt), b(c.StoredKey), b(c.ServerKey),
		c.Iterations)
}

func decodeScram(stored storedConfig) (c ScramCredential, ok bool) {
	bytes := map[string]*[]byte{"salt": &c.Salt, "stored_key": &c.StoredKey, "server_key": &c.ServerKey}
	for part := range strings.SplitSeq(stored.text, ",") {
		name, value, _ := strings.Cut(part, "=")
		var err error
		if to := bytes[name]; to != nil {
			*to, err = base64.StdEncoding.DecodeString(value)
		} else if name == "iterations" {
			var n int64
			n, err = strconv.ParseInt(value, 10, 32)
			c.Iterations = int32(n)
		}
		if err != nil {
			return ScramCredential{}, false
		}
	}
	return c, len(c.StoredKey) > 0 && len(c.ServerKey) > 0 && c.Iterations > 0
}

// ScramCredential returns a user's credential for the mechanism with this name.
func (i *Image) ScramCredential(mechanism, user string) (ScramCredential, bool) {
	c, ok := scramTable.get(i, user, mechanism)
	c.Salt, c.StoredKey, c.ServerKey = slices.Clone(c.Salt), slices.Clone(c.StoredKey), slices.Clone(c.ServerKey)
	return c, ok
}

// ScramMechanism is a mechanism that a user can authenticate with.
type ScramMechanism struct {
	// Mechanism is Kafka's type code.
	Mechanism  int8
	Iterations int32
}

// ScramMechanisms lists the mechanisms that a user has credentials for, ordered by type code.
func (i *Image) ScramMechanisms(user string) (list []ScramMechanism) {
	for n, name := range scramMechanisms {
		if c, ok := i.ScramCredential(name, user); ok {
			list = append(list, ScramMechanism{int8(n), c.Iterations})
		}
	}
	return list
}

// ScramUsers ranges over the users that have credentials, in no particular order.
func (i *Image) ScramUsers() iter.Seq[string] {
	return slices.Values(i.namesOf(resourceScram))
}

// AlterScramCredentials sets and removes credentials. A user may appear only once. The result is []ScramResult, one for
// each user, in the order in which the operation first names them.
type AlterScramCredentials struct {
	Deletions  []ScramDeletion
	Upsertions []ScramUpsertion
}

// ScramDeletion removes a user's credential for a mechanism, given by its type code.
type ScramDeletion struct {
	User      string
	Mechanism int8
}

// ScramUpsertion sets a user's credential for a mechanism, given by its type code.
type ScramUpsertion struct {
	User       string
	Mechanism  int8
	Credential ScramCredential
}

// ScramResult is the result for one user. Err is nil on success.
type ScramResult struct {
	User string
	Err  *APIError `json:"Refusal,omitempty"`
}

// Decide returns the records that change the credentials.
func (op AlterScramCredentials) Decide(img *Image, _ Env) (Decision, error) {
	var results []ScramResult
	var records []Record // one record per entry of results
	index := map[string]int{}
	add := func(user string, decide func() (Record, *APIError)) {
		i, twice := index[user]
		if !twice {
			r, rejection := decide()
			index[user] = len(results)
			results, records = append(results, ScramResult{user, rejection}), append(records, r)
		} else if results[i].Err == nil {
			results[i].Err = NewAPIError(kerr.DuplicateResource,
				"A user credential cannot be altered twice in the same request")
		}
	}
	for _, d := range op.Deletions {
		add(d.User, func() (Record, *APIError) { return d.decide(img) })
	}
	remaining := max(0, maxScramUsers-img.numOf(resourceScram))
	for _, u := range op.Upsertions {
		add(u.User, func() (Record, *APIError) { return u.decide(img, &remaining) })
	}
	d := Decision{Result: results}
	for i, r := range records {
		if results[i].Err == nil {
			d.Records = append(d.Records, r)
		}
	}
	return d, nil
}

func checkScramUser(user string, mechanism int8) *APIError {
	switch {
	case user == "":
		return NewAPIError(kerr.UnacceptableCredential, "Username must not be empty")
	case ScramMechanismName(mechanism) == "":
		return NewAPIError(kerr.UnsupportedSaslMechanism, "Unknown SCRAM mechanism")
	}
	return nil
}

func (d ScramDeletion) decide(img *Image) (Record, *APIError) {
	if r := checkScramUser(d.User, d.Mechanism); r != nil {
		return nil, r
	}
	resource, key := resourceScram.named(d.User), scramMechanisms[d.Mechanism]
	if _, ok := img.Configs(resource)[key]; !ok {
		return nil, NewAPIError(kerr.ResourceNotFound, "Attempt to delete a user credential that does not exist")
	}
	return ConfigRecord{Resource: resource, Key: key}, nil
}

func (u ScramUpsertion) decide(img *Image, remaining *int) (Record, *APIError) {
	if r := checkScramUser(u.User, u.Mechanism); r != nil {
		return nil, r
	}
	resource, c := resourceScram.named(u.User), u.Credential
	switch {
	case c.Iterations < minScramIterations:
		return nil, NewAPIError(kerr.UnacceptableCredential, "Too few iterations")
	case c.Iterations > maxScramIterations:
		return nil, NewAPIError(kerr.UnacceptableCredential, "Too many iterations")
	case len(u.User) > maxScramBytes || len(c.Salt) > maxScramBytes:
		return nil, NewAPIError(kerr.UnacceptableCredential, "The user name or the SCRAM salt is longer than %d bytes",
			maxScramBytes)
	}
	if len(img.Configs(resource)) == 0 {
		if *remaining == 0 {
			return nil, NewAPIError(kerr.PolicyViolation, "The limit of %d users with SCRAM credentials has been reached.",
				maxScramUsers)
		}
		*remaining--
	}
	return scramTable.set(u.User, scramMechanisms[u.Mechanism], c), nil
}
