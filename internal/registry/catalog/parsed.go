package catalog

import (
	"container/list"
	"fmt"
	"sync"

	"github.com/kbroker/kbroker/internal/registry/schema"
)

const (
	// parsedBytes is how much text the schemas of one generation in parsedSchemas have. Each counts as at least
	// minParsedBytes, since even a short one takes some memory.
	parsedBytes, minParsedBytes = 1 << 20, 1 << 10
	// surveyBytes is how much stored text one registration parses in search of a schema that another subject has in
	// another form.
	surveyBytes = 256 << 10
)

// forms stand for a stored text as we would print it. They are zero if it can't be parsed.
type forms struct {
	canonical digest
	// identity is what counts within a subject.
	identity digest
	// normalized is set only for Protobuf that another registry or an older release has printed. Their normal form may
	// differ from ours.
	normalized digest
}

// parsedSchemas has what is known from parsing stored texts. Questions fill it, so it has a lock of its own.
type parsedSchemas struct {
	mu sync.Mutex
	// young and old are the schemas that were used last. When young is full, it becomes old.
	young, old map[*entry]*schema.Schema
	youngBytes int
	// unsurveyed lists the entries that may be in another form, oldest first; places finds them there.
	unsurveyed list.List
	places     map[*entry]*list.Element
	// reprinted has the entries whose text isn't in our form, by the digest that they would have in it.
	reprinted map[digest][]*entry
}

func (p *parsedSchemas) added(e *entry) {
	if p.places == nil {
		p.places, p.reprinted = map[*entry]*list.Element{}, map[digest][]*entry{}
	}
	if !e.ourForm {
		p.places[e] = p.unsurveyed.PushBack(e)
	}
}

func (p *parsedSchemas) removed(e *entry) {
	p.surveyed(e)
	delete(p.young, e)
	delete(p.old, e)
	if e.forms != nil {
		unlist(p.reprinted, e.forms.canonical, e)
	}
}

func (p *parsedSchemas) surveyed(e *entry) {
	if place := p.places[e]; place != nil {
		p.unsurveyed.Remove(place)
		delete(p.places, e)
	}
}

func (p *parsedSchemas) forgetSchemas() { p.young, p.old, p.youngBytes = nil, nil, 0 }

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

// parser parses one schema with all that it refers to, each of them once.
type parser struct {
	catalog *Catalog
	// seen has nil for the entries that are being parsed.
	seen map[*entry]*schema.Schema
}

func (c *Catalog) parser() parser { return parser{c, map[*entry]*schema.Schema{}} }

func (p parser) stored(e *entry) (*schema.Schema, error) {
	s, seen := p.seen[e]
	switch {
	case seen && s == nil:
		return nil, fmt.Errorf("schema %d refers to itself", e.id)
	case seen:
		return s, nil
	case len(p.seen) > schema.MaxReferences:
		return nil, fmt.Errorf("it refers to more than %d schemas", schema.MaxReferences)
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

// references parses what a schema of a context refers to.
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

// formsOf returns the forms of an entry, and parses it if they aren't known.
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
		if e.Type == schema.Protobuf && !e.ourForm {
			f.normalized = digestOf(s.Normalized())
		}
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.surveyed(e)
	if e.forms == nil && (err == nil || len(e.References) == 0) { // what it refers to may still come
		if e.forms = f; err == nil && f.canonical != e.digest {
			p.reprinted[f.canonical] = append(p.reprinted[f.canonical], e)
		}
	}
	return f
}

// entryWith returns the entry of a context that has a content, whose text is in our form; nil if there is none.
//
// A text that another registry stored may be in another form, which only parsing shows. Each call parses the newest
// surveyBytes of those that aren't known yet. So in a large registry that was just read, such a schema may get a second
// id under another subject, which does no harm.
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
	for at, bytes := p.unsurveyed.Back(), 0; at != nil && bytes < surveyBytes; at = at.Prev() {
		e := at.Value.(*entry)
		next, bytes = append(next, e), bytes+len(e.Text)
	}
	p.mu.Unlock()
	for _, e := range next {
		c.formsOf(e)
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, e := range p.reprinted[wanted] {
		if e.context == x {
			return e
		}
	}
	return nil
}
