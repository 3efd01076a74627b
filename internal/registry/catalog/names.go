package catalog

import (
	"strings"
	"unicode"
	"unicode/utf8"
)

const (
	// DefaultContext is the context of subjects whose names don't name one.
	DefaultContext = "."
	// AllContexts begins a prefix of subjects that is looked for in every context.
	AllContexts = ":*:"
	// aboveContexts has the level and mode that hold where nothing else is set.
	aboveContexts = ":.__GLOBAL:"
	// highestIDSubject is the subject of the record that keeps a context's highest id.
	highestIDSubject = "__highest_id"
	// maxSubjectBytes bounds a subject's name, with its context.
	maxSubjectBytes = 4096
)

// Split divides a name such as :.shop:orders-value into its context and the subject within it. The subject is empty
// if the name stands for the whole context.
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

// Qualify returns the name of a subject that is given within a context. A name that has a context keeps it. Each
// subject has one such name: in the default context it is the bare one.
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

// hasPrefix reports whether a subject is in the prefix's context and begins with the rest of it.
func hasPrefix(name, prefix string) bool {
	context, subject := Split(name)
	if rest, all := strings.CutPrefix(prefix, AllContexts); all {
		return strings.HasPrefix(subject, rest)
	}
	wanted, rest := Split(prefix)
	return context == wanted && strings.HasPrefix(subject, rest)
}

// checkScope checks the name of a subject or context that something is to be stored for.
func checkScope(name string) error {
	_, subject := Split(name)
	switch {
	case len(name) > maxSubjectBytes:
		return Refuse(InvalidSubject, "The subject name has %d bytes; the limit is %d.", len(name), maxSubjectBytes)
	case !utf8.ValidString(name), strings.ContainsFunc(name, unicode.IsControl), strings.HasPrefix(name, AllContexts),
		subject == "__GLOBAL", subject == "__EMPTY", subject == highestIDSubject,
		strings.HasPrefix(subject, archiveSubject):
		return invalidSubject(name)
	}
	return nil
}

// checkSubject checks the name of a subject that is to get a version.
func checkSubject(name string) error {
	if _, subject := Split(name); subject == "" || strings.HasPrefix(name, aboveContexts) {
		return invalidSubject(name)
	}
	return checkScope(name)
}

func invalidSubject(name string) error {
	return Refuse(InvalidSubject, "The specified subject %q is not a valid subject.", name)
}
