package catalog

import (
	"strings"
	"unicode"
	"unicode/utf8"
)

const (
	// DefaultContext is the context of unqualified subjects.
	DefaultContext = "."
	// AllContexts, at the start of a subject prefix, makes a search cover every context.
	AllContexts = ":*:"
	// globalContext holds the compatibility level and mode for the contexts that don't set their own.
	globalContext = ":.__GLOBAL:"
	// highestIDSubject is the subject of the record that preserves a context's highest ID (see the package comment).
	highestIDSubject = "__highest_id"
	// maxSubjectBytes is the maximum length of a subject name, including its context prefix.
	maxSubjectBytes = 4096
)

// Split divides a name such as :.shop:orders-value into its context and the subject within it. The subject is empty if
// the name refers to the whole context.
func Split(name string) (context, subject string) {
	if !strings.HasPrefix(name, ":.") {
		return DefaultContext, name
	}
	context, subject, _ = strings.Cut(name[1:], ":")
	return context, subject
}

func join(context, subject string) string {
	if context == DefaultContext {
		return subject
	}
	return ":" + context + ":" + subject
}

// Qualify returns the canonical name of a subject within a context. A name that already has a context prefix keeps that
// prefix. Names in the default context are unqualified.
func Qualify(context, name string) string {
	for strings.HasPrefix(name, ":.") {
		if context, name = Split(name); context != DefaultContext {
			break
		}
	}
	return join(context, name)
}

func contextOf(name string) string {
	context, _ := Split(name)
	return context
}

// hasPrefix reports whether a subject is in the context that prefix names, and starts with the remainder of prefix.
func hasPrefix(name, prefix string) bool {
	context, subject := Split(name)
	if rest, all := strings.CutPrefix(prefix, AllContexts); all {
		return strings.HasPrefix(subject, rest)
	}
	wanted, rest := Split(prefix)
	return context == wanted && strings.HasPrefix(subject, rest)
}

// checkScope validates the name of a subject or context before something is stored for it.
func checkScope(name string) error {
	_, subject := Split(name)
	switch {
	case len(name) > maxSubjectBytes:
		return Errorf(InvalidSubject, "The subject name has %d bytes; the limit is %d.", len(name), maxSubjectBytes)
	case !utf8.ValidString(name), strings.ContainsFunc(name, unicode.IsControl), strings.HasPrefix(name, AllContexts),
		subject == "__GLOBAL", subject == "__EMPTY", subject == highestIDSubject,
		strings.HasPrefix(subject, archiveSubject):
		return invalidSubject(name)
	}
	return nil
}

// checkSubject validates the name of a subject before a version is added.
func checkSubject(name string) error {
	if _, subject := Split(name); subject == "" || strings.HasPrefix(name, globalContext) {
		return invalidSubject(name)
	}
	return checkScope(name)
}

func invalidSubject(name string) error {
	return Errorf(InvalidSubject, "The specified subject %q is not a valid subject.", name)
}
