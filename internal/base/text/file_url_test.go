package text

import (
	"net/url"
	"testing"
)

func TestFileURLPath(t *testing.T) {
	for _, c := range []struct{ system, url, want string }{
		{"linux", "file:///keys/my%20jwks.json", "/keys/my jwks.json"},
		{"linux", "file:keys/jwks.json", "keys/jwks.json"},
		{"linux", "file:///Z:/jwks.json", "/Z:/jwks.json"},
		{"windows", "file:///Z:/keys/jwks.json", `Z:\keys\jwks.json`},
		{"windows", "file:/Z:/my%20keys/jwks.json", `Z:\my keys\jwks.json`},
		{"windows", "file:Z:/my%20keys/jwks.json", `Z:\my keys\jwks.json`},
		{"windows", `file:Z:\keys\jwks.json`, `Z:\keys\jwks.json`},
		{"windows", "file://Z:/keys/jwks.json", `Z:\keys\jwks.json`},
		{"windows", "file://localhost/Z:/jwks.json", `Z:\jwks.json`},
		{"windows", "file://srv/share/jwks.json", `\\srv\share\jwks.json`},
		{"windows", "file:////srv/share/jwks.json", `\\srv\share\jwks.json`},
		{"windows", "file:///keys/jwks.json", `\keys\jwks.json`},
	} {
		u, err := url.Parse(c.url)
		if err != nil {
			t.Fatal(err)
		}
		if got := fileURLPath(u, c.system); got != c.want {
			t.Errorf("%s on %s: %s, want %s", c.url, c.system, got, c.want)
		}
	}
}
