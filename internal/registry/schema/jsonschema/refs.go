package jsonschema

import (
	"cmp"
	"maps"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/kbroker/kbroker/internal/registry/schema/internal/jsontree"
	"github.com/kbroker/kbroker/internal/registry/schema/internal/verdict"
)

const (
	// ownScheme is the URI scheme of a schema without an $id.
	ownScheme = "schema"
	// maxURIBytes is the maximum length of a resolved $id. The limit is needed because every $ref below an $id is resolved
	// against that URI.
	maxURIBytes = 2048
	// maxAllURIsBytes bounds the total length of a schema's resolved URIs.
	maxAllURIsBytes = 16 << 20
)

type unresolved struct {
	n   *node
	ref string
	at  *verdict.Path
	// dynamicAnchor is the anchor name that makes the reference dynamic, provided that the target declares that anchor. It
	// is empty for $ref.
	dynamicAnchor string
}

// resolve returns the URI of a $ref or $id and, separately, its fragment.
func resolve(base *url.URL, written string) (*url.URL, string) {
	written, fragment, _ := strings.Cut(written, "#")
	if plain, err := url.PathUnescape(fragment); err == nil {
		fragment = plain
	}
	if written == "" {
		return base, fragment
	}
	u, err := url.Parse(written)
	// Treat an invalid URI as a path, because schema generators write names with arbitrary characters.
	if err != nil {
		u = &url.URL{Path: written}
	}
	return base.ResolveReference(u), fragment
}

// countURI counts a URI's length against maxAllURIsBytes, and returns the URI.
func (p *parser) countURI(uri string, at *verdict.Path) string {
	p.uriBytes += len(uri)
	if p.uriBytes > maxAllURIsBytes {
		p.fail(at, "the schema's URIs exceed %d bytes in total, counting each resolved $id and $ref", maxAllURIsBytes)
	}
	return uri
}

// identifiers records the URIs that a node declares.
func (k keywords) identifiers() {
	n, named := k.n, k.schema.named
	// A $ref can point to a value in a referenced document that wasn't parsed as a schema with that document. Discard the
	// URIs of such a node, because a parsed document is immutable.
	if n.document != k.schema {
		named = map[string]*node{}
	}
	keyword := "$id"
	if n.draft == draft4 {
		keyword = "id"
	}
	if id, ok := n.source.GetString(keyword); ok {
		base, fragment := resolve(n.base, id)
		uri := k.countURI(base.String(), k.at)
		if len(uri) > maxURIBytes {
			k.fail(k.at.To(keyword), "the resolved $id URI is longer than %d bytes", maxURIBytes)
			return
		}
		n.base = base
		if id != "" && id[0] != '#' {
			n.resource = new(resource)
			named[uri] = cmp.Or(named[uri], n)
		}
		if fragment != "" {
			named[uri+"#"+fragment] = n
		}
	}
	for _, keyword := range [...]string{"$anchor", "$dynamicAnchor"} {
		if anchor, ok := n.source.GetString(keyword); ok && n.draft >= draft2019 {
			named[k.countURI(n.base.String(), k.at)+"#"+anchor] = n
		}
	}
	anchor, _ := n.source.GetString("$dynamicAnchor")
	if n.source.Get("$recursiveAnchor").IsTrue() {
		anchor = recursiveAnchor
	}
	// Record the anchor only for this schema's own nodes, because referenced documents are immutable.
	if anchor != "" && n.draft >= draft2019 && n.document == k.schema {
		if n.resource.dynamicAnchors == nil {
			n.resource.dynamicAnchors = map[string]*node{}
		}
		n.resource.dynamicAnchors[anchor] = cmp.Or(n.resource.dynamicAnchors[anchor], n)
	}
}

