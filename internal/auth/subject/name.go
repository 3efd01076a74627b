// Package subject derives principals from TLS client certificates, as Kafka's DefaultKafkaPrincipalBuilder does: it
// formats the certificate's subject like Java, and applies ssl.principal.mapping.rules to the result. ACLs and
// super.users refer to these names, so they must match Kafka's exactly.
package subject

import (
	"encoding/asn1"
	"encoding/hex"
	"errors"
	"slices"
	"strings"
)

// keywords are the attribute types that RFC 2253 has a name for. The others are written as their OID.
var keywords = map[string]string{
	"2.5.4.3": "CN", "2.5.4.6": "C", "2.5.4.7": "L", "2.5.4.8": "ST", "2.5.4.9": "STREET", "2.5.4.10": "O",
	"2.5.4.11": "OU", "0.9.2342.19200300.100.1.25": "DC", "0.9.2342.19200300.100.1.1": "UID",
}

// textTags are the ASN.1 types that Java treats as strings.
var textTags = []int{asn1.TagUTF8String, asn1.TagPrintableString, asn1.TagT61String, asn1.TagIA5String,
	asn1.TagGeneralString,
	asn1.TagBMPString}

type attribute struct {
	Type  asn1.ObjectIdentifier
	Value asn1.RawValue
}

// Name returns a certificate's subject (x509.Certificate.RawSubject) as Java's X500Principal.getName writes it.
func Name(raw []byte) (string, error) {
	var sets []asn1.RawValue
	if rest, err := asn1.Unmarshal(raw, &sets); err != nil || len(rest) > 0 {
		return "", errors.New("the certificate's subject is not a valid distinguished name")
	}
	slices.Reverse(sets)
	var b strings.Builder
	for i, set := range sets {
		if i > 0 {
			b.WriteByte(',')
		}
		rest := set.Bytes
		for first := true; len(rest) > 0; first = false {
			if !first {
				b.WriteByte('+')
			}
			var a attribute
			var err error
			if rest, err = asn1.Unmarshal(rest, &a); err != nil {
				return "", errors.New("the certificate's subject is not a valid distinguished name")
			}
			a.write(&b)
		}
	}
	return b.String(), nil
}

func (a attribute) write(b *strings.Builder) {
	number := a.Type.String()
	keyword, named := keywords[number]
	if !named {
		keyword = number
	}
	b.WriteString(keyword)
	b.WriteByte('=')
	if !named || a.Value.Class != asn1.ClassUniversal || !slices.Contains(textTags, a.Value.Tag) {
		b.WriteByte('#')
		b.WriteString(hex.EncodeToString(a.Value.FullBytes))
		return
	}
	text := []rune(string(a.Value.Bytes)) // like Java, decode all string types as UTF-8
	first, last := 0, len(text)-1
	for first <= last && isSpace(text[first]) {
		first++
	}
	for last >= first && isSpace(text[last]) {
		last--
	}
	for i, r := range text {
		switch {
		case r == 0:
			b.WriteString(`\00`)
		case i < first || i > last || strings.ContainsRune(`,=+<>#;"\`, r):
			b.WriteByte('\\')
			b.WriteRune(r)
		default:
			b.WriteRune(r)
		}
	}
}

func isSpace(r rune) bool { return r == ' ' || r == '\r' }
