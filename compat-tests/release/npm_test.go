//go:build linux

package release

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"
)

// npmPackage is the document that npm uploads and downloads.
type npmPackage struct {
	Name     string                     `json:"name"`
	Tags     map[string]string          `json:"dist-tags"`
	Versions map[string]json.RawMessage `json:"versions"`
}

// npmRegistry accepts uploads with the token "secret". It keeps the last version of each package.
type npmRegistry struct {
	mu       sync.Mutex
	packages map[string]npmPackage
	uploads  []string
	// rejected is a package whose next upload fails.
	rejected string
}

func (r *npmRegistry) ServeHTTP(w http.ResponseWriter, req *http.Request) {
	r.mu.Lock()
	defer r.mu.Unlock()
	name := strings.TrimPrefix(req.URL.Path, "/")
	p, exists := r.packages[name]
	switch {
	case name == "-/whoami" && req.Header.Get("Authorization") == "Bearer secret":
		_, _ = w.Write([]byte(`{"username": "maintainer"}`))
	case req.Method == http.MethodGet && exists:
		_ = json.NewEncoder(w).Encode(p)
	case req.Method == http.MethodGet:
		http.Error(w, "{}", http.StatusNotFound)
	case name == r.rejected:
		r.rejected = ""
		http.Error(w, "{}", http.StatusForbidden)
	case req.Header.Get("Authorization") != "Bearer secret" || json.NewDecoder(req.Body).Decode(&p) != nil:
		http.Error(w, "{}", http.StatusUnauthorized)
	default:
		r.packages[name] = p
		r.uploads = append(r.uploads, name+"@"+p.Tags["latest"])
		_, _ = w.Write([]byte("{}"))
	}
}

func TestNpm_creates_the_packages_after_a_login_and_can_be_repeated(t *testing.T) {
	t.Parallel()
	registry := &npmRegistry{packages: map[string]npmPackage{}, rejected: "kbroker"}
	server := httptest.NewServer(registry)
	defer server.Close()
	sh := newShell(t, "npm", "jq").with("RELEASE_TAG=v1.2.3", "NPM_CONFIG_REGISTRY="+server.URL,
		"NPM_CONFIG_UPDATE_NOTIFIER=false", "NPM_CONFIG_USERCONFIG="+t.TempDir()+"/npmrc")
	const pack = `mkdir -p package; pack() { echo "{\"name\": \"$1\", \"version\": \"1.2.3\"}" >package/package.json
		tar -czf $2-1.2.3.tgz package; }; pack @kbroker/linux-x64 kbroker-linux-x64; pack kbroker kbroker`
	sh.run(pack)

	sh.fails("$SCRIPTS/npm.sh .", "trusted publishing can't create it. Run this script after npm login")
	sh.run("npm config set " + strings.TrimPrefix(server.URL, "http:") + "/:_authToken secret") // as npm login does
	sh.fails("$SCRIPTS/npm.sh .", "E403")
	sh.run("$SCRIPTS/npm.sh .")
	sh.run("touch package/other; " + pack)
	sh.fails("$SCRIPTS/npm.sh .", "already published, with other contents")

	server.Close()
	if want := []string{"@kbroker/linux-x64@1.2.3", "kbroker@1.2.3"}; !slices.Equal(registry.uploads, want) {
		t.Errorf("the uploads are %q, want %q", registry.uploads, want)
	}
}
