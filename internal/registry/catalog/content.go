package catalog

import (
	"bytes"
	"cmp"
	"crypto/md5"
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"encoding/json"
	"io"
	"maps"
	"slices"
	"strings"

	"github.com/kbroker/kbroker/internal/registry/schema"
)

// Content is the schema that an ID identifies, with its references, metadata and rules.
type Content struct {
	Type       schema.Type `json:"schemaType,omitempty"`
	References []Reference `json:"references,omitempty"`
	Metadata   *Metadata   `json:"metadata,omitempty"`
	RuleSet    *RuleSet    `json:"ruleSet,omitempty"`
	Text       string      `json:"schema,omitempty"`
}

// Reference maps a name used in a schema, such as a Protobuf import, to a version of a subject.
type Reference struct {
	Name    string `json:"name"`
	Subject string `json:"subject"`
	Version Number `json:"version"`
}

// Number is an ID or a version in a request. Some clients send it as a string.
type Number int32

// UnmarshalJSON accepts a number with or without quotes.
func (n *Number) UnmarshalJSON(b []byte) error {
	return json.Unmarshal(bytes.Trim(b, `"`), (*int32)(n))
}

// Draft is a schema as a client sends it. ID and Version are 0 unless the client requests specific ones.
type Draft struct {
	Content
	ID      Number `json:"id,omitempty"`
	Version Number `json:"version,omitempty"`
	// Memo, if not nil, saves parsing a draft again. It stays in this process.
	Memo *schema.Memo `json:"-"`
}

// Version is a version of a subject as returned to clients. Its slices and maps must not be modified.
type Version struct {
	Subject string `json:"subject"`
	Version int32  `json:"version"`
	ID      int32  `json:"id,omitempty"`
	GUID    GUID   `json:"guid"`
	Content
	// Millis is the timestamp of the version's latest record.
	Millis  int64    `json:"ts,omitempty"`
	Deleted bool     `json:"deleted"`
	Aliases []string `json:"aliases,omitempty"`
	// archived is nil unless the version is served from the Archive.
	archived *archived
}

// GUID identifies a schema's Content across contexts and registries. It is formatted as a UUID.
type GUID [16]byte

func (g GUID) String() string {
	h := hex.EncodeToString(g[:])
	return h[:8] + "-" + h[8:12] + "-" + h[12:16] + "-" + h[16:20] + "-" + h[20:]
}

// MarshalText writes the GUID as a UUID.
func (g GUID) MarshalText() ([]byte, error) { return []byte(g.String()), nil }

// UnmarshalText reads a UUID.
func (g *GUID) UnmarshalText(text []byte) error {
	b, err := hex.DecodeString(strings.ReplaceAll(string(text), "-", ""))
	if err != nil || len(b) != len(g) {
		return Errorf(SchemaNotFound, "Schema %s not found", truncateForMessage(string(text)))
	}
	*g = GUID(b)
	return nil
}

// guid computes the GUID as clients do: the MD5 of the schema's text, references, metadata and rules.
func (c *Content) guid() GUID {
	h := md5.New()
	writeAll(h, c.Text)
	for _, r := range c.References {
		writeAll(h, r.Name, r.Subject)
		h.Write(binary.BigEndian.AppendUint32(nil, uint32(r.Version)))
	}
	if m := c.Metadata; m != nil {
		writeAll(h, "\x01")
		for _, path := range slices.Sorted(maps.Keys(m.Tags)) {
			writeAll(h, path)
			writeAll(h, m.Tags[path]...)
		}
		writePairs(h, m.Properties)
		writeAll(h, m.Sensitive...)
	}
	if s := c.RuleSet; s != nil {
		writeAll(h, "\x01")
		for _, r := range s.all() {
			writeAll(h, r.Name, r.Doc, r.Kind, r.Mode, r.Type)
			writeAll(h, r.Tags...)
			writePairs(h, r.Params)
			writeAll(h, r.Expr, r.OnSuccess, r.OnFailure)
			if r.Disabled {
				writeAll(h, "\x01")
			}
		}
	}
	return GUID(h.Sum(nil))
}

func writeAll(hash io.Writer, parts ...string) {
	for _, p := range parts {
		_, _ = io.WriteString(hash, p) // writing to a hash never fails
	}
}

func writePairs(hash io.Writer, pairs Properties) {
	for _, name := range slices.Sorted(maps.Keys(pairs)) {
		writeAll(hash, name, pairs[name])
	}
}

// digest is a hash of a schema's text or Content, used for comparisons. Unlike a GUID, it is collision-resistant.
type digest [16]byte

func digestOf(parts ...string) digest {
	h := sha256.New()
	for _, p := range parts {
		writeAll(h, p, "\x00")
	}
	return digest(h.Sum(nil))
}

// digestWith returns the digest that the content would have with this text.
func (c *Content) digestWith(text string) digest {
	var rest []byte
	if len(c.References) > 0 || c.Metadata != nil || c.RuleSet != nil {
		rest = compact(Content{References: c.References, Metadata: c.Metadata, RuleSet: c.RuleSet})
	}
	return digestOf(string(c.Type), string(rest), text)
}

// normalizeEmptyFields gives each empty field one representation, so that equal contents compare equal.
func (c *Content) normalizeEmptyFields() {
	c.Type = cmp.Or(c.Type, schema.Avro)
	c.Metadata, c.RuleSet = mergeMetadata(c.Metadata), mergeRules(c.RuleSet)
}

// compact returns a value's JSON without white space or HTML escapes.
func compact(v any) []byte {
	var b bytes.Buffer
	e := json.NewEncoder(&b)
	e.SetEscapeHTML(false)
	if err := e.Encode(v); err != nil {
		panic(err) // callers pass only this package's types, which always encode
	}
	return b.Bytes()[:b.Len()-1]
}