func (k keywords) references() {
	holder := k.n
	if ref := k.get("$ref", jsontree.String); ref != nil {
		k.unresolved = append(k.unresolved, unresolved{k.n, ref.Text, k.at.To("$ref"), ""})
		holder = nil
	}
	for _, keyword := range [...]string{"$dynamicRef", "$recursiveRef"} {
		ref, ok := k.n.source.GetString(keyword)
		if !ok || k.n.draft < draft2019 {
			continue
		}
		if holder == nil { // a node holds only one reference; the others go into allOf
			holder = &node{lexicalContext: k.n.lexicalContext}
			k.n.allOf = append(k.n.allOf, holder)
		}
		anchor := recursiveAnchor
		if keyword == "$dynamicRef" {
			_, anchor, _ = strings.Cut(ref, "#")
		}
		k.unresolved = append(k.unresolved, unresolved{holder, ref, k.at.To(keyword), anchor})
		holder = nil
	}
}

func (p *parser) resolveAll() {
	for i := 0; i < len(p.unresolved) && p.err == nil; i++ { // resolving a $ref may append to p.unresolved
		u := p.unresolved[i]
		if _, isMetaSchema := draftOf(u.ref); isMetaSchema {
			continue
		}
		p.owner = u.n.owner
		u.n.ref = p.resolveRef(u)
		if u.n.ref == nil {
			p.failIfNew(u.at, "the $ref target %q is neither in the schema nor among its references", jsontree.Excerpt(u.ref))
			continue
		}
		p.definitions.uses[u.n.owner] = append(p.definitions.uses[u.n.owner], u.n.ref.owner)
		if u.n.ref.resource.dynamicAnchors[u.dynamicAnchor] == u.n.ref {
			u.n.dynamicAnchor = u.dynamicAnchor
		}
	}
	// A cycle that consists only of $refs has no meaning, and validating a record against it would never terminate.
	const visiting, visited = 1, 2
	state := map[*node]int{}
	for _, u := range p.unresolved {
		var chain []*node
		for n := u.n; n.ref != nil && state[n] != visited; n = n.ref {
			state[n], chain = visiting, append(chain, n)
			if state[n.ref] == visiting {
				p.owner = n.owner // whatever reaches the cycle reaches n
				p.failIfNew(u.at, "the $ref %q is part of a cycle of references that never reaches "+
					"a schema", jsontree.Excerpt(u.ref))
				n.ref = nil
				break
			}
		}
		for _, n := range chain {
			state[n] = visited
		}
	}
}

// resolveRef returns what a $ref points at, or nil.
func (p *parser) resolveRef(u unresolved) *node {
	uri, fragment := resolve(u.n.base, u.ref)
	written, _, _ := strings.Cut(u.ref, "#")
	from := u.n.document
	whole := p.countURI(uri.String(), u.at)
	start := from.named[whole]
	for _, name := range [...]string{written, whole, strings.TrimPrefix(uri.Path, "/"), u.ref} {
		if other := from.references[name]; start == nil && other != nil {
			start = other.root
		}
	}
	if start == nil {
		start = p.findByID(whole)
	}
	switch {
	case start == nil || fragment == "":
		return start
	case fragment[0] != '/':
		return start.document.named[p.countURI(start.base.String(), u.at)+"#"+fragment]
	}
	v, in := start.source, start.lexicalContext
	for token := range strings.SplitSeq(fragment[1:], "/") {
		if i, err := strconv.Atoi(token); err == nil && v.Kind == jsontree.Array && i >= 0 && i < len(v.Items) {
			v = v.Items[i]
		} else if v = v.Get(strings.ReplaceAll(strings.ReplaceAll(token, "~1", "/"), "~0", "~")); v == nil {
			return nil
		}
		if n := start.document.nodes[v]; n != nil {
			in = n.lexicalContext
		}
	}
	if n := start.document.nodes[v]; n != nil {
		return n
	}
	// The target hasn't been parsed yet, because it is under an unknown keyword such as OpenAPI's "components".
	return p.node(v, in, u.at)
}

// findByID returns the referenced schema whose name is the URI, or else the subschema of a referenced schema whose $id
// is the URI.
func (p *parser) findByID(uri string) *node {
	if p.byID == nil {
		p.byID = map[string]*node{}
		for _, name := range slices.Sorted(maps.Keys(p.schema.references)) {
			other := p.schema.references[name]
			maps.Copy(p.byID, other.named)
			asURI, _ := resolve(p.schema.root.base, name)
			p.byID[asURI.String()] = other.root
		}
	}
	return p.byID[uri]
}
