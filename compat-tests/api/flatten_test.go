package api

import (
	"go/token"
	"go/types"
	"slices"
	"strings"
)

const module = "github.com/kbroker/kbroker"

// flattened is a copy of a package's API in which the types of this module's other packages are unexported types of
// the package itself. apidiff compares types of other packages by name only, so it would miss a field that is removed
// from an aliased internal type, and report a type that has only moved.
type flattened struct {
	source, pkg *types.Package
	copies      map[*types.Named]*types.Named
}

func flatten(source *types.Package) *flattened {
	f := &flattened{source, types.NewPackage(source.Path(), source.Name()), map[*types.Named]*types.Named{}}
	for _, name := range source.Scope().Names() {
		if !token.IsExported(name) {
			continue
		}
		switch o := source.Scope().Lookup(name).(type) {
		case *types.Const:
			f.pkg.Scope().Insert(types.NewConst(token.NoPos, f.pkg, name, f.copy(o.Type()), o.Val()))
		case *types.Var:
			f.pkg.Scope().Insert(types.NewVar(token.NoPos, f.pkg, name, f.copy(o.Type())))
		case *types.Func:
			f.pkg.Scope().Insert(types.NewFunc(token.NoPos, f.pkg, name, f.signature(nil, o.Signature())))
		case *types.TypeName:
			f.pkg.Scope().Insert(types.NewTypeName(token.NoPos, f.pkg, name, f.copy(o.Type()))) // unless copy did
		}
	}
	return f
}

// unnamed lists the types of this module that a package's API reaches, but that the package doesn't export.
func unnamed(p *types.Package) (names []string) {
	reached := flatten(p).copies
	for _, name := range p.Scope().Names() {
		if o, ok := p.Scope().Lookup(name).(*types.TypeName); ok && o.Exported() {
			named, _ := types.Unalias(o.Type()).(*types.Named)
			delete(reached, named)
		}
	}
	for t := range reached {
		names = append(names, t.String())
	}
	slices.Sort(names)
	return names
}

func (f *flattened) copy(t types.Type) types.Type {
	switch t := types.Unalias(t).(type) {
	case *types.Named:
		return f.named(t)
	case *types.Pointer:
		return types.NewPointer(f.copy(t.Elem()))
	case *types.Slice:
		return types.NewSlice(f.copy(t.Elem()))
	case *types.Array:
		return types.NewArray(f.copy(t.Elem()), t.Len())
	case *types.Chan:
		return types.NewChan(t.Dir(), f.copy(t.Elem()))
	case *types.Map:
		return types.NewMap(f.copy(t.Key()), f.copy(t.Elem()))
	case *types.Signature:
		return f.signature(nil, t)
	case *types.Struct:
		var fields []*types.Var
		for v := range t.Fields() {
			fields = append(fields, types.NewField(token.NoPos, f.pkg, v.Name(), f.fieldType(v), v.Embedded()))
		}
		return types.NewStruct(fields, nil)
	default:
		return t
	}
}

// fieldType keeps only the comparability of a field that users can't reach.
func (f *flattened) fieldType(v *types.Var) types.Type {
	switch {
	case v.Exported() || v.Embedded():
		return f.copy(v.Type())
	case types.Comparable(v.Type()):
		return types.Typ[types.Int]
	}
	return types.NewSlice(types.Typ[types.Int])
}

func (f *flattened) named(t *types.Named) types.Type {
	home := t.Obj().Pkg()
	if home == nil || !strings.HasPrefix(home.Path(), module) {
		return t
	}
	if c := f.copies[t]; c != nil {
		return c
	}
	name := t.Obj().Name()
	if home != f.source {
		name = home.Name() + "_" + name
	}
	c := types.NewNamed(types.NewTypeName(token.NoPos, f.pkg, name, nil), nil, nil)
	f.copies[t] = c
	f.pkg.Scope().Insert(c.Obj())
	if s, isFunc := t.Underlying().(*types.Signature); isFunc && !reachable(s) {
		c.SetUnderlying(types.NewSignatureType(nil, nil, nil, nil, nil, false))
		return c
	}
	c.SetUnderlying(f.copy(t.Underlying()))
	for m := range t.Methods() {
		if !m.Exported() {
			continue
		}
		var receiver types.Type = c
		if _, isPointer := m.Signature().Recv().Type().(*types.Pointer); isPointer {
			receiver = types.NewPointer(c)
		}
		signature := f.signature(types.NewVar(token.NoPos, f.pkg, "", receiver), m.Signature())
		c.AddMethod(types.NewFunc(token.NoPos, f.pkg, m.Name(), signature))
	}
	return c
}

// reachable reports whether users can write or call a function of this type. They can't for a functional option, which
// takes a pointer to an unexported type.
func reachable(s *types.Signature) bool {
	for v := range s.Params().Variables() {
		if p, ok := v.Type().(*types.Pointer); ok {
			if named, ok := p.Elem().(*types.Named); ok && !named.Obj().Exported() {
				return false
			}
		}
	}
	return true
}

func (f *flattened) signature(receiver *types.Var, s *types.Signature) *types.Signature {
	if s.TypeParams().Len() > 0 {
		return s // type parameters can't be bound twice
	}
	return types.NewSignatureType(receiver, nil, nil, f.tuple(s.Params()), f.tuple(s.Results()), s.Variadic())
}

func (f *flattened) tuple(t *types.Tuple) *types.Tuple {
	var vars []*types.Var
	for v := range t.Variables() {
		vars = append(vars, types.NewParam(token.NoPos, f.pkg, v.Name(), f.copy(v.Type())))
	}
	return types.NewTuple(vars...)
}
