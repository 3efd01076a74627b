package dirs

import (
	"errors"
	"fmt"
	"strings"
)

// toldErrors is the number of errors that the message of a multiError includes.
const toldErrors = 3

// fewErrors are the errors of one operation on many logs. errors.Is and errors.As find all of them, but the text
// contains only the first few.
type fewErrors []error

// joinFirstErrors is like errors.Join, but the text contains only the first few errors and the number of the others.
func joinFirstErrors(errs ...error) error {
	var kept fewErrors
	for _, err := range errs {
		if err != nil {
			kept = append(kept, err)
		}
	}
	if len(kept) <= toldErrors {
		return errors.Join(kept...)
	}
	return kept
}

func (e fewErrors) Error() string {
	var b strings.Builder
	fmt.Fprintf(&b, "%d errors: ", len(e))
	for _, err := range e[:toldErrors] {
		b.WriteString(err.Error())
		b.WriteString("; ")
	}
	fmt.Fprintf(&b, "and %d more", len(e)-toldErrors)
	return b.String()
}

func (e fewErrors) Unwrap() []error { return e }
