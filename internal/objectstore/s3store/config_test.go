package s3store

import (
	"path/filepath"
	"testing"

	"github.com/kbroker/kbroker/internal/objectstore"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// The test sends no request.
func TestAddressingDependsOnTheEndpoint(t *testing.T) {
	t.Setenv("AWS_CONFIG_FILE", filepath.Join(t.TempDir(), "none"))
	t.Setenv("AWS_SHARED_CREDENTIALS_FILE", filepath.Join(t.TempDir(), "none"))
	t.Setenv("AWS_EC2_METADATA_DISABLED", "true")
	t.Setenv("AWS_PROFILE", "")
	t.Setenv("AWS_ENDPOINT_URL_S3", "")
	t.Setenv("AWS_ACCESS_KEY_ID", "key")
	t.Setenv("AWS_SECRET_ACCESS_KEY", "secret")
	for _, c := range []struct {
		endpoint, addressing string
		pathStyle            bool
	}{
		{"", "", false}, {"", "path", true}, {"http://127.0.0.1:1", "", true}, {"http://127.0.0.1:1", "virtual", false},
	} {
		t.Setenv("AWS_ENDPOINT_URL", c.endpoint)
		s := testkit.Must(Open(t.Context(), "s3://bucket", objectstore.S3Options{Addressing: c.addressing}))
		if got := s.client.Options().UsePathStyle; got != c.pathStyle {
			t.Errorf("%+v: path style is %v", c, got)
		}
	}
}
