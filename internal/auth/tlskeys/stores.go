package tlskeys

import (
	"bytes"
	"crypto/sha1"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"os"

	"github.com/pavlo-v-chernykh/keystore-go/v4"
	"software.sslmate.com/src/go-pkcs12"
)

// maxStore is the maximum size of a keystore, truststore or PEM file.
const maxStore = 16 << 20

// readStore reads the file that a setting specifies.
func readStore(setting, path string) ([]byte, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, fileError(setting, path, err)
	}
	defer f.Close()
	if info, err := f.Stat(); err != nil {
		return nil, fileError(setting, path, err)
	} else if !info.Mode().IsRegular() {
		return nil, settingErrorf(setting, "%s is not a regular file", path)
	}
	content, err := io.ReadAll(io.LimitReader(f, maxStore+1))
	if err != nil {
		return nil, fileError(setting, path, err)
	}
	if len(content) > maxStore {
		return nil, settingErrorf(setting, "%s is larger than %d MiB", path, maxStore>>20)
	}
	return content, nil
}

func fileError(setting, path string, err error) error {
	if p := (*os.PathError)(nil); errors.As(err, &p) {
		err = p.Err
	}
	return settingErrorf(setting, "%s can't be read: %w", path, err)
}

// jksMagic is the start of a JKS file. Like Java, this package detects the format from the content, whether the
// configured type is JKS or PKCS12. That is needed because keytool creates PKCS#12 files by default, while Kafka's
// default type is still JKS.
var jksMagic = []byte{0xfe, 0xed, 0xfe, 0xed}

// storePairs reads the keys of a JKS or PKCS#12 file.
func storePairs(content []byte, path, password, keyPassword string) (pairs []tls.Certificate, err error) {
	if !bytes.HasPrefix(content, jksMagic) {
		return pkcs12Pairs(content, path, password, keyPassword)
	}
	store, err := readJKS(content, KeystoreLocation, KeystorePassword, path, password)
	if err != nil {
		return nil, err
	}
	for _, alias := range store.Aliases() {
		if !store.IsPrivateKeyEntry(alias) {
			continue
		}
		entry, err := store.GetPrivateKeyEntry(alias, latin1(keyPassword))
		if err != nil {
			return nil, settingErrorf(KeyPassword, "wrong password for the key %q in %s", alias, path)
		}
		key, err := x509.ParsePKCS8PrivateKey(entry.PrivateKey)
		if err != nil {
			return nil, settingErrorf(KeystoreLocation, "the key %q in %s can't be read: %w", alias, path, err)
		}
		var chain []*x509.Certificate
		for _, c := range entry.CertificateChain {
			parsed, err := x509.ParseCertificate(c.Content)
			if err != nil {
				return nil, settingErrorf(KeystoreLocation, "a certificate of %q in %s can't be read: %w", alias, path, err)
			}
			chain = append(chain, parsed)
		}
		pair, err := newPair(KeystoreLocation, key, chain)
		if err != nil {
			return nil, err
		}
		pairs = append(pairs, pair)
	}
	if len(pairs) == 0 {
		return nil, settingErrorf(KeystoreLocation, "%s has no private key; is it a truststore?", path)
	}
	return pairs, nil
}

// pkcs12Pairs reads the keys of a PKCS#12 file. If there are several, a client gets the first key that matches the
// client's SNI name and supported algorithms. If none matches, it gets the first key in the file.
func pkcs12Pairs(content []byte, path, password, keyPassword string) (pairs []tls.Certificate, err error) {
	key, own, others, err := pkcs12.DecodeChain(content, password)
	if err == nil {
		pair, err := newPair(KeystoreLocation, key, append([]*x509.Certificate{own}, others...))
		return []tls.Certificate{pair}, err
	}
	all, err := mixedStore(content, password, err)
	if err != nil {
		return nil, storeError(KeystoreLocation, KeystorePassword, path, err)
	}
	for i, encrypted := range all.keys {
		key, err := decryptKey(encrypted, keyPassword)
		// Also try the store password, because keytool encrypts the keys of a PKCS#12 store with it.
		if err != nil && keyPassword != password {
			key, err = decryptKey(encrypted, password)
		}
		if errors.Is(err, errPassword) {
			return nil, settingErrorf(KeyPassword, "wrong password for key %d in %s", i+1, path)
		} else if err != nil {
			return nil, settingErrorf(KeystoreLocation, "key %d in %s can't be read: %w", i+1, path, oneLine{err})
		}
		pair, err := newPair(KeystoreLocation, key, all.certs)
		if err != nil {
			return nil, err
		}
		pairs = append(pairs, pair)
	}
	if len(pairs) == 0 {
		return nil, settingErrorf(KeystoreLocation, "%s has no private key; is it a truststore?", path)
	}
	return pairs, nil
}

