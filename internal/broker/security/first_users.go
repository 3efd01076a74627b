package security

import (
	"context"
	"crypto/hmac"
	"crypto/rand"
	"log/slog"
	"maps"
	"slices"

	"github.com/kbroker/kbroker/cluster"
	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/auth/firstusers"
	"github.com/kbroker/kbroker/internal/auth/sasl"
	"github.com/kbroker/kbroker/internal/config"
)

// FirstUsers creates the SCRAM users that are defined outside the cluster's metadata.
type FirstUsers struct {
	Config      *config.Config
	Node        *cluster.Node
	MetadataDir string
	Log         *slog.Logger
}

// Add creates the users that were defined by kafka-storage format, and those from a container image's
// environment variables. Existing users are left unchanged, since another broker of the cluster may have created them.
func (f FirstUsers) Add(ctx context.Context) error {
	if err := f.addImageUsers(ctx); err != nil {
		return err
	}
	if err := f.addFormattedUsers(ctx); err != nil {
		return err
	}
	f.warnOfOverriddenUsers()
	return nil
}

// warnOfOverriddenUsers names the stored users that --user defines too. Removing one from the flag doesn't remove the
// user, but brings the stored password back.
func (f FirstUsers) warnOfOverriddenUsers() {
	img := f.Node.Image()
	for _, user := range slices.Sorted(maps.Keys(f.Config.Users())) {
		if len(img.ScramMechanisms(user)) > 0 {
			f.Log.Warn("a user of --user or --user-file also has a stored password, which applies if the user is "+
				"removed from there; delete it with kbroker user delete", "user", user)
		}
	}
}

func (f FirstUsers) addFormattedUsers(ctx context.Context) error {
	if f.Config.InMemory() {
		return nil
	}
	users, err := firstusers.Read(f.MetadataDir)
	if err != nil || len(users) == 0 {
		return err
	}
	for _, u := range users {
		if _, exists := f.Node.Image().ScramCredential(u.Mechanism, u.Name); exists {
			continue
		}
		if err := f.Set(ctx, u); err != nil {
			return err
		}
	}
	f.Log.Info("imported the users added by kafka-storage format", "users", len(users))
	return firstusers.Remove(f.MetadataDir)
}

// Set creates or replaces a user's credential. It needs only f.Node.
func (f FirstUsers) Set(ctx context.Context, u firstusers.User) error {
	return f.addScramUser(ctx, u.Mechanism, u.Name, sasl.Credential{Salt: u.Salt, StoredKey: u.StoredKey,
		ServerKey: u.ServerKey, Iterations: u.Iterations})
}

// addImageUsers creates SCRAM credentials for the users from a container image's environment variables, as Bitnami's
// image does.
func (f FirstUsers) addImageUsers(ctx context.Context) error {
	for user, password := range f.Config.ImageUsers() {
		for _, mechanism := range []string{sasl.ScramSHA256, sasl.ScramSHA512} {
			if stored, exists := f.Node.Image().ScramCredential(mechanism, user); exists {
				if !isPassword(mechanism, string(password), stored) {
					f.Log.Warn("SCRAM user already exists, so the password in the environment variables is ignored; "+
						"use kafka-configs to change the password",
						"user", user, "mechanism", mechanism)
				}
				continue
			}
			c, err := sasl.PasswordCredential(mechanism, string(password), []byte(rand.Text()))
			if err != nil {
				return err
			}
			if err := f.addScramUser(ctx, mechanism, user, c); err != nil {
				return err
			}
		}
	}
	return nil
}

// isPassword reports whether a credential was derived from a password.
func isPassword(mechanism, password string, c metadata.ScramCredential) bool {
	salted, err := sasl.SaltedPassword(mechanism, password, c.Salt, int(c.Iterations))
	return err == nil &&
		hmac.Equal(c.StoredKey, sasl.NewCredential(mechanism, salted, c.Salt, int(c.Iterations)).StoredKey)
}

func (f FirstUsers) addScramUser(ctx context.Context, mechanism, user string, c sasl.Credential) error {
	result, err := f.Node.Do(ctx, metadata.AlterScramCredentials{Upsertions: []metadata.ScramUpsertion{{User: user,
		Mechanism: metadata.ScramMechanismNumber(mechanism), Credential: metadata.ScramCredential{Salt: c.Salt,
			StoredKey: c.StoredKey, ServerKey: c.ServerKey, Iterations: int32(c.Iterations)}}}})
	if err != nil {
		return err
	}
	if r := result.([]metadata.ScramResult)[0].Err; r != nil {
		return r
	}
	return nil
}
