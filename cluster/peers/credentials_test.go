package peers

import (
	"bytes"
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"golang.org/x/text/encoding/unicode"

	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// People copy PEM files and save them in the encodings that editors and shells produce.
func TestCertificates_in_the_forms_in_which_text_is_saved(t *testing.T) {
	dir := t.TempDir()
	ca := testkit.NewCA("ca")
	caFile, _ := ca.Save(t, dir)
	certFile, keyFile := testkit.Certify(ca, "node", x509.Certificate{}).Save(t, dir)
	utf16 := unicode.UTF16(unicode.LittleEndian, unicode.UseBOM).NewEncoder()
	for name, save := range map[string]func(string) (string, error){
		"a byte-order mark": func(s string) (string, error) { return "\ufeff" + s, nil },
		"Windows' lines":    func(s string) (string, error) { return strings.ReplaceAll(s, "\n", "\r\n"), nil },
		"UTF-16":            utf16.String,
	} {
		t.Run(name, func(t *testing.T) {
			var saved []string
			for _, file := range []string{certFile, keyFile, caFile} {
				content, err := os.ReadFile(file)
				testkit.Check(t, err)
				again, err := save(string(content))
				testkit.Check(t, err)
				saved = append(saved, filepath.Join(t.TempDir(), filepath.Base(file)))
				testkit.Check(t, os.WriteFile(saved[len(saved)-1], []byte(again), 0o600))
			}
			if _, err := newCredentials(Config{CertFile: saved[0], KeyFile: saved[1], CAFile: saved[2]}); err != nil {
				t.Error(err)
			}
		})
	}
}

func TestKey_is_long_enough_or_rejected(t *testing.T) {
	if _, err := New(Config{Key: []byte("short")}); err == nil || !strings.Contains(err.Error(), "16 bytes") {
		t.Error(err)
	}
	a, rootsA, err := issueCertificate(testKey)
	testkit.Check(t, err)
	b, rootsB, err := issueCertificate(testKey)
	testkit.Check(t, err)
	if !rootsA.Equal(rootsB) {
		t.Error("two nodes with the same key trust different CAs")
	}
	if bytes.Equal(a.Certificate[0], b.Certificate[0]) {
		t.Error("two nodes have the same certificate")
	}
}

// TestCertificates_given_ones uses loopback and the system's clock, by which certificates are checked.
func TestCertificates_given_ones(t *testing.T) {
	dir := t.TempDir()
	ca := testkit.NewCA("ca")
	caFile, _ := ca.Save(t, dir)
	all := onLoopback(t, 3, func(id int32) (Config, Handler) {
		signer := ca
		if id == 2 {
			signer = testkit.NewCA("ca") // the same name, another key
		}
		certFile, keyFile := testkit.Certify(signer, fmt.Sprint("node", id), x509.Certificate{}).Save(t, dir)
		return Config{CertFile: certFile, KeyFile: keyFile, CAFile: caFile}, &recorder{}
	})
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	if got, err := all[0].Call(ctx, 1, []byte("x")); err != nil || string(got) != "0: x" {
		t.Errorf("%q, %v", got, err)
	}
	if _, err := all[2].Call(ctx, 1, []byte("x")); !errors.Is(err, errNotSent) {
		t.Error("another CA's:", err)
	}
	if _, err := all[0].Call(ctx, 2, []byte("x")); !errors.Is(err, errNotSent) {
		t.Error("another CA's:", err)
	}
	if !all[0].secure() {
		t.Error("not secure")
	}
	for _, cfg := range []Config{{CertFile: "x"}, {CertFile: "x", KeyFile: "y", CAFile: "z"},
		{CertFile: filepath.Join(dir, "node0.pem"), KeyFile: filepath.Join(dir, "node0.key"),
			CAFile: filepath.Join(dir, "node0.key")}} {
		if _, err := New(cfg); err == nil {
			t.Errorf("%+v was taken", cfg)
		}
	}
}
