package console

import (
	"fmt"
	"regexp"
	"strings"
)

// joinedModules is a module and all its imports, bundled into one inline script. On a first visit, this saves one
// request for each module of the first view.
//
// Each module becomes a function that returns its exports. Only the import and export forms that joinModules matches
// are supported. Renaming ("a as b") and import cycles are not.
type joinedModules struct {
	script string
	// stubs are stub modules that are served in place of the bundled files, so that modules that are loaded later use the
	// bundled instance instead of loading a second copy.
	stubs map[string]string
}

// exportsOf is the JavaScript expression that holds a module's exports in the bundled script.
const exportsOf = `globalThis.kbrokerModules["%s"]`

// joinModules bundles entry with its imports. The last argument is the URL path of the modules that the page loads
// later.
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
