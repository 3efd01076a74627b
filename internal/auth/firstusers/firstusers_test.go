package firstusers

import (
	"reflect"
	"strings"
	"testing"

	"github.com/kbroker/kbroker/internal/auth/sasl"
)

func salt() []byte { return []byte("salt") }

func TestParse(t *testing.T) {
	want, err := sasl.PasswordCredential(sasl.ScramSHA512, "it's=secret", salt())
	if err != nil {
		t.Fatal(err)
	}
	for _, text := range []string{
		"SCRAM-SHA-512=[name=alice,password=it's=secret]",
		`SCRAM-SHA-512=[name="alice",password="it's=secret",iterations=4096,salt="c2FsdA=="]`,
	} {
		u, err := Parse(text, salt)
		got := sasl.Credential{Salt: u.Salt, StoredKey: u.StoredKey, ServerKey: u.ServerKey, Iterations: u.Iterations}
		if err != nil || u.Name != "alice" || u.Mechanism != sasl.ScramSHA512 || !reflect.DeepEqual(got, want) {
			t.Errorf("Parse(%q): got %+v, %v, want alice with the SCRAM-SHA-512 credential %+v", text, u, err, want)
		}
	}
}

func TestParse_rejects_invalid_users_without_revealing_passwords(t *testing.T) {
	for text, want := range map[string]string{
		"PLAIN=[name=a,password=hush]":                            "use SCRAM-SHA-256",
		"SCRAM-SHA-256=name=a,password=hush":                      "as in SCRAM-SHA-256=[name",
		"SCRAM-SHA-256=[password=hush]":                           "has no name",
		"SCRAM-SHA-256=[name=a]":                                  "exactly one of password",
		"SCRAM-SHA-256=[name=a,password=hush,iterations=1]":       "from 4096 to 16384",
		"SCRAM-SHA-256=[name=a,saltedpassword=aHVzaA==]":          "requires salt",
		"SCRAM-SHA-256=[name=a,password=hush,salt=!]":             "in base64",
		"SCRAM-SHA-256=[name=a,colour=blue,password=hush]":        "invalid user property colour",
		"SCRAM-SHA-256=[name=a,password=x,hush==]":                "can't contain a comma",
		"SCRAM-SHA-256=[name=a,saltedpassword=hush!,salt=c2Fs]":   "invalid password",
		"SCRAM-SHA-256=[name=a,password=hush,saltedpassword=aHU]": "exactly one of password",
	} {
		if _, err := Parse(text, salt); err == nil || !strings.Contains(err.Error(), want) ||
			strings.Contains(err.Error(), "hush") {
			t.Errorf("%s: %v doesn't say %q", text, err, want)
		}
	}
}

func TestSave(t *testing.T) {
	dir := t.TempDir() + "/new"
	if users, err := Read(dir); err != nil || len(users) > 0 {
		t.Fatalf("users before the directory exists: got %v, %v, want none", users, err)
	}
	u, err := Parse("SCRAM-SHA-256=[name=ann,password=x]", salt)
	if err != nil {
		t.Fatal(err)
	}
	for range 2 { // the call is idempotent
		if err := Save(dir, []User{u}); err != nil {
			t.Fatal(err)
		}
	}
	if users, err := Read(dir); err != nil || !reflect.DeepEqual(users, []User{u}) {
		t.Errorf("the saved users: got %v, %v, want only %v", users, err, u)
	}
	if err := Remove(dir); err != nil {
		t.Error(err)
	}
	if users, err := Read(dir); err != nil || len(users) > 0 {
		t.Errorf("users after their removal: got %v, %v, want none", users, err)
	}
}
