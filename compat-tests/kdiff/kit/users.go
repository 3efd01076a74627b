package kit

import (
	"context"
	"crypto/pbkdf2"
	"crypto/sha256"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/kbroker/kbroker/compat-tests/kdiff/diff"
)

// User is a SCRAM user of one case on one side. It has only the permissions that May grants. The requests that set it
// up are unrecorded, and the user and its ACLs are deleted when the case ends.
type User struct {
	Name string

	t       *diff.T
	admin   *diff.Conn
	entries int
}

const (
	scramSHA256 = 1
	iterations  = 4096
	settled     = 10 * time.Second
)

// NewUser creates a user with SCRAM credentials.
func NewUser(t *diff.T, name string) *User {
	u := &User{Name: t.Name(name), t: t, admin: t.Dial()}
	salted, err := pbkdf2.Key(sha256.New, u.password(), []byte(u.Name), iterations, sha256.Size)
	if err != nil {
		t.Fail("set-up: %v", err)
	}
	put := kmsg.NewPtrAlterUserSCRAMCredentialsRequest()
	row := kmsg.NewAlterUserSCRAMCredentialsRequestUpsertion()
	row.Name, row.Mechanism, row.Iterations = u.Name, scramSHA256, iterations
	row.Salt, row.SaltedPassword = []byte(u.Name), salted
	put.Upsertions = append(put.Upsertions, row)
	t.Quiet(func() {
		if r := diff.Do(u.admin, "put user", 0, put).Results[0]; r.ErrorCode != 0 {
			t.Fail("set-up: cannot make a user: %s", diff.ErrorName(r.ErrorCode))
		}
	})
	t.AtEnd(u.remove)
	return u
}

func (u *User) password() string { return u.Name + "-secret" }

// principal is the user as ACLs name it.
func (u *User) principal() string { return "User:" + u.Name }

// Dial opens a connection and authenticates, unrecorded.
func (u *User) Dial() (c *diff.Conn) {
	u.t.Quiet(func() {
		// A broker may know the user a moment later than the one that stored it.
		for deadline := time.Now().Add(settled); ; {
			if c = u.t.DialSASL(); u.authenticate(c) {
				return
			}
			if c.Close(); time.Now().After(deadline) {
				u.t.Fail("set-up: %s cannot log in", u.Name)
			}
		}
	})
	return c
}

func (u *User) authenticate(c *diff.Conn) bool {
	mechanism := scram.Auth{User: u.Name, Pass: u.password()}.AsSha256Mechanism()
	hello := kmsg.NewPtrSASLHandshakeRequest()
	hello.Mechanism = mechanism.Name()
	if resp, ok := diff.Try(c, "handshake", 1, hello); !ok || resp.ErrorCode != 0 {
		return false
	}
	session, token, err := mechanism.Authenticate(context.Background(), "")
	for done := false; err == nil && !done; {
		req := kmsg.NewPtrSASLAuthenticateRequest()
		req.SASLAuthBytes = token
		resp, ok := diff.Try(c, "authenticate", 2, req)
		if !ok || resp.ErrorCode != 0 {
			return false
		}
		done, token, err = session.Challenge(resp.SASLAuthBytes)
	}
	return err == nil
}

// May grants permissions, each written as "read topic NAME", "alter cluster" or "write topic PREFIX*". They are in
// effect when it returns, on open connections too.
func (u *User) May(permissions ...string) { u.add(kmsg.ACLPermissionTypeAllow, permissions) }

// MayNot denies permissions, written as for May.
func (u *User) MayNot(permissions ...string) { u.add(kmsg.ACLPermissionTypeDeny, permissions) }

func (u *User) add(kind kmsg.ACLPermissionType, permissions []string) {
	if len(permissions) == 0 {
		return
	}
	req := kmsg.NewPtrCreateACLsRequest()
	for _, permission := range permissions {
		acl := ACL(permission)
		acl.Principal, acl.PermissionType = u.principal(), kind
		req.Creations = append(req.Creations, acl)
	}
	u.entries += len(permissions)
	u.t.Quiet(func() {
		for i, r := range diff.Do(u.admin, "create ACLs", 3, req).Results {
			if r.ErrorCode != 0 {
				u.t.Fail("set-up: cannot give the right %q: %s", permissions[i], diff.ErrorName(r.ErrorCode))
			}
		}
	})
	AwaitACLs(u.t, u.admin, u.principal(), u.entries)
}

// AwaitACLs waits until the broker's authorizer has n ACLs for a principal.
func AwaitACLs(t *diff.T, c *diff.Conn, principal string, n int) {
	t.Quiet(func() {
		req := kmsg.NewPtrDescribeACLsRequest()
		req.ResourceType, req.ResourcePatternType, req.Operation, req.PermissionType = 1, 1, 1, 1
		req.Principal = &principal
		if !t.Until("ACLs count", settled, func() bool {
			found := 0
			for _, r := range diff.Do(c, "ACLs", 3, req).Resources {
				found += len(r.ACLs)
			}
			return found == n
		}) {
			t.Fail("set-up: %s has no %d ACLs", principal, n)
		}
	})
}

// ACL returns the ACL for a permission written as for May, without a principal.
func ACL(permission string) kmsg.CreateACLsRequestCreation {
	acl := kmsg.NewCreateACLsRequestCreation()
	acl.Host, acl.PermissionType = "*", kmsg.ACLPermissionTypeAllow
	words := strings.SplitN(permission, " ", 3)
	if len(words) == 2 {
		words = append(words, "kafka-cluster")
	}
	var err, err2 error
	acl.Operation, err = kmsg.ParseACLOperation(words[0])
	acl.ResourceType, err2 = kmsg.ParseACLResourceType(words[1])
	if err != nil || err2 != nil {
		panic("not a right: " + permission)
	}
	acl.ResourceName = words[2]
	if prefix, ok := strings.CutSuffix(acl.ResourceName, "*"); ok && prefix != "" {
		acl.ResourceName, acl.ResourcePatternType = prefix, kmsg.ACLResourcePatternTypePrefixed
	}
	return acl
}

func (u *User) remove() {
	acls := kmsg.NewPtrDeleteACLsRequest()
	f := kmsg.NewDeleteACLsRequestFilter()
	f.ResourceType, f.ResourcePatternType, f.Operation, f.PermissionType = 1, 1, 1, 1
	f.Principal = new(u.principal())
	acls.Filters = append(acls.Filters, f)
	diff.Do(u.admin, "delete ACLs", 3, acls)
	user := kmsg.NewPtrAlterUserSCRAMCredentialsRequest()
	row := kmsg.NewAlterUserSCRAMCredentialsRequestDeletion()
	row.Name, row.Mechanism = u.Name, scramSHA256
	user.Deletions = append(user.Deletions, row)
	diff.Do(u.admin, "delete user", 0, user)
}

// WithoutAndWith calls do for a new user without the permissions and then, on the same connection, with them. when is
// "without" or "with".
func WithoutAndWith(t *diff.T, permissions []string, do func(c *diff.Conn, when string)) {
	u := NewUser(t, "alice")
	c := u.Dial()
	do(c, "without")
	u.May(permissions...)
	do(c, "with")
}