// mixedStore parses a PKCS#12 file that the PKCS#12 library has rejected. rejection is the library's error. The library
// also rejects valid files that have several keys, or both keys and trusted certificates.
func mixedStore(content []byte, password string, rejection error) (contents, error) {
	if errors.Is(rejection, pkcs12.ErrIncorrectPassword) {
		return contents{}, rejection
	}
	all, err := readPKCS12(content, password)
	if err != nil && !errors.Is(err, errOldEncryption) {
		err = rejection
	}
	return all, err
}

// importRemedy is the remedy for a truststore that Java couldn't use either. A common cause is openssl pkcs12 -export
// -nokeys, which doesn't mark its certificates as trusted.
const importRemedy = "create the truststore with keytool -importcert -file CA.pem -keystore FILE, or use the PEM " +
	"file itself with " + TruststoreType + "=PEM"

// storeCertificates reads the trusted certificates of a JKS or PKCS#12 file. As in Java, an entry with a private key
// makes its leaf certificate trusted, but not the rest of the chain.
func storeCertificates(content []byte, path, password string) (certs []*x509.Certificate, err error) {
	if !bytes.HasPrefix(content, jksMagic) {
		if certs, err = pkcs12.DecodeTrustStore(content, password); err != nil {
			all, err := mixedStore(content, password, err)
			if err != nil {
				return nil, storeError(TruststoreLocation, TruststorePassword, path, err)
			}
			certs = all.trusted
		}
	} else {
		store, err := readJKS(content, TruststoreLocation, TruststorePassword, path, password)
		if err != nil {
			return nil, err
		}
		for _, alias := range store.Aliases() {
			var der []byte
			if entry, err := store.GetTrustedCertificateEntry(alias); err == nil {
				der = entry.Certificate.Content
			} else if chain, err := store.GetPrivateKeyEntryCertificateChain(alias); err == nil && len(chain) > 0 {
				der = chain[0].Content
			} else {
				continue
			}
			c, err := x509.ParseCertificate(der)
			if err != nil {
				return nil, settingErrorf(TruststoreLocation, "the certificate %q in %s can't be read: %w", alias, path, err)
			}
			certs = append(certs, c)
		}
	}
	if len(certs) == 0 {
		return nil, settingErrorf(TruststoreLocation, "%s has no trusted certificate; %s", path, importRemedy)
	}
	return certs, nil
}

// readJKS reads a JKS file. Without a password its integrity isn't checked, as in Java.
func readJKS(content []byte, location, passwordSetting, path, password string) (keystore.KeyStore, error) {
	store := keystore.New(keystore.WithOrderedAliases())
	if body := len(content) - sha1.Size; password == "" && body > 0 {
		digest := sha1.Sum(append([]byte("Mighty Aphrodite"), content[:body]...))
		content = append(bytes.Clone(content[:body]), digest[:]...)
	}
	err := store.Load(bytes.NewReader(content), latin1(password))
	if err != nil && err.Error() == "got invalid digest" {
		err = pkcs12.ErrIncorrectPassword
	}
	if err != nil {
		return store, storeError(location, passwordSetting, path, err)
	}
	return store, nil
}

// latin1 encodes a password as JKS requires, with one byte per character.
func latin1(password string) []byte {
	var b []byte
	for _, r := range password {
		b = append(b, byte(r))
	}
	return b
}

// storeError returns the error for an unreadable store, attributed to either its password or its content.
func storeError(location, passwordSetting, path string, err error) error {
	if errors.Is(err, pkcs12.ErrIncorrectPassword) {
		return settingErrorf(passwordSetting, "wrong password for %s", path)
	}
	if location == TruststoreLocation {
		return settingErrorf(location, "%s can't be read as PKCS12 or JKS: %w; %s", path, oneLine{err}, importRemedy)
	}
	return settingErrorf(location, "%s can't be read as PKCS12 or JKS: %w", path, oneLine{err})
}

// oneLine formats a library's error as a single line.
type oneLine struct{ error }

func (e oneLine) Error() string {
	return fmt.Sprint(string(bytes.Join(bytes.Fields([]byte(e.error.Error())), []byte(" "))))
}

func (e oneLine) Unwrap() error { return e.error }
