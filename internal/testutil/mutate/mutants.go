package main

import (
	"context"
	"encoding/json"
	"fmt"
	"go/ast"
	"go/importer"
	"go/parser"
	"go/token"
	"go/types"
	"io"
	"os"
	"path/filepath"
	"strings"

	"github.com/kbroker/kbroker/internal/testutil/overlay"
)

// mutant replaces one operator or boolean in a function.
type mutant struct {
	id       int // from 1, in source order, with an expression before its operands
	node     ast.Node
	position token.Position
	from, to string
	// constant is set if the compiler evaluates or types the expression as a constant. It can't be switched at run time,
	// so the mutant needs its own binary.
	constant bool
}

func (m *mutant) String() string { return fmt.Sprintf("%s: %s to %s", m.position, m.from, m.to) }

// replacements has the mutations of each operator. A negation comes before a boundary, because its switch encloses the
// boundary's.
var replacements = map[string][]string{
	"==": {"!="}, "!=": {"=="}, "<": {">=", "<="}, "<=": {">", "<"}, ">": {"<=", ">="}, ">=": {"<", ">"},
	"&&": {"||"}, "||": {"&&"}, "+": {"-"}, "-": {"+"}, "+=": {"-="}, "-=": {"+="}, "++": {"--"}, "--": {"++"},
	"true": {"false"}, "false": {"true"},
}

// sourcePackage is a package without its tests.
type sourcePackage struct {
	dir, name string
	fset      *token.FileSet
	info      *types.Info
	sources   map[string][]byte // by path
	mutants   []*mutant
}

// load parses and type-checks the package in dir, and finds its mutants.
func load(ctx context.Context, dir string) (*sourcePackage, error) {
	out, err := overlay.Go(ctx, dir, "list", "-deps", "-export", "-json=ImportPath,Name,Export,GoFiles", ".")
	if err != nil {
		return nil, err
	}
	var listed struct {
		ImportPath, Name, Export string
		GoFiles                  []string
	}
	exports := map[string]string{}
	for decoder := json.NewDecoder(strings.NewReader(out)); decoder.More(); { // the package itself comes last
		if err := decoder.Decode(&listed); err != nil {
			return nil, err
		}
		exports[listed.ImportPath] = listed.Export
	}
	p := &sourcePackage{dir: dir, name: listed.Name, fset: token.NewFileSet(), sources: map[string][]byte{},
		info: &types.Info{Types: map[ast.Expr]types.TypeAndValue{}}}
	var files []*ast.File
	for _, name := range listed.GoFiles {
		path := filepath.Join(dir, name)
		if p.sources[path], err = os.ReadFile(path); err != nil {
			return nil, err
		}
		file, err := parser.ParseFile(p.fset, path, p.sources[path], parser.SkipObjectResolution)
		if err != nil {
			return nil, err
		}
		files = append(files, file)
	}
	config := types.Config{Importer: importer.ForCompiler(p.fset, "gc", func(path string) (io.ReadCloser, error) {
		return os.Open(exports[path])
	})}
	if _, err := config.Check(listed.ImportPath, p.fset, files, p.info); err != nil {
		return nil, err
	}
	for _, file := range files {
		for _, declaration := range file.Decls {
			if _, isFunc := declaration.(*ast.FuncDecl); isFunc {
				ast.PreorderStack(declaration, nil, p.visit)
			}
		}
	}
	return p, nil
}

func (p *sourcePackage) visit(node ast.Node, parents []ast.Node) bool {
	add := func(pos token.Pos, from string, constant bool) {
		for _, to := range replacements[from] {
			p.mutants = append(p.mutants, &mutant{len(p.mutants) + 1, node, p.fset.Position(pos), from, to, constant})
		}
	}
	switch n := node.(type) {
	case *ast.BinaryExpr:
		if !p.isString(n) { // strings can't be subtracted
			add(n.OpPos, n.Op.String(), p.typedLikeConstant(n.X) && p.typedLikeConstant(n.Y))
		}
	case *ast.AssignStmt:
		if n.Tok != token.ADD_ASSIGN || !p.isString(n.Lhs[0]) {
			add(n.TokPos, n.Tok.String(), false)
		}
	case *ast.IncDecStmt:
		add(n.TokPos, n.Tok.String(), false)
	case *ast.Ident:
		add(n.Pos(), n.Name, inConstDeclaration(parents))
	}
	return true
}

func (p *sourcePackage) isString(e ast.Expr) bool {
	basic, ok := p.info.TypeOf(e).Underlying().(*types.Basic)
	return ok && basic.Info()&types.IsString != 0
}

// typedLikeConstant reports whether e is a constant, or gets its type from the context as 1<<n does.
func (p *sourcePackage) typedLikeConstant(e ast.Expr) bool {
	switch e := ast.Unparen(e).(type) {
	case *ast.UnaryExpr:
		return p.typedLikeConstant(e.X)
	case *ast.BinaryExpr:
		return p.typedLikeConstant(e.X) && (e.Op == token.SHL || e.Op == token.SHR || p.typedLikeConstant(e.Y))
	}
	return p.info.Types[e].Value != nil
}

func inConstDeclaration(parents []ast.Node) bool {
	for _, parent := range parents {
		if declaration, ok := parent.(*ast.GenDecl); ok && declaration.Tok == token.CONST {
			return true
		}
	}
	return false
}
