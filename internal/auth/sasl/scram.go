package sasl

import (
	"crypto/hmac"
	"crypto/rand"
	"crypto/subtle"
	"encoding/base64"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/kbroker/kbroker/internal/auth"
)

// Credentials looks up SCRAM credentials. It is called for each authentication, so changes apply to the next one.
type Credentials interface {
	// User returns a user's credential for one of the SCRAM mechanisms.
	User(mechanism, name string) (Credential, bool)
	// Token returns the credential of a delegation token, and the Login that it allows.
	Token(mechanism, id string) (Credential, Login, bool)
	// SaltKey returns the key that derives the salts of unknown users (NewSaltKey).
	SaltKey() []byte
}

// scramMechanism is SCRAM-SHA-256 or SCRAM-SHA-512.
type scramMechanism struct {
	name        string
	credentials Credentials
}

// NewScram returns one of the SCRAM mechanisms. Unknown users can't be distinguished from users with another password:
// they have a salt, too, and fail at the second token.
func NewScram(name string, c Credentials) Mechanism { return &scramMechanism{name, c} }

func (m *scramMechanism) Name() string { return m.name }

func (m *scramMechanism) Begin() Exchange { return &scramExchange{mechanism: m} }

// scramExchange is a SCRAM authentication: the client sends its name, the server a salt, the client its proof, and the
// server its own (RFC 5802). There is no channel binding.
type scramExchange struct {
	mechanism *scramMechanism
	// header begins the client's first message. It holds the authorization ID.
	header, authorizationID string
	user                    string
	credential              Credential
	login                   Login
	// nonce has random numbers of both sides; empty until the first message.
	nonce string
	// clientNonce is the client's part. librdkafka before 2.6.1, and so the kcat of most systems, sends it once more
	// before the nonce. That is as safe, since the proof covers the whole message.
	clientNonce string
	// greeting has the first message of each side, which both sides sign.
	greeting string
}

var (
	errScram = errors.New("malformed SCRAM client message")
	errProof = errors.New("invalid client proof")
)

// Next handles the first message with the user's name, then the last one with the proof.
func (e *scramExchange) Next(token []byte, _ time.Time) ([]byte, *Login, error) {
	if e.nonce == "" {
		answer, err := e.greet(string(token))
		return answer, nil, err
	}
	answer, err := e.check(string(token))
	if err != nil {
		return nil, nil, err
	}
	if e.authorizationID != "" && e.authorizationID != e.user {
		return nil, nil, Refuse(
			"Authentication failed: Client requested an authorization id that is different from username")
	}
	return answer, &e.login, nil
}

// greet responds to the first message: n,[a=AUTHORIZATION ID],n=USER,r=NONCE[,EXTENSION]...
func (e *scramExchange) greet(message string) ([]byte, error) {
	parts := strings.Split(message, ",")
	if len(parts) < 4 || parts[0] != "n" && parts[0] != "y" {
		return nil, errScram
	}
	as, _ := strings.CutPrefix(parts[1], "a=")
	user, named := strings.CutPrefix(parts[2], "n=")
	nonce, random := strings.CutPrefix(parts[3], "r=")
	if parts[1] != "" && as == parts[1] || !named || user == "" || !random || nonce == "" {
		return nil, errScram
	}
	var ok1, ok2 bool
	e.authorizationID, ok1 = plainName(as)
	e.user, ok2 = plainName(user)
	if !ok1 || !ok2 {
		return nil, errScram
	}
	e.find(slices.ContainsFunc(parts[4:], func(s string) bool { return strings.EqualFold(s, "tokenauth=true") }))
	e.header = message[:len(parts[0])+len(parts[1])+2]
	e.clientNonce, e.nonce = nonce, nonce+rand.Text()
	answer := fmt.Sprintf("r=%s,s=%s,i=%d", e.nonce, base64.StdEncoding.EncodeToString(e.credential.Salt),
		e.credential.Iterations)
	e.greeting = message[len(e.header):] + "," + answer
	return []byte(answer), nil
}

// find looks for the credential that the client has to prove. An unknown name has one, too. byToken reports that the
// client named a delegation token instead of a user (KIP-48).
func (e *scramExchange) find(byToken bool) {
	m := e.mechanism
	var known bool
	if byToken {
		e.credential, e.login, known = m.credentials.Token(m.name, e.user)
	} else {
		e.credential, known = m.credentials.User(m.name, e.user)
		e.login = Login{Principal: auth.User(e.user)}
	}
	if !known {
		e.credential = unknown(m.credentials.SaltKey(), m.name, e.user)
	}
}

// check responds to the last message, c=HEADER,r=NONCE[,EXTENSION]...,p=PROOF. The proof is the client's key XOR a
// signature made with the stored key, which is a hash of the client's key.
func (e *scramExchange) check(message string) ([]byte, error) {
	end := strings.LastIndex(message, ",p=")
	if end < 0 {
		return nil, errScram
	}
	parts := strings.Split(message[:end], ",")
	key, err := base64.StdEncoding.DecodeString(message[end+len(",p="):])
	if err != nil || len(parts) < 2 || parts[0] != "c="+base64.StdEncoding.EncodeToString([]byte(e.header)) ||
		parts[1] != "r="+e.nonce && parts[1] != "r="+e.clientNonce+e.nonce {
		return nil, errScram
	}
	h, signed := hashOf(e.mechanism.name), e.greeting+","+message[:end]
	signature := mac(h, e.credential.StoredKey, signed)
	if len(key) != len(signature) {
		return nil, errProof
	}
	subtle.XORBytes(key, key, signature)
	stored := h()
	stored.Write(key)
	if !hmac.Equal(stored.Sum(nil), e.credential.StoredKey) {
		return nil, errProof
	}
	return []byte("v=" + base64.StdEncoding.EncodeToString(mac(h, e.credential.ServerKey, signed))), nil
}

// plainName returns the name that a message contains with =2C for a comma and =3D for an equals sign.
func plainName(sent string) (name string, ok bool) {
	name = strings.ReplaceAll(strings.ReplaceAll(sent, "=2C", ","), "=3D", "=")
	return name, sentName(name) == sent
}

// sentName returns a name as messages contain it.
func sentName(name string) string {
	return strings.ReplaceAll(strings.ReplaceAll(name, "=", "=3D"), ",", "=2C")
}
