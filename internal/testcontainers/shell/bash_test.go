package shell

import (
	"bytes"
	"context"
	"flag"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

var (
	firstSeed = flag.Uint64("seed", 1, "the seed of the first script that is compared with Bash")
	seeds     = flag.Int("seeds", 0, "the number of scripts that are compared with Bash")
)

// needBash skips the test unless the host has Bash and GNU's utilities, as the images do.
func needBash(t *testing.T) {
	t.Helper()
	const check = `((BASH_VERSINFO[0] >= 4)) && [[ $(wc --version) = *GNU* && $(grep --version) = *GNU* ]]`
	if runtime.GOOS == "windows" || exec.Command("bash", "-c", check).Run() != nil {
		t.Skip("this system has no Bash 4 or newer with GNU's utilities")
	}
}

// inBash returns a script's output and exit code in the host's Bash. Scripts use only their working directory.
func inBash(t *testing.T, script string) string {
	t.Helper()
	directory := t.TempDir()
	work, file := filepath.Join(directory, "work"), filepath.Join(directory, "script")
	testkit.Check(t, os.Mkdir(work, 0o700))
	testkit.Check(t, os.WriteFile(file, []byte(script), 0o600))

	cmd := exec.CommandContext(testkit.Within(t, time.Minute), "bash", file, "one", "t w o")
	cmd.Dir, cmd.Env = work, []string{"PATH=" + os.Getenv("PATH"), "LC_ALL=C"}
	output, _ := cmd.Output() // the exit code is part of the result
	return fmt.Sprintf("%sexit code %d", output, cmd.ProcessState.ExitCode())
}

type lockedBuffer struct {
	mu sync.Mutex
	bytes.Buffer
}

func (b *lockedBuffer) Write(data []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.Buffer.Write(data)
}

// compare runs a script here and in Bash. It must not be rejected.
func compare(t *testing.T, what, script string) {
	t.Helper()
	s := newShell()
	testkit.Check(t, s.Files.Add(map[string]File{"/script": {Content: []byte(script)}, "/work": Directory()}))
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	var output lockedBuffer
	code, problem := s.Run(ctx, Process{Args: []string{"bash", "/script", "one", "t w o"}, Dir: "/work",
		Stdout: struct{ io.Writer }{&output}, Stderr: io.Discard})

	got, want := fmt.Sprintf("%sexit code %d", &output, code), inBash(t, script)
	if got != want || problem != nil {
		t.Errorf("%s:\n%s\ngot  %q and the problem %v\nwant %q", what, script, got, problem, want)
	}
}

func TestRun_agrees_with_Bash(t *testing.T) {
	needBash(t)
	for script := range strings.SplitSeq(string(testkit.Must(os.ReadFile("testdata/scripts.txt"))), "\n\n") {
		compare(t, "the script", script+"\n")
	}
}

func TestRun_agrees_with_Bash_on_generated_scripts(t *testing.T) {
	testkit.Slow(t)
	needBash(t)
	count := *seeds
	if count == 0 {
		count = 2000
		if testing.Short() {
			count = 150
		}
	}
	for seed := *firstSeed; seed < *firstSeed+uint64(count); seed++ {
		g := generator{Rand: rand.New(rand.NewPCG(seed, 0))}
		compare(t, fmt.Sprintf("the script of -seed %d -seeds 1", seed), g.script())
	}
}

// generator writes scripts that end, and whose output doesn't depend on timing.
type generator struct {
	*rand.Rand
	depth, loops, names int
	inFunction          bool
	substitutions       int
	functions           []string
}

// grammar has the alternatives for each <symbol>. generator.symbol has the symbols that depend on their place.
var grammar = map[string][]string{
	"options": {"", "", "set -e", "set -e", "set -eu", "set -Eeo pipefail", "set -o pipefail", "set -u"},
	"number":  {"0", "1", "$?", "2", "3", "$n", "$?", "$#", "${#a}", "$((<sum>))"},
	"sum":     {"n + 1", "$?", "n++", "n * 2 % 5", "n > 1 ? 2 : 0", "n -= 1", "!n", "<number> - 1", "${#l[@]}"},
	"word": {"a", "b", "''", `"$a"`, "$a", "$b", `"$b"`, "$e", `"$e"`, "${U-}", `"${U:-d}"`, "<number>", `"${1-}"`, "$?",
		`"${b#* }"`, `"${b%% *}"`, `"${b/y/z}"`, `"${l[1]-}"`, `"${a:0:1}"`, `"${a^^}"`, "x:y",
		`"$( <substitution>)"`, `"${i-}"`, "`echo <number>`"},
	"words":   {"<word>", "<word> <word>", `"$@"`, `"${l[@]}"`, "{1..2}", "$(seq 2)", "$b"},
	"compare": {"-eq", "-ne", "-lt", "-ge"},
	"test": {"<word>", "-z <word>", "-n <word>", "<word> = <word>", "<word> != <word>", "<word> <compare> <number>",
		"-f f", "-d d", "-s f", "! <test>", "<test> -a <test>", "<test> -o <test>", `\( <test> \)`},
	"operand": {"a", "$?", `"$a"`, "$b", "$e", "${U-}", "<number>", `"$(echo $?; exit 2)"`},
	"condition": {"<operand>", "-z <operand>", "<operand> == <operand>", "<operand> != x*", "$b =~ ^x.(y)", "-e f",
		"<number> <compare> <number>", "n+1 <compare> $e", "! <condition>", "( <condition> )",
		"<condition> && <condition>", "<condition> || <condition>"},
	"filter": {"cat", "wc -l", "wc -c", "wc -w", "grep a", "grep -cv 1", "cut -d: -f2", "cut -d' ' -f1",
		"awk '{print $2}'", `while read -r x y; do echo "$y-$x"; done`, "{ cat; <subshell>; }"},
	"simple": {"true", "false", "false", "echo <words>", "echo <words>", `echo "$?"`, `echo "$? $n $a"`,
		`printf '%s,' <words>`, "a=<word>", "a+=x", "n=$((<sum>))", "l+=(<word>)", "((<sum>))", "[ <test> ]",
		"test <test>", "[[ <condition> ]]", "(exit <number>)", "<jump>", "<jump>", "<call>", "<call>", "shift",
		"echo <word> >> f", "cat f", "head -n 1 f", "rm f", "rm -rf d", "mkdir d", "mv f g", "grep -q a f",
		"read -r a <<< <word>", "export a", `echo "${FUNCNAME-}"`,
		`{ { <writer>; } | cat | <filter>; echo "${PIPESTATUS[@]}"; }`},
	"command": {"<simple>", "<simple>", "<simple>", "<compound>", "<compound>", "! <simple>", "! <compound>",
		"<simple> && <command>", "<simple> || <command>", "<compound> && <simple>", "<compound> || <simple>"},
	"list": {"<command>", "<command>; <command>", "<command>\n<command>; <simple>"},
	"compound": {"{ <list>; }", "( <subshell> )", "if <list>; then <list>; fi",
		"if <command>; then <list>; elif <simple>; then <simple>; else <list>; fi",
		"case <word> in a | 1 | $?) <list>;; '') <simple>;& *) <list>;; esac", "<loop>", "<loop>", "<loop>",
		"{ echo <operand> | <filter>; }", "{ { <writer>; } | cat | <filter>; }", "{ <list>; } > /dev/null",
		"{ { <subshell>; } & wait $!; }", "{ a=$( <substitution>); }", "<document>"},
	// The commands of a pipe run at the same time, so only one of them may use the files.
	"writer": {"echo <operand>; false; echo b", "seq 3", "for i in 1 2; do false && echo; done", "echo $?; exit 3"},
}

func (g *generator) script() string {
	script := g.expand("a=a b='x y' e= n=1 l=(p 'q r')\n<options>\n")
	for range g.IntN(3) {
		g.inFunction = true
		body := g.expand("<list>")
		g.inFunction = false
		g.functions = append(g.functions, fmt.Sprint("f", len(g.functions)))
		script += fmt.Sprintf("%s() { %s; }\n", g.functions[len(g.functions)-1], body)
	}

	// eval and source parse their text separately.
	main := g.expand("<list>\n<list>")
	quoted := "'" + strings.ReplaceAll(main, "'", `'\''`) + "'"
	script += []string{main, main, "eval " + quoted, "echo " + quoted + " > s; . ./s"}[g.IntN(4)]
	return script + "\necho \"end $? $n $a\"\n"
}

func (g *generator) pick(alternatives ...string) string {
	return g.expand(alternatives[g.IntN(len(alternatives))])
}

// expand replaces the symbols in a text.
func (g *generator) expand(text string) string {
	var result strings.Builder
	for {
		before, rest, found := strings.Cut(text, "<")
		result.WriteString(before)
		if !found {
			return result.String()
		}
		name, after, _ := strings.Cut(rest, ">")
		if name == "" || strings.Trim(name, "abcdefghijklmnopqrstuvwxyz") != "" {
			result.WriteString("<")
			text = rest
			continue
		}
		result.WriteString(g.symbol(name))
		text = after
	}
}

func (g *generator) symbol(name string) string {
	const maxDepth = 7
	g.depth++
	defer func() { g.depth-- }()

	switch name {
	case "subshell":
		defer func(loops int, inFunction bool) { g.loops, g.inFunction = loops, inFunction }(g.loops, g.inFunction)
		g.loops, g.inFunction = 0, false
		list := g.expand("<list>")
		if strings.HasPrefix(list, "!") { // against its manual, Bash applies set -e after the ! of a subshell's only command
			list += "; exit"
		}
		return list
	case "substitution":
		g.substitutions++
		defer func() { g.substitutions-- }()
		return g.symbol("subshell")
	case "document":
		if g.substitutions > 0 { // Bash 5.2 loses a semicolon that follows a here-document there
			return `cat <<< "$? $a $(echo $n)"`
		}
		return g.expand("{ cat <<END; <simple>\n$? $a $(echo $n)\nEND\n}")
	case "loop":
		g.loops, g.names = g.loops+1, g.names+1
		defer func() { g.loops-- }()
		counter := fmt.Sprint("c", g.names)
		forms := []string{"for i in <words>; do <list>; done", "for ((C = 0; C < 2; C++)); do <list>; done",
			"for ((C = 0, n = $?; n += $?, C < 2; C++, n += $?)); do <list>; done",
			"{ C=0; while ((C++ < 2)); do <list>; done; }", "{ C=0; until [ $((C += 1)) -gt 2 ]\ndo <list>\ndone; }"}
		return g.expand(strings.ReplaceAll(forms[g.IntN(len(forms))], "C", counter))
	case "jump":
		switch {
		case g.loops > 0 && g.IntN(4) > 0:
			return g.pick("break", "continue", "break 2", "continue 2", "break ${#l[@]}", "eval 'continue; echo no'")
		case g.inFunction:
			return g.pick("return", "return 0", "return 3", "return $?")
		}
		return g.pick("false", "false", "false", "false", "exit", "exit 0", "exit $?")
	case "call":
		if len(g.functions) == 0 {
			return "false"
		}
		return g.pick(g.functions...) + g.pick("", " <word>")
	}

	alternatives := grammar[name]
	if g.depth > maxDepth { // the first alternatives don't lead back to their symbol
		alternatives = alternatives[:1+len(alternatives)/5]
	}
	return g.pick(alternatives...)
}
