package kbrokertest_test

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

const importPath = "github.com/kbroker/kbroker/kbrokertest"

func TestImport_compiles_no_generic_function_of_ours_into_a_users_test(t *testing.T) {
	testkit.NeedGo(t)
	file := filepath.Join(t.TempDir(), "user.go")
	testkit.Check(t, os.WriteFile(file, []byte(userOfWholeAPI(t)), 0o600))

	assembly := runGo(t, "build", "-gcflags=-S", file)
	var generic []string
	hasUsersFunction := false
	for _, match := range regexp.MustCompile(`(?m)^(\S.*) STEXT `).FindAllStringSubmatch(assembly, -1) {
		name := match[1]
		hasUsersFunction = hasUsersFunction || strings.HasSuffix(name, ".useControl_Wait")
		// Any test compiles some generic functions of the standard library. They count if they have our types.
		if strings.Contains(name, "[") && strings.Contains(name, "github.com/") {
			generic = append(generic, name)
		}
	}

	if !hasUsersFunction {
		t.Fatalf("the compiler's output doesn't list the user's functions:\n%.1000s", assembly)
	}
	if len(generic) > 0 {
		t.Errorf("a user's test compiles %d of our generic functions, want none. A type or an inlined function of "+
			"kbrokertest reaches them; see internals.go.\n%.2000s", len(generic), strings.Join(generic, "\n"))
	}
}

// userOfWholeAPI returns the source of a package that uses each exported type, and calls each exported function and
// method. The calls matter, because the compiler reads only the bodies that it inlines.
func userOfWholeAPI(t *testing.T) string {
	var source strings.Builder
	fmt.Fprintf(&source, `package user
		import ("context"; "log/slog"; "testing"; "time"; . %q)
	`, importPath)

	paths := runGo(t, "list", "-f", `{{range .GoFiles}}{{$.Dir}}/{{println .}}{{end}}`, importPath)
	for path := range strings.Lines(paths) {
		file := testkit.Must(parser.ParseFile(token.NewFileSet(), strings.TrimSpace(path), nil, 0))
		ast.FileExports(file)
		for node := range ast.Preorder(file) {
			switch node := node.(type) {
			case *ast.TypeSpec:
				fmt.Fprintf(&source, "var Use%s %[1]s\n", node.Name)
			case *ast.FuncDecl:
				source.WriteString(callerOf(node))
			}
		}
	}
	return source.String()
}

// callerOf returns the source of a function that calls f, or nothing if f is a method of an unexported type.
func callerOf(f *ast.FuncDecl) string {
	var parameters, arguments []string
	name, callee := f.Name.Name, f.Name.Name
	if f.Recv != nil {
		receiver := types.ExprString(f.Recv.List[0].Type)
		owner := strings.TrimPrefix(receiver, "*")
		if !token.IsExported(owner) {
			return ""
		}
		parameters = append(parameters, "receiver "+receiver)
		name, callee = owner+"_"+name, "receiver."+callee
	}

	for _, field := range f.Type.Params.List {
		for _, argument := range field.Names {
			parameters = append(parameters, argument.Name+" "+types.ExprString(field.Type))
			arguments = append(arguments, argument.Name)
		}
		if _, isVariadic := field.Type.(*ast.Ellipsis); isVariadic {
			arguments[len(arguments)-1] += "..."
		}
	}
	return fmt.Sprintf("func use%s(%s) { %s(%s) }\n", name, strings.Join(parameters, ", "), callee,
		strings.Join(arguments, ", "))
}

func runGo(t *testing.T, args ...string) string {
	t.Helper()
	out, err := exec.CommandContext(t.Context(), "go", args...).CombinedOutput()
	if err != nil {
		t.Fatalf("go %s: %v\n%.4000s", strings.Join(args, " "), err, out)
	}
	return string(out)
}
