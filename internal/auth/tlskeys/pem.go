package tlskeys

import (
	"bytes"
	"crypto"
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"errors"
	"fmt"
	"strings"

	saved "github.com/kbroker/kbroker/internal/base/text"
)

// pemBlock is a PEM block, such as CERTIFICATE.
type pemBlock struct {
	kind string
	der  []byte
}

const (
	pemBegin, pemEnd = "-----BEGIN ", "-----END "
	pemDashes        = "-----"
	certificateBlock = "CERTIFICATE"
	keyBlock         = "PRIVATE KEY"
)

// pemBlocks parses PEM text. Like Kafka, it ignores line breaks, because a config value is often on a single line, with
// each line break replaced by a space or by the escape sequence for a newline.
func pemBlocks(text string) (blocks []pemBlock, err error) {
	if decoded, err := saved.Decode([]byte(text)); err == nil { // if decoding fails, the text yields no PEM blocks
		text = decoded
	}
	text = strings.NewReplacer(`\r`, "\n", `\n`, "\n").Replace(text)
	for {
		_, rest, found := strings.Cut(text, pemBegin)
		if !found {
			return blocks, nil
		}
		kind, rest, found := strings.Cut(rest, pemDashes)
		if !found {
			return nil, errors.New("a PEM block has no END line")
		}
		body, rest, found := strings.Cut(rest, pemEnd+kind+pemDashes)
		if !found {
			return nil, fmt.Errorf("the PEM block %s has no END line", kind)
		}
		if strings.Contains(body, "Proc-Type:") {
			return nil, errors.New("the key uses OpenSSL's legacy encryption; convert it to PKCS#8 with `openssl pkcs8 -topk8`")
		}
		der, err := base64.StdEncoding.DecodeString(strings.Join(strings.Fields(body), ""))
		if err != nil {
			return nil, fmt.Errorf("the content of the PEM block %s isn't valid base64", kind)
		}
		blocks, text = append(blocks, pemBlock{kind, der}), rest
	}
}

// pemCertificates parses the certificates in PEM text. setting is the config that the text came from.
func pemCertificates(setting, text string) (certs []*x509.Certificate, err error) {
	blocks, err := pemBlocks(text)
	if err != nil {
		return nil, &SettingError{setting, err}
	}
	for _, b := range blocks {
		if b.kind != certificateBlock && b.kind != "TRUSTED CERTIFICATE" && b.kind != "X509 CERTIFICATE" {
			continue
		}
		c, err := x509.ParseCertificate(b.der)
		if err != nil {
			return nil, settingErrorf(setting, "certificate %d can't be read: %w", len(certs)+1, err)
		}
		certs = append(certs, c)
	}
	if len(certs) == 0 {
		return nil, settingErrorf(setting, "no certificate found; expected PEM text with CERTIFICATE blocks")
	}
	return certs, nil
}

// pemPair parses a key and its certificate chain. keySetting and chainSetting are the configs that they came from.
func pemPair(keySetting, chainSetting, keyText, chainText, password string) ([]tls.Certificate, error) {
	certs, err := pemCertificates(chainSetting, chainText)
	if err != nil {
		return nil, err
	}
	blocks, err := pemBlocks(keyText)
	if err != nil {
		return nil, &SettingError{keySetting, err}
	}
	for _, b := range blocks {
		var key any
		switch b.kind {
		case keyBlock:
			key, err = x509.ParsePKCS8PrivateKey(b.der)
		case "ENCRYPTED PRIVATE KEY":
			if password == "" {
				return nil, settingErrorf(KeyPassword, "not set, but the key in %s is encrypted; set it to the key's password",
					keySetting)
			}
			if key, err = decryptKey(b.der, password); errors.Is(err, errPassword) {
				return nil, settingErrorf(KeyPassword, "wrong password for the key in %s", keySetting)
			}
		case "RSA PRIVATE KEY":
			key, err = x509.ParsePKCS1PrivateKey(b.der)
		case "EC PRIVATE KEY":
			key, err = x509.ParseECPrivateKey(b.der)
		default:
			continue
		}
		if err != nil {
			return nil, settingErrorf(keySetting, "the private key can't be read: %w", err)
		}
		pair, err := newPair(keySetting, key, certs)
		if err != nil {
			return nil, err
		}
		return []tls.Certificate{pair}, nil
	}
	return nil, settingErrorf(keySetting, "no private key found; expected PEM text with a PRIVATE KEY block")
}

// newPair combines a key with its certificate chain, ordered from the leaf to the root.
func newPair(setting string, key any, certs []*x509.Certificate) (tls.Certificate, error) {
	signer, ok := key.(crypto.Signer)
	if !ok {
		return tls.Certificate{}, settingErrorf(setting, "a key of type %T can't be used for TLS; use RSA, EC or Ed25519", key)
	}
	public, ok := signer.Public().(interface{ Equal(crypto.PublicKey) bool })
	if !ok {
		return tls.Certificate{}, settingErrorf(setting, "a key of type %T can't be used for TLS; use RSA, EC or Ed25519", key)
	}
	for _, own := range certs {
		if !public.Equal(own.PublicKey) {
			continue
		}
		pair := tls.Certificate{PrivateKey: key, Leaf: own}
		for at := own; at != nil && len(pair.Certificate) <= len(certs); at = issuerOf(at, certs) {
			pair.Certificate = append(pair.Certificate, at.Raw)
		}
		return pair, nil
	}
	return tls.Certificate{}, settingErrorf(setting, "no certificate matches the private key")
}

// issuerOf returns the certificate that signed c, or nil if c is self-signed or its issuer is not in certs.
func issuerOf(c *x509.Certificate, certs []*x509.Certificate) *x509.Certificate {
	if bytes.Equal(c.RawIssuer, c.RawSubject) {
		return nil
	}
	for _, issuer := range certs {
		if bytes.Equal(c.RawIssuer, issuer.RawSubject) && c.CheckSignatureFrom(issuer) == nil {
			return issuer
		}
	}
	return nil
}
