package catalog

import (
	"container/list"
	"fmt"
	"sync"

	"github.com/kbroker/kbroker/internal/registry/schema"
)

const (
	// parsedBytes limits the total size of the schema text in one generation of parsedSchemas. Each schema counts as at
	// least minParsedBytes, since even a short one takes some memory.
	parsedBytes, minParsedBytes = 1 << 20, 1 << 10
	// scanBytes limits how much stored schema text is parsed per registration to find out whether the new schema is
	// already stored in a non-canonical form.
	scanBytes = 256 << 10
)

// forms holds the digests of a stored schema's canonical forms. The digests are zero if the schema cannot be parsed.
type forms struct {
	canonical digest
	// identity is the digest that determines whether two schemas in a subject are the same.
	identity digest
	// normalized is the digest of the normalized form. It is set only for Protobuf schemas written by another registry or
	// an older kbroker release, because those may have normalized the text differently.
	normalized digest
}

// parsedSchemas caches the results of parsing stored texts. It has its own lock, because concurrent queries add to it.
type parsedSchemas struct {
	mu sync.Mutex
	// young and old are two generations of recently used schemas. When the young generation is full, it replaces the old
	// one.
	young, old map[*entry]*schema.Schema
	youngBytes int
	// unscanned lists the entries that have not been parsed yet and may be in a non-canonical form, oldest first.
	// unscannedIndex maps each of them to its list element.
	unscanned      list.List
	unscannedIndex map[*entry]*list.Element
	// nonCanonical holds the entries whose text is not canonical, keyed by the digest of their canonical form.
	nonCanonical map[digest][]*entry
}

func (p *parsedSchemas) added(e *entry) {
	if p.unscannedIndex == nil {
		p.unscannedIndex, p.nonCanonical = map[*entry]*list.Element{}, map[digest][]*entry{}
	}
	if !e.canonical {
		p.unscannedIndex[e] = p.unscanned.PushBack(e)
	}
}

func (p *parsedSchemas) removed(e *entry) {
	p.markScanned(e)
	delete(p.young, e)
	delete(p.old, e)
	if e.forms != nil {
		removeFromIndex(p.nonCanonical, e.forms.canonical, e)
	}
}

func (p *parsedSchemas) markScanned(e *entry) {
	if place := p.unscannedIndex[e]; place != nil {
		p.unscanned.Remove(place)
		delete(p.unscannedIndex, e)
	}
}

func (p *parsedSchemas) clearSchemas() { p.young, p.old, p.youngBytes = nil, nil, 0 }

func (p *parsedSchemas) get(e *entry) *schema.Schema {
	p.mu.Lock()
	young, old := p.young[e], p.old[e]
	p.mu.Unlock()
	if young != nil {
		return young
	}
	if old != nil {
		p.put(e, old)
	}
	return old
}

func (p *parsedSchemas) put(e *entry, s *schema.Schema) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.young == nil || p.youngBytes >= parsedBytes {
		p.young, p.old, p.youngBytes = map[*entry]*schema.Schema{}, p.young, 0
	}
	p.young[e] = s
	p.youngBytes += max(s.TotalBytes(), minParsedBytes)
}

// parser parses a schema and its references. It parses each schema at most once.
type parser struct {
	catalog *Catalog
	// seen holds the parsed entries. The value is nil while an entry is being parsed.
	seen map[*entry]*schema.Schema
}

func (c *Catalog) parser() parser { return parser{c, map[*entry]*schema.Schema{}} }

func (p parser) stored(e *entry) (*schema.Schema, error) {
	s, seen := p.seen[e]
	switch {
	case seen && s == nil:
		return nil, fmt.Errorf("schema %d refers to itself, directly or through other schemas", e.id)
	case seen:
		return s, nil
	case len(p.seen) > schema.MaxReferences:
		return nil, fmt.Errorf("the schema refers to more than %d schemas", schema.MaxReferences)
	}
	if s = p.catalog.parsed.get(e); s == nil {
		p.seen[e] = nil
		refs, err := p.references(e.context.name, e.References)
		if err == nil {
			s, err = schema.ParseStored(e.Type, e.Text, refs)
		}
		if err != nil {
			return nil, err
		}
		p.catalog.parsed.put(e, s)
	}
	p.seen[e] = s
	return s, nil
}

// references parses the schemas that named refers to. Unqualified subjects are looked up in the given context.
func (p parser) references(context string, named []Reference) (refs []schema.Reference, err error) {
	for _, r := range named {
		v := p.catalog.versionAt(r.target(context))
		if v == nil {
			return nil, missingReference(r)
		}
		s, err := p.stored(v.entry)
		if err != nil {
			return nil, err
		}
		refs = append(refs, schema.Reference{Name: r.Name, Schema: s})
	}
	return refs, nil
}

func missingReference(r Reference) error {
	return fmt.Errorf("no schema reference found for subject %q and version %d", r.Subject, r.Version)
}

func (c *Catalog) versionAt(k key) *version { return c.subjects[k.Subject].version(k.Version) }

// formsOf returns the forms of an entry, parsing the entry's schema if needed.
func (c *Catalog) formsOf(e *entry) *forms {
	p := &c.parsed
	p.mu.Lock()
	known := e.forms
	p.mu.Unlock()
	if known != nil {
		return known
	}
	f := &forms{}
	s, err := c.parser().stored(e)
	if err == nil {
		f.canonical, f.identity = e.digestWith(s.Canonical()), digestOf(s.Identity())
		if e.Type == schema.Protobuf && !e.canonical {
			f.normalized = digestOf(s.Normalized())
		}
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.markScanned(e)
	// Don't cache a failure if the schema has references, because a missing one may still be registered later.
	if e.forms == nil && (err == nil || len(e.References) == 0) {
		e.forms = f
		if err == nil && f.canonical != e.digest {
			p.nonCanonical[f.canonical] = append(p.nonCanonical[f.canonical], e)
		}
	}
	return f
}

// entryWith returns the entry of a context whose canonical form equals content, or nil.
//
// A schema that another registry stored may not be in canonical form, and must be parsed before it can be compared.
// Each call parses up to scanBytes of the most recent unscanned schemas. In a large registry that was just loaded, the
// match may therefore be missed. Registering that schema under another subject then gives it a second ID, which is
// harmless.
func (c *Catalog) entryWith(context string, content *Content) *entry {
	x, wanted, p := c.contexts[context], content.digestWith(content.Text), &c.parsed
	if x == nil {
		return nil
	}
	if same := x.byContent[wanted]; len(same) > 0 {
		return same[0]
	}
	var next []*entry
	p.mu.Lock()
	for at, bytes := p.unscanned.Back(), 0; at != nil && bytes < scanBytes; at = at.Prev() {
		e := at.Value.(*entry)
		next, bytes = append(next, e), bytes+len(e.Text)
	}
	p.mu.Unlock()
	for _, e := range next {
		c.formsOf(e)
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, e := range p.nonCanonical[wanted] {
		if e.context == x {
			return e
		}
	}
	return nil
}
