package tlskeys

import (
	"crypto/x509"
	"encoding/hex"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

func commonNames(certs []*x509.Certificate) string {
	var names []string
	for _, c := range certs {
		names = append(names, c.Subject.CommonName)
	}
	slices.Sort(names)
	return strings.Join(names, " ")
}

func TestPKCS12_with_two_keys_and_a_trusted_certificate(t *testing.T) {
	for _, path := range []string{"testdata/mixed.p12", "testdata/mixed-old.p12", "testdata/mixed-java8.p12"} {
		s := given(KeystoreLocation, path, KeystorePassword, "store-secret", TruststoreLocation, path,
			TruststorePassword, "store-secret")
		server, err := Server(s)
		testkit.Check(t, err)
		trusted, err := trustStore(s)
		if got := commonNames(trusted); err != nil || got != "authority broker second" {
			t.Errorf("%s: trusted are %s, %v", path, got, err)
		}
		var own []*x509.Certificate
		for _, pair := range server.Certificates {
			own = append(own, pair.Leaf)
		}
		if got := commonNames(own); got != "broker second" {
			t.Errorf("%s: the keys are for %s", path, got)
		}
		if _, err := Server(given(KeystoreLocation, path, KeystorePassword, "other")); err == nil ||
			!strings.HasPrefix(err.Error(), KeystorePassword) {
			t.Errorf("%s with a wrong password: %v", path, err)
		}
	}
}

func TestPKCS12_key_entry_trusts_its_leaf_certificate_but_not_its_CA(t *testing.T) {
	trusted, err := trustStore(given(TruststoreLocation, "testdata/keytool.p12", TruststorePassword, "store-secret"))
	if got := commonNames(trusted); err != nil || got != "broker" {
		t.Errorf("trusted are %s, %v", got, err)
	}
}

func TestRC2_decrypts_the_test_vectors_of_RFC_2268(t *testing.T) {
	for _, v := range []struct{ key, plain, encrypted string }{ // those in which all bits of the key are effective
		{"ffffffffffffffff", "ffffffffffffffff", "278b27e42e2f0d49"},
		{"3000000000000000", "1000000000000001", "30649edf9be7d2c2"},
		{"88bca90e90875a7f0f79c384627bafb2", "0000000000000000", "2269552ab0f85ca6"},
	} {
		block := testkit.Must(hex.DecodeString(v.encrypted))
		newRC2(testkit.Must(hex.DecodeString(v.key))).Decrypt(block, block)
		expect.Equal(t, "the plaintext with the key "+v.key, hex.EncodeToString(block), v.plain)
	}
}

func TestReloader_covers_the_names_of_all_keys(t *testing.T) {
	k, err := NewReloader(given(KeystoreLocation, "testdata/mixed.p12", KeystorePassword, "store-secret"))
	testkit.Check(t, err)
	for host, want := range map[string]bool{"broker": true, "second": true, "third": false, "192.0.2.1": false} {
		expect.Equal(t, "whether the store covers "+host, k.Covers(host), want)
	}
}

func FuzzPKCS12(f *testing.F) {
	for _, path := range []string{"testdata/mixed.p12", "testdata/mixed-old.p12", "testdata/mixed-java8.p12"} {
		content, err := os.ReadFile(path)
		testkit.Check(f, err)
		f.Add(content)
	}
	f.Fuzz(func(t *testing.T, content []byte) {
		if c, err := readPKCS12(content, "store-secret"); err == nil && len(c.trusted) > len(c.certs) {
			t.Errorf("%d of %d certificates are trusted", len(c.trusted), len(c.certs))
		}
	})
}
