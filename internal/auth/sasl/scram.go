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

// Credentials looks up SCRAM credentials. It is called for each authentication, so a changed credential applies from
// the next authentication on.
type Credentials interface {
	// User returns a user's credential for one of the SCRAM mechanisms.
	User(mechanism, name string) (Credential, bool)
	// Token returns the credential of a delegation token, and the Login that it grants.
	Token(mechanism, id string) (Credential, Login, bool)
	// SaltKey returns the key from which the fake salts of unknown users are derived (see NewSaltKey).
	SaltKey() []byte
}

// scramMechanism is SCRAM-SHA-256 or SCRAM-SHA-512.
type scramMechanism struct {
	name        string
	credentials Credentials
}

// NewScram returns one of the SCRAM mechanisms. A client can't tell an unknown user name from a wrong password: an
// unknown user gets a fake salt, and authentication fails at the client-final message.
func NewScram(name string, c Credentials) Mechanism { return &scramMechanism{name, c} }

func (m *scramMechanism) Name() string { return m.name }

func (m *scramMechanism) Begin() Exchange { return &scramExchange{mechanism: m} }

// scramExchange is a SCRAM authentication: the client sends its user name, the server responds with a salt, the client
// sends its proof, and the server responds with its signature (RFC 5802). Channel binding is not supported.
type scramExchange struct {
	mechanism *scramMechanism
	// header is the GS2 header of the client-first message. It contains the authorization ID.
	header, authorizationID string
	user                    string
	credential              Credential
	login                   Login
	// nonce is the combined client and server nonce. It is empty until the first message.
	nonce string
	// clientNonce is the client's part of the nonce. librdkafka before 2.6.1, which most packaged versions of kcat use,
	// prepends the client nonce to the combined nonce a second time. Accepting that is safe, since the proof covers the
	// whole message.
	clientNonce string
	// firstMessages holds the client-first and server-first messages, which both sides sign.
	firstMessages string
}

var (
	errScram = errors.New("malformed SCRAM client message")
	errProof = errors.New("invalid client proof")
)

// Next handles the client-first message, which has the user name, and then the client-final message, which has the
// proof.
func (e *scramExchange) Next(token []byte, _ time.Time) ([]byte, *Login, error) {
	if e.nonce == "" {
		response, err := e.handleClientFirst(string(token))
		return response, nil, err
	}
	response, err := e.handleClientFinal(string(token))
	if err != nil {
		return nil, nil, err
	}
	if e.authorizationID != "" && e.authorizationID != e.user {
		return nil, nil, ClientError(
			"Authentication failed: Client requested an authorization id that is different from username")
	}
	return response, &e.login, nil
}

// handleClientFirst responds to the client-first message: n,[a=AUTHORIZATION ID],n=USER,r=NONCE[,EXTENSION]...
func (e *scramExchange) handleClientFirst(message string) ([]byte, error) {
	parts := strings.Split(message, ",")
	if len(parts) < 4 {
		return nil, errScram
	}
	if binding := parts[0]; binding != "n" && binding != "y" { // "p=" would require channel binding
		return nil, errScram
	}
	authorizationID, hasAuthorizationID := strings.CutPrefix(parts[1], "a=")
	if parts[1] != "" && !hasAuthorizationID {
		return nil, errScram
	}
	user, hasUser := strings.CutPrefix(parts[2], "n=")
	nonce, hasNonce := strings.CutPrefix(parts[3], "r=")
	if !hasUser || user == "" || !hasNonce || nonce == "" {
		return nil, errScram
	}

	var validID, validUser bool
	e.authorizationID, validID = unescapeName(authorizationID)
	e.user, validUser = unescapeName(user)
	if !validID || !validUser {
		return nil, errScram
	}

	e.findCredential(slices.ContainsFunc(parts[4:], func(s string) bool { return strings.EqualFold(s, "tokenauth=true") }))
	e.header = message[:len(parts[0])+len(parts[1])+2]
	e.clientNonce = nonce
	e.nonce = nonce + rand.Text()
	response := fmt.Sprintf("r=%s,s=%s,i=%d", e.nonce, base64.StdEncoding.EncodeToString(e.credential.Salt),
		e.credential.Iterations)
	e.firstMessages = message[len(e.header):] + "," + response
	return []byte(response), nil
}

// findCredential looks up the user's credential, or a fake one for an unknown user. byToken is true if the name is a
// delegation token ID instead of a user name (KIP-48).
func (e *scramExchange) findCredential(byToken bool) {
	m := e.mechanism
	var known bool
	if byToken {
		e.credential, e.login, known = m.credentials.Token(m.name, e.user)
	} else {
		e.credential, known = m.credentials.User(m.name, e.user)
		e.login = Login{Principal: auth.User(e.user)}
	}
	if !known {
		e.credential = fakeCredential(m.credentials.SaltKey(), m.name, e.user)
	}
}

// handleClientFinal responds to the client-final message: c=HEADER,r=NONCE[,EXTENSION]...,p=PROOF. The proof is
// ClientKey XOR HMAC(StoredKey, messages). The server recovers ClientKey from it, and checks that the hash of ClientKey
// is StoredKey.
func (e *scramExchange) handleClientFinal(message string) ([]byte, error) {
	end := strings.LastIndex(message, ",p=")
	if end < 0 {
		return nil, errScram
	}
	parts := strings.Split(message[:end], ",")
	key, err := base64.StdEncoding.DecodeString(message[end+len(",p="):])
	if err != nil || len(parts) < 2 {
		return nil, errScram
	}
	sameHeader := parts[0] == "c="+base64.StdEncoding.EncodeToString([]byte(e.header))
	sameNonce := parts[1] == "r="+e.nonce || parts[1] == "r="+e.clientNonce+e.nonce
	if !sameHeader || !sameNonce {
		return nil, errScram
	}

	h := hashOf(e.mechanism.name)
	signed := e.firstMessages + "," + message[:end]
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

// unescapeName decodes a user name from a message, in which =2C represents a comma and =3D an equals sign.
func unescapeName(sent string) (name string, ok bool) {
	name = strings.ReplaceAll(strings.ReplaceAll(sent, "=2C", ","), "=3D", "=")
	return name, escapeName(name) == sent
}

// escapeName encodes a user name for a message.
func escapeName(name string) string {
	return strings.ReplaceAll(strings.ReplaceAll(name, "=", "=3D"), ",", "=2C")
}
