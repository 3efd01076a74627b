package security

import (
	"bytes"
	"sync"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/auth/sasl"
	"github.com/kbroker/kbroker/internal/config"
)

// saltKey returns the key for deriving the SCRAM salts of unknown users and of the users defined with --user. It is
// based on a directory ID of the broker with the lowest node ID. That ID is suitable because all brokers know it,
// clients can't read it, and it is stable as long as that broker keeps its data.
func saltKey(img *metadata.Image) []byte {
	var id metadata.DirectoryID
	if brokers := img.Brokers(); len(brokers) > 0 {
		id = brokers[0].Directory
		// A standalone broker registers without a Directory, so use the ID of its first log directory.
		if id == (metadata.DirectoryID{}) && len(brokers[0].LogDirs) > 0 {
			id = brokers[0].LogDirs[0]
		}
	}
	return sasl.NewSaltKey(img.ClusterID + string(id[:]))
}

// staticUsers are the users defined by --user, who can also authenticate with SCRAM.
type staticUsers struct {
	passwords map[string]config.Secret

	mu sync.Mutex
	// key is the salt key from which credentials were derived.
	key         []byte
	credentials scramCredentials
}

// scramCredentials holds credentials by mechanism and user.
type scramCredentials map[string]map[string]sasl.Credential

// newStaticUsers returns nil if --user defines no users.
func newStaticUsers(passwords map[string]config.Secret, img *metadata.Image) (*staticUsers, error) {
	if len(passwords) == 0 {
		return nil, nil
	}
	u := &staticUsers{passwords: passwords}
	_, err := u.credentialsFor(saltKey(img))
	return u, err
}

// credentialsFor returns the credentials whose salts are derived from key. The key changes when a cluster forms. The
// next authentication then hashes all passwords again, which takes about a millisecond for each user and mechanism. An
// authentication attempt by an unknown user triggers this too, so neither the salt nor the delay reveals which users
// exist.
func (u *staticUsers) credentialsFor(key []byte) (scramCredentials, error) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if bytes.Equal(key, u.key) {
		return u.credentials, nil
	}
	credentials := scramCredentials{}
	for _, mechanism := range []string{sasl.ScramSHA256, sasl.ScramSHA512} {
		credentials[mechanism] = map[string]sasl.Credential{}
		for user, password := range u.passwords {
			c, err := sasl.PasswordCredential(mechanism, string(password), sasl.NewSalt(key, user))
			if err != nil {
				return nil, err
			}
			credentials[mechanism][user] = c
		}
	}
	u.key, u.credentials = key, credentials
	return credentials, nil
}
