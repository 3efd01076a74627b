package sasl

import (
	"crypto/hmac"
	"crypto/pbkdf2"
	"crypto/rand"
	"crypto/subtle"
	"encoding/base64"
	"errors"
	"fmt"
	"hash"
	"strconv"
	"strings"
)

// maxScramIterations is how often a server may let a client hash its password: a second's work at most.
const maxScramIterations = 1 << 20

// scramClient is the client's side of scramExchange. Like Kafka, it doesn't prepare passwords with stringprep.
type scramClient struct {
	hash           func() hash.Hash
	user, password string
	greeting       string // its first message, without the header
	nonce          string
	verdict        string // how the server's last message has to begin
}

var errScramServer = errors.New("the server's answer isn't one of SCRAM")

// next returns the token after the server's response, as Password.Begin describes.
func (c *scramClient) next(answer []byte) ([]byte, error) {
	const header = "n,,"
	switch {
	case c.greeting == "":
		c.nonce = rand.Text()
		c.greeting = "n=" + sentName(c.user) + ",r=" + c.nonce
		return []byte(header + c.greeting), nil
	case c.verdict == "":
		proof, err := c.prove(string(answer), "c="+base64.StdEncoding.EncodeToString([]byte(header)))
		return []byte(proof), err
	}
	if said, failed := strings.CutPrefix(string(answer), "e="); failed {
		return nil, fmt.Errorf("the server refuses the login: %q", said)
	}
	if said, _, _ := strings.Cut(string(answer), ","); !hmac.Equal([]byte(said), []byte(c.verdict)) {
		return nil, errors.New("the server doesn't know the password")
	}
	return nil, nil
}

// prove returns the last message, which starts with binding, for the server's first: r=NONCE,s=SALT,i=ITERATIONS.
func (c *scramClient) prove(answer, binding string) (string, error) {
	parts := strings.Split(answer, ",")
	if len(parts) < 3 || !strings.HasPrefix(parts[0], "r="+c.nonce) || !strings.HasPrefix(parts[1], "s=") ||
		!strings.HasPrefix(parts[2], "i=") {
		return "", errScramServer
	}
	salt, err := base64.StdEncoding.DecodeString(parts[1][2:])
	if err != nil {
		return "", errScramServer
	}
	iterations, err := strconv.Atoi(parts[2][2:])
	if err != nil || iterations < ScramIterations || iterations > maxScramIterations {
		return "", fmt.Errorf("the server asks for %q SCRAM iterations; it must be %d to %d", parts[2][2:],
			ScramIterations, maxScramIterations)
	}
	salted, err := pbkdf2.Key(c.hash, c.password, salt, iterations, c.hash().Size())
	if err != nil {
		return "", err
	}
	last := binding + "," + parts[0]
	signed := c.greeting + "," + answer + "," + last
	proof, stored := mac(c.hash, salted, "Client Key"), c.hash()
	stored.Write(proof)
	subtle.XORBytes(proof, proof, mac(c.hash, stored.Sum(nil), signed))
	c.verdict = "v=" + base64.StdEncoding.EncodeToString(mac(c.hash, mac(c.hash, salted, "Server Key"), signed))
	return last + ",p=" + base64.StdEncoding.EncodeToString(proof), nil
}
