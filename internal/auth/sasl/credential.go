package sasl

import (
	"crypto/hmac"
	"crypto/pbkdf2"
	"crypto/sha256"
	"crypto/sha512"
	"hash"
	"math/big"
)

// The names of the mechanisms in which clients prove that they know their password without sending it (RFC 5802).
const (
	ScramSHA256 = "SCRAM-SHA-256"
	ScramSHA512 = "SCRAM-SHA-512"
)

// ScramIterations is the default iteration count, as with Kafka's tools.
const ScramIterations = 4096

// Credential is what a server keeps of a password for one of the SCRAM mechanisms. The password can't be read from it,
// but a server that has it could pass for this one.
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

// NewCredential returns a credential of a password that was salted and hashed already, as clients send new ones.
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

// SaltedPassword hashes a password as clients do.
func SaltedPassword(mechanism, password string, salt []byte, iterations int) ([]byte, error) {
	h := hashOf(mechanism)
	return pbkdf2.Key(h, password, salt, iterations, h().Size())
}

// NewSalt returns a salt that looks like those of Kafka's tools and is always the same for a name and a key: 130 bits
// in digits and small letters.
func NewSalt(key []byte, name string) []byte {
	sum := mac(sha256.New, key, name)
	sum[0] = 2 | sum[0]&1 // as long as most
	return []byte(new(big.Int).SetBytes(sum[:17]).Text(36))
}

// unknown returns the credential that an unknown user seems to have. No password fits.
func unknown(key []byte, mechanism, name string) Credential {
	c := Credential{Salt: NewSalt(key, name), Iterations: ScramIterations}
	c.StoredKey = mac(hashOf(mechanism), key, "no client key\x00"+name)
	c.ServerKey = mac(hashOf(mechanism), key, "no server key\x00"+name)
	return c
}

// NewSaltKey returns a key for the salts of unknown users. secret is something that clients never learn and can't
// guess, the same on all brokers of a cluster and after a restart.
func NewSaltKey(secret string) []byte {
	return mac(sha256.New, []byte(secret), "salts of unknown users")
}
