package peers

import (
	"bytes"
	"context"
	"crypto/x509"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"golang.org/x/text/encoding/unicode"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// People copy PEM files and save them in the encodings that editors and shells produce.
func TestCertificates_load_with_a_byte_order_mark_CRLF_or_UTF_16(t *testing.T) {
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
			_, err := newCredentials(Config{CertFile: saved[0], KeyFile: saved[1], CAFile: saved[2]})
			expect.ErrorIs(t, "loading the saved files", err, nil)
		})
	}
}

func TestKey_is_long_enough_or_rejected(t *testing.T) {
	_, err := New(Config{Key: []byte("short")})
	expect.ErrorContains(t, "New with a key of 5 bytes", err, "16 bytes")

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

// This test uses loopback and the system's clock, by which certificates are checked.
func TestCertificates_from_files_admit_only_nodes_of_the_same_CA(t *testing.T) {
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

	got, err := all[0].Call(ctx, 1, []byte("x"))
	checkResponse(t, "call between nodes of the same CA", got, err, "0: x")
	_, err = all[2].Call(ctx, 1, []byte("x"))
	expect.ErrorIs(t, "call from a node of another CA", err, errNotSent)
	_, err = all[0].Call(ctx, 2, []byte("x"))
	expect.ErrorIs(t, "call to a node of another CA", err, errNotSent)
	expect.Equal(t, "secure() with certificates", all[0].secure(), true)

	for _, cfg := range []Config{{CertFile: "x"}, {CertFile: "x", KeyFile: "y", CAFile: "z"},
		{CertFile: filepath.Join(dir, "node0.pem"), KeyFile: filepath.Join(dir, "node0.key"),
			CAFile: filepath.Join(dir, "node0.key")}} {
		if _, err := New(cfg); err == nil {
			t.Errorf("New with the certificate %q, key %q and CA %q: got no error, want one", cfg.CertFile, cfg.KeyFile,
				cfg.CAFile)
		}
	}
}
