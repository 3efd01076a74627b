package dirs

import (
	"errors"
	"fmt"
	"strings"
)

// maxReportedErrors is the number of errors that the message of a multiError includes.
const maxReportedErrors = 3

// multiError holds the errors of one operation on many logs. errors.Is and errors.As find all of them, but the message
// contains only the first few.
type multiError []error

// joinFirstErrors is like errors.Join, but the message contains only the first few errors and a count of the others.
func joinFirstErrors(errs ...error) error {
	var kept multiError
	for _, err := range errs {
		if err != nil {
			kept = append(kept, err)
		}
	}
	if len(kept) <= maxReportedErrors {
		return errors.Join(kept...)
	}
	return kept
}

func (e multiError) Error() string {
	var b strings.Builder
	fmt.Fprintf(&b, "%d errors: ", len(e))
	for _, err := range e[:maxReportedErrors] {
		b.WriteString(err.Error())
		b.WriteString("; ")
	}
	fmt.Fprintf(&b, "and %d more", len(e)-maxReportedErrors)
	return b.String()
}

func (e multiError) Unwrap() []error { return e }
