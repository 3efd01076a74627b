package tlskeys

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/pbkdf2"
	"crypto/sha1"
	"crypto/sha256"
	"crypto/sha512"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"errors"
	"fmt"
	"hash"
	"slices"
)

// The PKCS#12 library can read a store only if it has a single key, or only trusted certificates. A Java keystore may
// have any number of keys and trusted certificates (RFC 7292). This file parses such mixed stores, after the library
// has verified the store password.

// contents holds the entries of a PKCS#12 store.
type contents struct {
	// keys are encrypted PKCS#8 keys.
	keys  [][]byte
	certs []*x509.Certificate
	// trusted are the certificates that Java trusts: those marked as trusted, and the leaf certificate of each key.
	trusted []*x509.Certificate
}

// The object identifiers used in stores.
const (
	oidData        = "1.2.840.113549.1.7.1"
	oidKeyBag      = "1.2.840.113549.1.12.10.1.2"
	oidCertBag     = "1.2.840.113549.1.12.10.1.3"
	oidLocalKeyID  = "1.2.840.113549.1.9.21"
	oidJavaTrusted = "2.16.840.1.113894.746875.1.1"
	oidPBES2       = "1.2.840.113549.1.5.13"
)

// maxStoreParts limits the number of keys and encrypted parts in a store, each of which is decrypted separately.
const maxStoreParts = 100

// tagged is an ASN.1 value together with the OID of its type. PKCS#12 wraps all content in this structure.
type tagged struct {
	Kind       asn1.ObjectIdentifier
	Value      asn1.RawValue `asn1:"tag:0,explicit"`
	Attributes []struct {
		Kind  asn1.ObjectIdentifier
		Value asn1.RawValue
	} `asn1:"set,optional"`
}

// octets decodes the value as an OCTET STRING.
func (t tagged) octets() (content []byte, err error) {
	_, err = asn1.Unmarshal(t.Value.Bytes, &content)
	return content, err
}

func readPKCS12(content []byte, password string) (c contents, err error) {
	var store struct {
		Version int
		Safe    tagged
	}
	if _, err := asn1.Unmarshal(content, &store); err != nil {
		return c, err
	}
	parts, err := taggedList(store.Safe.octets())
	if err != nil {
		return c, err
	}
	for _, part := range parts[:min(len(parts), maxStoreParts)] {
		bags, err := taggedList(openPart(part, password))
		if err != nil {
			return c, err
		}
		for _, bag := range bags {
			if err := c.add(bag); err != nil {
				return c, err
			}
		}
	}
	if len(parts) > maxStoreParts || len(c.keys) > maxStoreParts {
		return c, fmt.Errorf("the store has more than %d keys or encrypted sections", maxStoreParts)
	}
	return c, nil
}

// taggedList parses a SEQUENCE of tagged values. If err is not nil, it just returns err.
func taggedList(der []byte, err error) (list []tagged, _ error) {
	if err == nil {
		_, err = asn1.Unmarshal(der, &list)
	}
	return list, err
}

func (c *contents) add(bag tagged) error {
	switch bag.Kind.String() {
	case oidKeyBag:
		c.keys = append(c.keys, bag.Value.Bytes)
	case oidCertBag:
		var inner tagged
		if _, err := asn1.Unmarshal(bag.Value.Bytes, &inner); err != nil {
			return err
		}
		der, err := inner.octets()
		if err != nil {
			return err
		}
		cert, err := x509.ParseCertificate(der)
		if err != nil {
			return err
		}
		c.certs = append(c.certs, cert)
		for _, a := range bag.Attributes {
			if slices.Contains([]string{oidJavaTrusted, oidLocalKeyID}, a.Kind.String()) {
				c.trusted = append(c.trusted, cert)
				break
			}
		}
	}
	return nil
}

// openPart decrypts one part of a store, and returns its encoded SafeBags.
func openPart(part tagged, password string) ([]byte, error) {
	if part.Kind.String() == oidData {
		return part.octets()
	}
	var encrypted struct {
		Version int
		Info    struct {
			Kind      asn1.ObjectIdentifier
			Algorithm pkix.AlgorithmIdentifier
			Data      []byte `asn1:"tag:0"`
		}
	}
	if _, err := asn1.Unmarshal(part.Value.Bytes, &encrypted); err != nil {
		return nil, err
	}
	return encryptedKey{encrypted.Info.Algorithm, encrypted.Info.Data}.decrypt(password)
}

var errOldEncryption = errors.New("legacy encryption is not supported in a PKCS12 store that has several types " +
	"of entries; convert it with keytool -importkeystore from Java 17 or later")

// pbes2 decrypts data that is encrypted with AES under a PBKDF2-derived key (RFC 8018).
func (e encryptedKey) pbes2(password string) ([]byte, error) {
	var params struct {
		Derivation struct {
			Kind   asn1.ObjectIdentifier
			Params struct {
				Salt       []byte
				Iterations int
				KeyLength  int                      `asn1:"optional"`
				Hash       pkix.AlgorithmIdentifier `asn1:"optional"`
			}
		}
		Cipher struct {
			Kind asn1.ObjectIdentifier
			IV   []byte
		}
	}
	if _, err := asn1.Unmarshal(e.Algorithm.Parameters.FullBytes, &params); err != nil {
		return nil, err
	}
	const hmacWith, aesWith = "1.2.840.113549.2.", "2.16.840.1.101.3.4.1."
	p := params.Derivation.Params
	h := map[string]func() hash.Hash{"": sha1.New, hmacWith + "7": sha1.New, hmacWith + "9": sha256.New,
		hmacWith + "10": sha512.New384, hmacWith + "11": sha512.New}[p.Hash.Algorithm.String()]
	size := map[string]int{aesWith + "2": 16, aesWith + "22": 24, aesWith + "42": 32}[params.Cipher.Kind.String()]
	if h == nil || size == 0 || p.Iterations < 1 || p.Iterations > maxIterations {
		return nil, errOldEncryption
	}
	key, err := pbkdf2.Key(h, password, p.Salt, p.Iterations, size)
	if err != nil {
		return nil, err
	}
	block, err := aes.NewCipher(key)
	if err != nil {
		return nil, err
	}
	return decryptBlocks(block, params.Cipher.IV, e.Data)
}

// decryptBlocks decrypts data in CBC mode and removes the padding.
func decryptBlocks(block cipher.Block, iv, data []byte) ([]byte, error) {
	size := block.BlockSize()
	if len(iv) != size || len(data) == 0 || len(data)%size != 0 {
		return nil, errors.New("the encrypted data in the key or keystore is corrupt")
	}
	plain := make([]byte, len(data))
	cipher.NewCBCDecrypter(block, iv).CryptBlocks(plain, data)
	padding := int(plain[len(plain)-1])
	if padding < 1 || padding > size {
		return nil, errPassword
	}
	return plain[:len(plain)-padding], nil
}
