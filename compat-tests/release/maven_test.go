//go:build linux

package release

import (
	"encoding/xml"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"sync"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// portal implements Maven Central's Publisher API. Like Central, it accepts every bundle and validates it later.
type portal struct {
	mu sync.Mutex
	// bundle is the file in which the last upload is stored.
	bundle  string
	uploads int
	// states are the responses to the next status requests. An empty one is a server error.
	states    []string
	published bool
}

func (p *portal) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	p.mu.Lock()
	defer p.mu.Unlock()
	switch call := r.Method + " " + r.URL.RequestURI(); {
	case r.Header.Get("Authorization") != "Bearer secret":
		http.Error(w, "invalid token", http.StatusUnauthorized)
	case call == "GET /api/v1/publisher/published?namespace=io.github.kbroker&name=kbroker-junit&version=1.2.3":
		fmt.Fprintf(w, `{"published": %t}`, p.published)
	case call == "POST /api/v1/publisher/upload?name=kbroker-1.2.3&publishingType=AUTOMATIC":
		if err := p.store(r); err != nil {
			http.Error(w, err.Error(), http.StatusBadRequest)
			return
		}
		p.uploads++
		w.WriteHeader(http.StatusCreated)
		fmt.Fprint(w, "the-id")
	case call == "POST /api/v1/publisher/status?id=the-id" && len(p.states) > 0:
		state := p.states[0]
		p.states = p.states[1:]
		p.published = state == "PUBLISHED"
		if state == "" {
			w.WriteHeader(http.StatusBadGateway)
			return
		}
		fmt.Fprintf(w, `{"deploymentState": %q, "errors": {"common": ["no public key"]}}`, state)
	default:
		http.NotFound(w, r)
	}
}

func (p *portal) store(r *http.Request) error {
	file, _, err := r.FormFile("bundle")
	if err != nil {
		return err
	}
	content, err := io.ReadAll(file)
	if err != nil {
		return err
	}
	return os.WriteFile(p.bundle, content, 0o600)
}

func TestMaven_succeeds_only_once_the_deployment_is_published(t *testing.T) {
	t.Parallel()
	sh := newShell(t, "gpg", "gpgv", "curl", "jq", "unzip", "python3")
	central := &portal{bundle: sh.dir + "/bundle.zip",
		states: []string{"PENDING", "VALIDATING", "FAILED", "VALIDATED", "", "PUBLISHING", "PUBLISHED"}}
	server := httptest.NewServer(central)
	defer server.Close()
	// The test's own directory is too long a path for the agent's socket.
	sh.run(`export GNUPGHOME=$(mktemp -d); trap 'gpgconf --kill gpg-agent; rm -rf $GNUPGHOME' EXIT
		gpg="gpg --batch --pinentry-mode loopback --passphrase words"; echo s2k-count 65536 >$GNUPGHOME/gpg-agent.conf
		$gpg --quick-generate-key test@example.com ed25519
		$gpg --armor --export-secret-keys >private; $gpg --export >public`)
	key := sh.run("cat private")
	sh = sh.with("RELEASE_TAG=v1.2.3", "MAVEN_UPLOAD_URL="+server.URL+"/api/v1/publisher/upload?publishingType=AUTOMATIC",
		"MAVEN_TOKEN=secret", "MAVEN_GPG_KEY="+key, "MAVEN_GPG_PASSPHRASE=words",
		"FILE=io/github/kbroker/kbroker-junit/1.2.3/kbroker-junit-1.2.3")
	sh.run(`mkdir -p java/${FILE%/*}; echo pom >java/$FILE.pom; echo jar >java/$FILE.jar`)

	const publish = "$SCRIPTS/maven.sh java"
	sh.fails(publish, "has no kbroker-embedded-kafka 1.2.3")
	sh.run(`other=java/${FILE//junit/embedded-kafka}; mkdir -p ${other%/*}; echo pom >$other.pom`)
	sh.prints("RELEASE_TAG=v1.2.3-rc.1 "+publish, "1.2.3-rc.1 is a pre-release, so it isn't uploaded to Maven Central")
	sh.fails("MAVEN_GPG_KEY= "+publish, "MAVEN_GPG_KEY is not set")
	sh.fails("MAVEN_TOKEN=wrong "+publish, "the upload failed: invalid token")
	sh.fails("cp -R java large; head -c 76000000 /dev/urandom >large/$FILE.jar; $SCRIPTS/maven.sh large",
		"the bundle has 76 MB, and the limit is 75 MB")
	sh.run("MAVEN_GPG_KEY= $SCRIPTS/maven_bundle.sh java unsigned.zip; unzip -l unsigned.zip $FILE.jar.sha1")
	const check = "$SCRIPTS/maven.sh --check java"
	sh.fails("MAVEN_TOKEN=wrong "+check, "rejects MAVEN_TOKEN with HTTP 401")
	sh.fails("MAVEN_GPG_PASSPHRASE=wrong "+check, "signing failed")
	sh.run(check) // the count of uploads below shows that it has made none
	sh.fails(publish, "no public key")
	sh.run(publish)
	sh.prints(publish, "Maven Central already has 1.2.3")
	sh.run(`unzip -q bundle.zip; for file in $FILE.pom $FILE.jar; do gpgv --keyring ./public $file.asc $file
		for sum in md5 sha1; do echo "$(cat $file.$sum)  $file" | ${sum}sum --check; done; done`)

	server.Close()
	if central.uploads != 2 || !central.published {
		t.Errorf("%d uploads, published: %t", central.uploads, central.published)
	}
}

func TestMaven_POMs_have_a_license_URL_and_SCM_connections(t *testing.T) {
	t.Parallel()
	for _, file := range []string{"pom-junit.xml", "embedded-kafka/pom.xml"} {
		var pom struct {
			LicenseURL          string `xml:"licenses>license>url"`
			Connection          string `xml:"scm>connection"`
			DeveloperConnection string `xml:"scm>developerConnection"`
		}
		testkit.Check(t, xml.Unmarshal([]byte(testkit.ReadFile(t, "../../sdk/java/"+file)), &pom))
		if pom.LicenseURL == "" || pom.Connection == "" || pom.DeveloperConnection == "" {
			t.Errorf("%s: got %+v, want all three values", file, pom)
		}
	}
}
