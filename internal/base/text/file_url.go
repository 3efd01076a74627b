package text

import (
	"cmp"
	"net/url"
	"runtime"
	"strings"
)

// FileURLPath returns the path that a file: URL names on this system.
func FileURLPath(u *url.URL) string { return fileURLPath(u, runtime.GOOS) }

func fileURLPath(u *url.URL, system string) string {
	name := cmp.Or(u.Path, u.Opaque)
	if system != "windows" {
		return name
	}
	if unescaped, err := url.PathUnescape(u.Opaque); err == nil && u.Opaque != "" { // file:C:/keys
		name = unescaped
	}
	switch {
	case hasDrive(u.Host): // file://C:/keys is incorrect, but common
		name = u.Host + name
	case u.Host != "" && !strings.EqualFold(u.Host, "localhost"): // file://server/share/keys
		name = "//" + u.Host + name
	case strings.HasPrefix(name, "/") && hasDrive(name[1:]): // file:///C:/keys
		name = name[1:]
	}
	return strings.ReplaceAll(name, "/", `\`)
}

// hasDrive reports whether s starts with a drive letter and a colon.
func hasDrive(s string) bool { return len(s) >= 2 && s[1] == ':' }
