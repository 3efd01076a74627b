package tlskeys

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// generateKeys generates a certificate for the names in a new directory and returns its settings.
func generateKeys(t *testing.T, names ...string) (map[string]string, Settings) {
	t.Helper()
	m, err := Generate(t.TempDir(), names, time.Now())
	testkit.Check(t, err)
	settings := map[string]string{CertificateFile: m.Certificate, KeyFile: m.Key}
	return settings, func(name string) string { return settings[name] }
}

func TestReloader_TLS_01_reloads_changed_files(t *testing.T) {
	settings, s := generateKeys(t, "localhost")
	k, err := NewReloader(s)
	testkit.Check(t, err)
	first := k.Certificate()
	if changed, err := k.Refresh(); changed || err != nil {
		t.Fatalf("changed %v, %v", changed, err)
	}

	next, _ := generateKeys(t, "localhost", "broker")
	for _, name := range []string{CertificateFile, KeyFile} {
		content, err := os.ReadFile(next[name])
		testkit.Check(t, err)
		testkit.Check(t, os.WriteFile(settings[name], content, 0o600))
		changed, err := k.Refresh()
		if half := name == CertificateFile; !changed || (err != nil) != half || k.Certificate().Equal(first) != half {
			t.Fatalf("%s: changed %v, %v", name, changed, err) // a certificate without its key changes nothing
		}
	}
	if changed, err := k.Refresh(); changed || err != nil {
		t.Errorf("changed %v, %v", changed, err)
	}
}

func TestReloader_TLS_01_rejects_a_certificate_with_a_different_identity(t *testing.T) {
	_, s := generateKeys(t, "localhost", "127.0.0.1")
	k, err := NewReloader(s)
	testkit.Check(t, err)
	other := []string{KeystoreLocation, "testdata/keytool.p12", KeystorePassword, "store-secret"}
	if err := k.Replace(given(other...)); err == nil || !strings.HasPrefix(err.Error(), KeystoreLocation) ||
		!strings.Contains(err.Error(), `"CN=broker", but the current one is for "CN=kbroker"`) {
		t.Errorf("another subject: %v", err)
	}
	if err := k.Replace(given(append(other, AllowNameChanges, "true")...)); err == nil || !strings.Contains(err.Error(),
		"doesn't cover localhost") {
		t.Errorf("fewer names: %v", err)
	}
	if k.Certificate().Subject.CommonName != "kbroker" {
		t.Error("the refused certificate is in use")
	}
	all := given(append(other, AllowNameChanges, "true", AllowAltNameChanges, "true")...)
	if err := k.Check(all); err != nil || k.Certificate().Subject.CommonName != "kbroker" {
		t.Errorf("checking: %v", err)
	}
	if err := k.Replace(all); err != nil || k.Certificate().Subject.CommonName != "broker" {
		t.Errorf("with both allowed: %v", err)
	}
}

func TestReloader_Rejection_has_no_path_and_ends_when_the_previous_file_is_back(t *testing.T) {
	settings, s := generateKeys(t, "localhost")
	k, err := NewReloader(s)
	testkit.Check(t, err)
	key := settings[KeyFile]

	testkit.Check(t, os.Rename(key, key+".old"))
	_, _ = k.Refresh()
	if got, want := k.Rejection(), "tls-key: [file] can't be read: "; !strings.HasPrefix(got, want) {
		t.Errorf("Rejection without the key: got %q, want it to start with %q", got, want)
	}

	testkit.Check(t, os.Rename(key+".old", key))
	_, _ = k.Refresh()
	expect.Equal(t, "Rejection with the previous key", k.Rejection(), "")
}

func TestReloader_Rejection_of_new_settings_lasts_until_keys_are_loaded(t *testing.T) {
	_, s := generateKeys(t, "localhost")
	k, err := NewReloader(s)
	testkit.Check(t, err)

	_ = k.Replace(given(KeystoreLocation, "testdata/keytool.p12", KeystorePassword, "wrong"))
	_, _ = k.Refresh()
	expect.Equal(t, "Rejection", k.Rejection(), "ssl.keystore.password: wrong password for [file]")

	testkit.Check(t, k.Replace(s))
	expect.Equal(t, "Rejection after valid settings", k.Rejection(), "")
}

func TestWithoutPaths_hides_whole_paths_and_keeps_words(t *testing.T) {
	got := WithoutPaths(errors.New("/tls/a.key has no key for /tls/a"), "/tls/a", "", "key", "/tls/a.key")
	expect.Equal(t, "message", got, "[file] has no key for [file]")
}

func TestGenerate_keeps_its_certificate_until_it_expires_soon(t *testing.T) {
	dir, now := filepath.Join(t.TempDir(), "data"), time.Now()
	serial := func(names []string, now time.Time) (authority, own string) {
		t.Helper()
		m, err := Generate(dir, names, now)
		testkit.Check(t, err)
		for _, path := range []string{m.CAFile, m.Certificate} {
			certs, err := pemCertificates(path, file(t, path))
			testkit.Check(t, err)
			authority, own = own, certs[0].SerialNumber.String()
		}
		return authority, own
	}
	names := []string{"localhost", "::1", "0:0::1"}
	authority, own := serial(names, now)
	for what, c := range map[string]struct {
		names                   []string
		after                   time.Duration
		sameAuthority, sameCert bool
	}{
		"at once":          {names, 0, true, true},
		"with fewer names": {names[:1], time.Hour, true, true},
	} {
		if a, o := serial(c.names, now.Add(c.after)); (a == authority) != c.sameAuthority || (o == own) != c.sameCert {
			t.Errorf("%s: authority %v, certificate %v", what, a == authority, o == own)
		}
	}
	if a, o := serial([]string{"localhost", "new"}, now); a != authority || o == own {
		t.Errorf("with another name: authority %v, certificate %v", a == authority, o == own)
	}
	_, own = serial(names, now)
	if a, o := serial(names, now.Add(certificateLifetime-renewBefore+time.Hour)); a != authority || o == own {
		t.Errorf("near its end: authority %v, certificate %v", a == authority, o == own)
	}
	if a, _ := serial(names, now.Add(caLifetime)); a == authority {
		t.Error("an authority that has ended keeps its certificate")
	}
	if info, err := os.Stat(filepath.Join(dir, caKeyFile)); err != nil || !testkit.Private(info) {
		t.Errorf("the authority's key: %v, %v", info.Mode(), err)
	}
}

func TestWarning_starts_two_weeks_before_expiration(t *testing.T) {
	_, s := generateKeys(t, "localhost")
	k, err := NewReloader(s)
	testkit.Check(t, err)
	c := k.Certificate()
	for want, now := range map[string]time.Time{"": c.NotAfter.Add(-expiryWarningPeriod),
		"expires": c.NotAfter.Add(-expiryWarningPeriod + time.Second),
		"expired": c.NotAfter.Add(time.Second), "not valid before": c.NotBefore.Add(-time.Second)} {
		if got := Warning(c, now); (want == "") != (got == "") || !strings.Contains(got, want) {
			t.Errorf("%q, want %q", got, want)
		}
	}
}
