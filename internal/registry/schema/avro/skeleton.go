package avro

import (
	"slices"
	"strings"

	"github.com/kbroker/kbroker/internal/registry/schema/internal/jsontree"
	"github.com/kbroker/kbroker/internal/registry/schema/internal/skeleton"
)

// maxSkeletonFixed is the maximum length of the placeholder for a fixed type.
const maxSkeletonFixed = 1024

// Skeleton returns a record with a placeholder in each field, in the Readable style.
func (s *Schema) Skeleton() ([]byte, error) { return skeleton.Build(s.root.writeSkeleton) }

func (n *node) writeSkeleton(w *skeleton.Writer) {
	switch n.kind {
	case kindRecord:
		w.Object(n, func() {
			for i := 0; i < len(n.fields) && w.Step(); i++ {
				n.fields[i].writeSkeleton(w)
			}
		})
	case kindArray:
		w.Array(n, func() {
			if n.element.hasSkeleton(w) {
				n.element.writeSkeleton(w)
			}
		})
	case kindMap:
		w.Object(n, func() {
			if n.element.hasSkeleton(w) {
				w.Key("key")
				n.element.writeSkeleton(w)
			}
		})
	case kindUnion:
		// Prefer a branch other than null, because it shows what the field can hold.
		i := slices.IndexFunc(n.branches, func(b *node) bool { return w.Step() && b.kind != kindNull && b.hasSkeleton(w) })
		if i < 0 {
			w.Literal("null")
			return
		}
		n.branches[i].writeSkeleton(w)
	default:
		n.writePlaceholder(w)
	}
}

// hasSkeleton is false for a record that would be written without its fields.
func (n *node) hasSkeleton(w *skeleton.Writer) bool { return n.kind != kindRecord || w.Expands(n) }

func (f *field) writeSkeleton(w *skeleton.Writer) {
	w.Key(f.name)

	// The defaults of other types aren't written in the Readable style, or don't show the type's structure.
	isPlain := slices.Contains([]kind{kindBoolean, kindInt, kindLong, kindString, kindEnum}, f.typ.kind)
	if f.defaultValue != nil && isPlain && f.typ.logical == logicalNone {
		w.Literal(jsontree.Form{}.Print(f.defaultValue))
		return
	}
	f.typ.writeSkeleton(w)
}

func (n *node) writePlaceholder(w *skeleton.Writer) {
	logicalName, _ := n.source.GetString("logicalType") // n.logical isn't set for a UUID in a string
	switch {
	case n.logical >= logicalDate:
		epoch, _ := n.logical.formatTime(0)
		w.Text(epoch)
	case n.logical == logicalUUID, n.kind == kindString && logicalName == "uuid":
		w.Text(formatUUID(make([]byte, uuidBytes)))
	case n.acceptsJSONKind(jsontree.Number):
		w.Literal("0")
	case n.kind == kindNull:
		w.Literal("null")
	case n.kind == kindBoolean:
		w.Literal("false")
	case n.kind == kindEnum && len(n.symbols) > 0:
		w.Text(n.symbols[0])
	case n.kind == kindFixed:
		w.Text(strings.Repeat("0", min(n.size, maxSkeletonFixed)))
	default:
		w.Text("")
	}
}
