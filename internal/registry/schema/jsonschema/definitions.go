package jsonschema

import "github.com/kbroker/kbroker/internal/registry/schema/internal/jsontree"

// definitions tracks which entries of "definitions" and "$defs" a schema uses. Like Confluent's registry, the parser
// rejects an invalid entry only if a chain of $refs leads to it from the root. An entry is identified by its JSON
// value, and nil stands for everything outside of definitions.
type definitions struct {
	// errors holds the first error in each entry. Most are never reported, so their text is built on demand.
	errors map[*jsontree.Value]func() error
	// uses holds the entries that each entry refers to.
	uses map[*jsontree.Value][]*jsontree.Value
}

func newDefinitions() definitions {
	return definitions{errors: map[*jsontree.Value]func() error{}, uses: map[*jsontree.Value][]*jsontree.Value{}}
}

// firstErrorInUse returns the error of the invalid entry that is nearest to the root, or nil.
func (d definitions) firstErrorInUse() error {
	seen := map[*jsontree.Value]bool{nil: true}
	for queue := []*jsontree.Value{nil}; len(queue) > 0; queue = queue[1:] {
		if err := d.errors[queue[0]]; err != nil {
			return err()
		}
		for _, used := range d.uses[queue[0]] {
			if !seen[used] {
				seen[used] = true
				queue = append(queue, used)
			}
		}
	}
	return nil
}

// definitionsIn parses the entries of "definitions" or "$defs".
func (k keywords) definitionsIn(keyword string) {
	object := k.get(keyword, jsontree.Object)
	if object == nil {
		return
	}
	for i, key := range object.Keys {
		in := k.n.lexicalContext
		in.owner = object.Items[i]
		k.node(in.owner, in, k.at.To(keyword, key))
	}
}
