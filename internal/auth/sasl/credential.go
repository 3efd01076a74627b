package sasl

import (
	"crypto/hmac"
	"crypto/pbkdf2"
	"crypto/sha256"
	"crypto/sha512"
	"hash"
	"math/big"
)

// The names of the SCRAM mechanisms (RFC 5802).
const (
	ScramSHA256 = "SCRAM-SHA-256"
	ScramSHA512 = "SCRAM-SHA-512"
)

// ScramIterations is the default iteration count, as with Kafka's tools.
const ScramIterations = 4096

// Credential is a stored SCRAM credential. The password can't be recovered from it, but anyone who has it could
// impersonate the server.
type Credential struct {
	Salt, StoredKey, ServerKey []byte
	Iterations                 int
}

// hashOf returns the hash of a SCRAM mechanism; nil for any other.
func hashOf(mechanism string) func() hash.Hash {
	switch mechanism {
	case ScramSHA256:
		return sha256.New
	case ScramSHA512:
		return sha512.New
	}
	return nil
}

func mac(h func() hash.Hash, key []byte, text string) []byte {
	m := hmac.New(h, key)
	m.Write([]byte(text))
	return m.Sum(nil)
}

// NewCredential derives a credential from a salted password, as sent in AlterUserScramCredentials.
func NewCredential(mechanism string, saltedPassword, salt []byte, iterations int) Credential {
	h := hashOf(mechanism)
	stored := h()
	stored.Write(mac(h, saltedPassword, "Client Key"))
	return Credential{Salt: salt, StoredKey: stored.Sum(nil), ServerKey: mac(h, saltedPassword, "Server Key"),
		Iterations: iterations}
}

// PasswordCredential derives the credential from a password. It takes about a millisecond.
func PasswordCredential(mechanism, password string, salt []byte) (Credential, error) {
	salted, err := SaltedPassword(mechanism, password, salt, ScramIterations)
	if err != nil {
		return Credential{}, err
	}
	return NewCredential(mechanism, salted, salt, ScramIterations), nil
}

// SaltedPassword computes SCRAM's SaltedPassword, as clients do.
func SaltedPassword(mechanism, password string, salt []byte, iterations int) ([]byte, error) {
	h := hashOf(mechanism)
	return pbkdf2.Key(h, password, salt, iterations, h().Size())
}

// NewSalt derives a deterministic salt from a key and a user name. It looks like the salts of Kafka's tools: 130 bits,
// written as digits and lowercase letters.
func NewSalt(key []byte, name string) []byte {
	sum := mac(sha256.New, key, name)
	// Set the leading bits so that the salt always has 26 characters, the most common length of Kafka's random salts.
	sum[0] = 2 | sum[0]&1
	return []byte(new(big.Int).SetBytes(sum[:17]).Text(36))
}

// fakeCredential returns the credential that is used for an unknown user. No password matches it.
func fakeCredential(key []byte, mechanism, name string) Credential {
	c := Credential{Salt: NewSalt(key, name), Iterations: ScramIterations}
	c.StoredKey = mac(hashOf(mechanism), key, "no client key\x00"+name)
	c.ServerKey = mac(hashOf(mechanism), key, "no server key\x00"+name)
	return c
}

// NewSaltKey derives the key for the fake salts of unknown users. The secret must be unguessable, unknown to clients,
// identical on all brokers of a cluster, and stable across restarts.
func NewSaltKey(secret string) []byte {
	return mac(sha256.New, []byte(secret), "salts of unknown users")
}
