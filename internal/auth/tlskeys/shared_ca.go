package tlskeys

import (
	"bytes"
	"crypto/aes"
	"crypto/cipher"
	"crypto/hkdf"
	"crypto/sha256"
	"crypto/x509"
	"encoding/base64"
	"encoding/pem"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
)

// Shared is a cluster's CA certificate and encrypted private key, as stored in the cluster metadata.
type Shared struct {
	// Certificate is the CA certificate in PEM format.
	Certificate string
	// SealedKey is the base64 encoding of a nonce followed by the PKCS#8 private key, encrypted with AES-GCM. The
	// encryption key is derived from the cluster key with HKDF-SHA256, so a metadata dump doesn't reveal the private key.
	SealedKey string
}

// ErrSealed means that the CA's key was encrypted with a different cluster key.
var ErrSealed = errors.New("the private key of the cluster's CA is encrypted with a different cluster key")

// replacedCAPrefix is added to the file names of a broker's own CA when the cluster's CA replaces it.
const replacedCAPrefix = "former-"

func sealer(clusterKey string) (cipher.AEAD, error) {
	key, err := hkdf.Key(sha256.New, []byte(clusterKey), nil, "kbroker: key of the certificate authority", 32)
	if err != nil {
		return nil, err
	}
	block, err := aes.NewCipher(key)
	if err != nil {
		return nil, err
	}
	return cipher.NewGCMWithRandomNonce(block)
}

func (m Generated) caKeyPath() string {
	return filepath.Join(filepath.Dir(m.CAFile), caKeyFile)
}

// Share exports the CA for use by the other brokers.
func (m Generated) Share(clusterKey string) (Shared, error) {
	ca, signer, err := readPair(m.CAFile, m.caKeyPath())
	if err != nil {
		return Shared{}, err
	}
	der, err := x509.MarshalPKCS8PrivateKey(signer)
	if err != nil {
		return Shared{}, err
	}
	aead, err := sealer(clusterKey)
	if err != nil {
		return Shared{}, err
	}
	return Shared{Certificate: string(pem.EncodeToMemory(&pem.Block{Type: certificateBlock, Bytes: ca.Raw})),
		SealedKey: base64.StdEncoding.EncodeToString(aead.Seal(nil, nil, der, nil))}, nil
}

// Has reports whether s is the same CA as the one in m's directory. It compares the keys, because renewing a CA changes
// its certificate but not its key.
func (m Generated) Has(s Shared) bool {
	own, err := Certificates("", m.CAFile)
	shared, err2 := pemCertificates("", s.Certificate)
	return err == nil && err2 == nil && bytes.Equal(own[0].RawSubjectPublicKeyInfo, shared[0].RawSubjectPublicKeyInfo)
}

// Adopt installs the shared CA in the directory, and reports whether it replaced a different CA. The caller must then
// call Renew to get a certificate from the shared CA. The previous CA, which clients may still trust, is kept under a
// different file name.
func (m Generated) Adopt(s Shared, clusterKey string) (replaced bool, err error) {
	aead, err := sealer(clusterKey)
	if err != nil {
		return false, err
	}
	sealed, err := base64.StdEncoding.DecodeString(s.SealedKey)
	if err != nil {
		return false, err
	}
	der, err := aead.Open(nil, nil, sealed, nil)
	if err != nil {
		return false, ErrSealed
	}
	if m.Has(s) {
		return false, nil
	}
	pairs, err := pemPair("key", "certificate", string(pem.EncodeToMemory(&pem.Block{Type: keyBlock, Bytes: der})),
		s.Certificate, "")
	if err != nil {
		return false, err
	}
	// The CA certificate is removed first and written last. If the process crashes in between, the next startup finds no
	// CA and installs the shared one again.
	for _, path := range []string{m.CAFile, m.caKeyPath()} {
		if m.NewCA {
			err = os.Remove(path)
		} else {
			err = os.Rename(path, filepath.Join(filepath.Dir(path), replacedCAPrefix+filepath.Base(path)))
		}
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return false, err
		}
	}
	if err := replaceFile(m.caKeyPath(), keyBlock, der, 0o600); err != nil {
		return false, err
	}
	return true, replaceFile(m.CAFile, certificateBlock, pairs[0].Leaf.Raw, 0o644)
}
