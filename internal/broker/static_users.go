package broker

import (
	"bytes"
	"sync/atomic"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/auth/sasl"
	"github.com/kbroker/kbroker/internal/config"
)

// saltKey returns the key from which the SCRAM salts of unknown users and of the users defined with --user are derived.
// The key is derived from a directory ID of the broker with the lowest node ID. All brokers know that ID, clients can't
// read it, and it is stable as long as that broker keeps its data.
func saltKey(img *metadata.Image) []byte {
	var id metadata.TopicID
	if brokers := img.Brokers(); len(brokers) > 0 {
		id = brokers[0].Directory
		// A standalone broker registers no such ID, so use the ID of its first log directory.
		if id == (metadata.TopicID{}) && len(brokers[0].LogDirs) > 0 {
			id = brokers[0].LogDirs[0]
		}
	}
	return sasl.NewSaltKey(img.ClusterID + string(id[:]))
}

// staticUsers are the users defined by --user, who can also authenticate with SCRAM.
type staticUsers struct {
	passwords map[string]config.Secret
	// run runs a function in the background.
	run func(func() error)
	// hashed holds the credentials, derived from the current salt key or the previous one.
	hashed  atomic.Pointer[hashedUsers]
	hashing atomic.Bool
}

type hashedUsers struct {
	key         []byte
	credentials map[string]map[string]sasl.Credential // by mechanism and user
}

// newStaticUsers returns nil if --user defines no users.
func newStaticUsers(passwords map[string]config.Secret, img *metadata.Image, run func(func() error)) (*staticUsers,
	error) {
	if len(passwords) == 0 {
		return nil, nil
	}
	o := &staticUsers{passwords: passwords, run: run}
	return o, o.hash(saltKey(img))
}

// hash derives the credentials. That takes about a millisecond for each user and mechanism.
func (o *staticUsers) hash(key []byte) error {
	h := &hashedUsers{key: key, credentials: map[string]map[string]sasl.Credential{}}
	for _, mechanism := range []string{sasl.ScramSHA256, sasl.ScramSHA512} {
		h.credentials[mechanism] = map[string]sasl.Credential{}
		for user, password := range o.passwords {
			c, err := sasl.PasswordCredential(mechanism, string(password), sasl.NewSalt(key, user))
			if err != nil {
				return err
			}
			h.credentials[mechanism][user] = c
		}
	}
	o.hashed.Store(h)
	return nil
}

// current returns the credentials and their salt key. If the key has changed, new credentials are derived in the
// background. Until they are ready, the old credentials and the old key are used, so that salts don't reveal which
// users exist.
func (o *staticUsers) current(img *metadata.Image) *hashedUsers {
	h := o.hashed.Load()
	if key := saltKey(img); !bytes.Equal(key, h.key) && o.hashing.CompareAndSwap(false, true) {
		o.run(func() error {
			defer o.hashing.Store(false)
			return o.hash(key)
		})
	}
	return h
}
