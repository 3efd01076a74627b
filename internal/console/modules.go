package console

import (
	"fmt"
	"regexp"
	"strings"
)

// joinedModules is a module and all its imports, bundled into one inline script. On a first visit, this saves one
// request for each module of the first view.
//
// Each module becomes a function that returns its exports. Only the import and export statements that the regular
// expressions in joinModules match are supported. In particular, renaming ("a as b") and import cycles don't work.
type joinedModules struct {
	script string
	// stubs holds a small module for each bundled file, which re-exports the bundled instance. The stub is served in place
	// of the file, so that a later import doesn't load a second copy.
	stubs map[string]string
}

// exportsOf is the JavaScript expression that holds a module's exports in the bundled script.
const exportsOf = `globalThis.kbrokerModules["%s"]`

// joinModules bundles entry with its imports. The parameter dir is the URL path under which the page later loads the
// other modules.
func joinModules(read func(name string) string, entry, dir string) joinedModules {
	imports := regexp.MustCompile(`(?m)^import (?:\* as )?(\w+|\{[\w, ]+\}) from "\./(\w+\.js)";$`)
	exports := regexp.MustCompile(`(?m)^export ((?:const|class|function|async function) (\w+))`)
	j := joinedModules{script: "globalThis.kbrokerModules = {};\n", stubs: map[string]string{}}
	var inline func(name string) (body, exported string)
	inline = func(name string) (body, exported string) {
		body = read(name)
		for _, found := range imports.FindAllStringSubmatch(body, -1) {
			if other := found[2]; j.stubs[other] == "" {
				code, names := inline(other)
				j.script += fmt.Sprintf(exportsOf+" = (() => {\n%sreturn { %s};\n})();\n", other, code, names)
				j.stubs[other] = fmt.Sprintf("export const { %s} = "+exportsOf+";\n", names, other)
			}
		}
		for _, found := range exports.FindAllStringSubmatch(body, -1) {
			exported += found[2] + ", "
		}
		body = imports.ReplaceAllString(body, "const $1 = "+fmt.Sprintf(exportsOf, "$2")+";")
		return exports.ReplaceAllString(body, "$1"), exported
	}
	body, _ := inline(entry)
	j.script = strings.ReplaceAll(j.script+body, `import("./`, `import("./`+dir)
	return j
}
