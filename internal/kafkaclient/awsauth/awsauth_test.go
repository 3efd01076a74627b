package awsauth

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

func TestCredentials(t *testing.T) {
	var assumed atomic.Int32
	sts := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.FormValue("ExternalId") != "outside" || !strings.Contains(r.Header.Get("Authorization"), "=PROFILE/") {
			w.WriteHeader(http.StatusForbidden)
			return
		}
		assumed.Add(1)
		fmt.Fprint(w, `<AssumeRoleResponse><AssumeRoleResult><Credentials><AccessKeyId>ROLE</AccessKeyId>`+
			`<SecretAccessKey>s</SecretAccessKey><SessionToken>t</SessionToken><Expiration>2999-01-01T00:00:00Z</Expiration>`+
			`</Credentials></AssumeRoleResult></AssumeRoleResponse>`)
	}))
	defer sts.Close()
	file := t.TempDir() + "/credentials"
	testkit.Check(t, os.WriteFile(file, []byte("[msk]\naws_access_key_id=PROFILE\naws_secret_access_key=s\n"), 0o600))
	for name, value := range map[string]string{"AWS_EC2_METADATA_DISABLED": "true", "AWS_ENDPOINT_URL": sts.URL,
		"AWS_SHARED_CREDENTIALS_FILE": file, "AWS_CONFIG_FILE": os.DevNull, "AWS_PROFILE": "",
		"AWS_ACCESS_KEY_ID": "ENVIRONMENT", "AWS_SECRET_ACCESS_KEY": "s"} {
		t.Setenv(name, value)
	}
	for want, options := range map[string]map[string]string{
		"ENVIRONMENT": nil,
		"PROFILE":     {"awsProfileName": "msk"},
		"ROLE":        {"awsProfileName": "msk", "awsRoleArn": "arn:aws:iam::1:role/link", "awsRoleExternalId": "outside"},
	} {
		if got, err := Credentials(options)(t.Context()); err != nil || got.AccessKey != want {
			t.Errorf("%v: got the key %q, %v; want %s", options, got.AccessKey, err, want)
		}
	}
	ownKey := map[string]string{"awsRoleArn": "arn:aws:iam::1:role/link", "awsRoleExternalId": "outside",
		"awsRoleAccessKeyId": "PROFILE", "awsRoleSecretAccessKey": "s"}
	if got, err := Credentials(ownKey)(t.Context()); err != nil || got.AccessKey != "ROLE" {
		t.Errorf("with awsRoleAccessKeyId: got the key %q, %v", got.AccessKey, err)
	}
	assumed.Store(0)
	shared := Credentials(ownKey)
	for range 3 {
		testkit.Must(shared(t.Context()))
	}
	if n := assumed.Load(); n != 1 {
		t.Errorf("three connections assumed the role %d times", n)
	}
	if _, err := Credentials(map[string]string{"awsProfileName": "missing"})(t.Context()); err == nil {
		t.Error("a missing profile was accepted")
	}
}
