package main

import (
	"cmp"
	"fmt"
	"go/ast"
	"go/token"
	"path/filepath"
	"slices"
	"strings"
)

// The environment variables of a test binary.
const (
	activeVariable  = "KBROKER_MUTANT"         // the ID of the mutant that is switched on
	reachedVariable = "KBROKER_MUTANT_REACHED" // a file to which the IDs of the reached mutants are appended
)

// switchSource is added to the package. A boundary or arithmetic mutant counts as reached only with operands for which
// it changes the result.
const switchSource = `package %s

import (
	_cmp "cmp"
	_os "os"
	_strconv "strconv"
	_atomic "sync/atomic"
)

var (
	_mutantActive, _ = _strconv.Atoi(_os.Getenv("` + activeVariable + `"))
	_mutantFile      = _os.Getenv("` + reachedVariable + `")
	_mutantReached   [%d]_atomic.Bool
)

func _mutant(id int) bool {
	if !_mutantReached[id].Load() {
		_mutantRecord(id)
	}
	return id == _mutantActive
}

func _mutantRecord(id int) {
	_mutantReached[id].Store(true)
	if f, err := _os.OpenFile(_mutantFile, _os.O_WRONLY|_os.O_APPEND, 0); err == nil {
		f.WriteString(_strconv.Itoa(id) + "\n")
		f.Close()
	}
}

func _mutantLess[T _cmp.Ordered](id int, a, b T) bool           { return a < b || a == b && _mutant(id) }
func _mutantGreater[T _cmp.Ordered](id int, a, b T) bool        { return a > b || a == b && _mutant(id) }
func _mutantLessOrEqual[T _cmp.Ordered](id int, a, b T) bool    { return a < b || a == b && !_mutant(id) }
func _mutantGreaterOrEqual[T _cmp.Ordered](id int, a, b T) bool { return a > b || a == b && !_mutant(id) }

type _mutantNumber interface {
	~int | ~int8 | ~int16 | ~int32 | ~int64 | ~uint | ~uint8 | ~uint16 | ~uint32 | ~uint64 | ~uintptr |
		~float32 | ~float64 | ~complex64 | ~complex128
}

func _mutantAdd[T _mutantNumber](id int, a, b T) T {
	if b != 0 && _mutant(id) {
		return a - b
	}
	return a + b
}

func _mutantSubtract[T _mutantNumber](id int, a, b T) T {
	if b != 0 && _mutant(id) {
		return a + b
	}
	return a - b
}
`

// switchFunctions has the function of switchSource for each mutation that needs both operands.
var switchFunctions = map[[2]string]string{
	{"<", "<="}: "_mutantLess", {"<=", "<"}: "_mutantLessOrEqual", {">", ">="}: "_mutantGreater",
	{">=", ">"}: "_mutantGreaterOrEqual", {"+", "-"}: "_mutantAdd", {"-", "+"}: "_mutantSubtract",
}

// withMutant returns the file of m with m applied, by path.
func (p *sourcePackage) withMutant(m *mutant) map[string][]byte {
	source, at := p.sources[m.position.Filename], m.position.Offset
	return map[string][]byte{m.position.Filename: slices.Concat(source[:at], []byte(m.to), source[at+len(m.from):])}
}

// withSwitches returns the files that change or are added to give each mutant a switch, by path. It omits constant
// mutants.
func (p *sourcePackage) withSwitches(mutants []*mutant) map[string][]byte {
	editors := map[string]*editor{}
	mutants = slices.SortedFunc(slices.Values(mutants), func(a, b *mutant) int { return cmp.Compare(a.id, b.id) })
	for _, m := range mutants {
		path := m.position.Filename
		if editors[path] == nil {
			editors[path] = &editor{p.fset.File(m.node.Pos()), p.sources[path], map[int]string{}, map[int]string{},
				map[int]int{}}
		}
		if !m.constant {
			editors[path].addSwitch(m)
		}
	}
	files := map[string][]byte{
		filepath.Join(p.dir, "0_mutant_switches.go"): fmt.Appendf(nil, switchSource, p.name, len(p.mutants)+1),
	}
	for path, e := range editors {
		files[path] = e.result()
	}
	return files
}

// editor collects the changes to one file by offset. An expression must be changed before its operands.
type editor struct {
	file             *token.File
	source           []byte
	opening, closing map[int]string
	commas           map[int]int // the lengths of the operators that a comma replaces
}

// addSwitch keeps the operands' order of evaluation, and evaluates each at most once.
func (e *editor) addSwitch(m *mutant) {
	on := fmt.Sprintf("_mutant(%d)", m.id)
	invertIfOn := func(n ast.Node) { e.wrap(n, "((", ") != "+on+")") }
	switch function := switchFunctions[[2]string{m.from, m.to}]; {
	case function != "":
		e.wrap(m.node, fmt.Sprintf("%s(%d, ", function, m.id), ")")
		e.commas[m.position.Offset] = len(m.from)
	case m.from == "&&" || m.from == "||": // De Morgan's laws
		invertIfOn(m.node)
		invertIfOn(m.node.(*ast.BinaryExpr).X)
		invertIfOn(m.node.(*ast.BinaryExpr).Y)
	case strings.ContainsAny(m.from, "+-"): // a statement, which may be in the header of a loop
		before := e.source[e.file.Offset(m.node.Pos()):m.position.Offset]
		after := e.source[m.position.Offset+len(m.from) : e.file.Offset(m.node.End())]
		e.wrap(m.node, fmt.Sprintf("func() { if %s { %s%s%s; return }; ", on, before, m.to, after), " }()")
	default:
		invertIfOn(m.node)
	}
}

func (e *editor) wrap(n ast.Node, before, after string) {
	start, end := e.file.Offset(n.Pos()), e.file.Offset(n.End())
	e.opening[start] += before
	e.closing[end] = after + e.closing[end]
}

func (e *editor) result() (out []byte) {
	for at := 0; at < len(e.source); at++ {
		out = append(append(out, e.closing[at]...), e.opening[at]...)
		if length := e.commas[at]; length > 0 {
			out = append(out, ',')
			at += length - 1
		} else {
			out = append(out, e.source[at])
		}
	}
	return out
}
