package config

import (
	"reflect"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/expect"
)

func TestAuthorizer_ACL_01_its_settings_apply_only_if_its_class_is_set(t *testing.T) {
	const class = "authorizer.class.name=" + standardAuthorizer
	for _, c := range []struct {
		file string
		want *Authorizer
	}{
		{"", nil},
		{"authorizer.class.name=\n", nil},
		{class, &Authorizer{}},
		{class + "\nsuper.users=User:CN=a,O=b; User:root ;\nallow.everyone.if.no.acl.found= TRUE ",
			&Authorizer{SuperUsers: []string{"User:CN=a,O=b", "User:root"}, OpenWithoutACL: true}},
		{class + "\nallow.everyone.if.no.acl.found=yes", &Authorizer{}},
	} {
		cfg := mustLoad(t, given{file: map[string]string{"server.properties": c.file}})
		if got := cfg.Static.Authorizer(); !reflect.DeepEqual(got, c.want) || len(cfg.Ignored) > 0 {
			t.Errorf("%q gives %+v, want %+v; ignored are %v", c.file, got, c.want, cfg.Ignored)
		}
	}
	cfg := mustLoad(t, given{file: map[string]string{
		"server.properties": "super.users=User:a\nallow.everyone.if.no.acl.found=true"}})
	expect.Equal(t, "ignored settings without an authorizer", cfg.Ignored,
		[]string{"allow.everyone.if.no.acl.found", "super.users"})
}
