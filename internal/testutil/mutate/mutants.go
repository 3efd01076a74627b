package main

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"slices"
)

// mutant replaces one operator or constant of a file.
type mutant struct {
	position token.Position
	from, to string
}

func (m mutant) String() string { return fmt.Sprintf("%s: %s to %s", m.position, m.from, m.to) }

func (m mutant) apply(source []byte) []byte {
	return slices.Concat(source[:m.position.Offset], []byte(m.to), source[m.position.Offset+len(m.from):])
}

// replacements has the mutations of each operator: boundary, negation and arithmetic.
var replacements = map[string][]string{
	"==": {"!="}, "!=": {"=="}, "<": {"<=", ">="}, "<=": {"<", ">"}, ">": {">=", "<="}, ">=": {">", "<"},
	"&&": {"||"}, "||": {"&&"}, "+": {"-"}, "-": {"+"}, "+=": {"-="}, "-=": {"+="}, "++": {"--"}, "--": {"++"},
	"true": {"false"}, "false": {"true"},
}

// mutantsOf returns every mutant in the function bodies of a file.
func mutantsOf(name string, source []byte) ([]mutant, error) {
	fset := token.NewFileSet()
	file, err := parser.ParseFile(fset, name, source, parser.SkipObjectResolution)
	if err != nil {
		return nil, err
	}
	var mutants []mutant
	add := func(pos token.Pos, from string) {
		for _, to := range replacements[from] {
			mutants = append(mutants, mutant{fset.Position(pos), from, to})
		}
	}
	for _, declaration := range file.Decls {
		if _, isFunc := declaration.(*ast.FuncDecl); !isFunc {
			continue
		}
		ast.Inspect(declaration, func(node ast.Node) bool {
			switch n := node.(type) {
			case *ast.BinaryExpr:
				add(n.OpPos, n.Op.String())
			case *ast.AssignStmt:
				add(n.TokPos, n.Tok.String())
			case *ast.IncDecStmt:
				add(n.TokPos, n.Tok.String())
			case *ast.Ident:
				add(n.Pos(), n.Name)
			}
			return true
		})
	}
	return mutants, nil
}
