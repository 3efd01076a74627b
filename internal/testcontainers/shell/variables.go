package shell

import (
	"fmt"
	"maps"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"time"

	"mvdan.cc/sh/v3/expand"
)

const (
	// maxVariableBytes limits the variables of a shell. The interpreter limits only one value and one array's length.
	maxVariableBytes = 256 << 20
	// maxUserNames limits the names after a tilde that a shell remembers.
	maxUserNames = 10_000
	// homePrefix precedes a user's name in the variable that the interpreter reads before it asks the host for ~user.
	homePrefix = "HOME "
)

// environment has the variables that a shell starts with. It also keeps the interpreter from looking up the host's
// users for a ~user that parse can't see, as in an array subscript that arithmetic takes from a variable.
type environment struct {
	inherited expand.Environ
	own       map[string]string

	mu sync.Mutex
	// users has the names that follow a tilde anywhere in the shell's scripts and inherited variables. A job or a pipe
	// gets a copy of the variables, so it finds only those that Each yields.
	users map[string]bool
}

func newEnvironment(entries []string) *environment {
	e := &environment{inherited: expand.ListEnviron(entries...), users: map[string]bool{},
		own: map[string]string{"SECONDS": "0", clockVariable: strconv.FormatInt(time.Now().Unix(), 10)}}
	maps.Copy(e.own, constantVariables)
	for _, entry := range entries {
		e.noteUsers(entry)
	}
	return e
}

var tildeName = sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(`~([\w.-]+)`) })

func (e *environment) noteUsers(text string) {
	e.mu.Lock()
	defer e.mu.Unlock()
	for _, match := range tildeName().FindAllStringSubmatch(text, maxUserNames-len(e.users)) {
		e.users[strings.Clone(match[1])] = true
	}
}

func unexported(value string) expand.Variable {
	return expand.Variable{Set: true, Kind: expand.String, Str: value}
}

// Get implements expand.Environ. The container has no other users, so ~user stays as it is.
func (e *environment) Get(name string) expand.Variable {
	if user, isHome := strings.CutPrefix(name, homePrefix); isHome {
		return unexported("~" + user)
	}
	inherited := e.inherited.Get(name)
	if value, isOwn := e.own[name]; isOwn && !inherited.IsSet() {
		return unexported(value)
	}
	return inherited
}

// Each implements expand.Environ.
func (e *environment) Each(yield func(name string, v expand.Variable) bool) {
	var names []string
	for name := range e.own {
		names = append(names, name)
	}
	e.mu.Lock()
	for user := range e.users {
		names = append(names, homePrefix+user)
	}
	e.mu.Unlock()

	for _, name := range names {
		if !yield(name, e.Get(name)) {
			return
		}
	}
	e.inherited.Each(yield)
}

// checkVariables returns an error if a shell's variables exceed their limit. Counting takes a while for large arrays,
// so it skips calls to use at most a tenth of the time.
func (s *Shell) checkVariables(variables expand.Environ) error {
	start := time.Since(s.startedAt)
	if start < time.Duration(s.nextCount.Load()) {
		return nil
	}

	const overhead = 16 // of each string
	size := 0
	for name, v := range variables.Each {
		size += overhead + len(name) + len(v.Str)
		for _, element := range v.List {
			size += overhead + len(element)
		}
		for key, element := range v.Map {
			size += 2*overhead + len(key) + len(element)
		}
	}
	if size > maxVariableBytes {
		return fmt.Errorf("a script has more than %d MiB of variables", maxVariableBytes>>20)
	}
	s.nextCount.Store(int64(start + 10*(time.Since(s.startedAt)-start)))
	return nil
}
