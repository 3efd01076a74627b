package dirs

import (
	"errors"
	"fmt"
	"io/fs"
	"testing"
)

func TestJoinFirstErrors_reports_a_few_and_wraps_all(t *testing.T) {
	if err := joinFirstErrors(nil, nil); err != nil {
		t.Error(err)
	}
	errs := []error{nil}
	for i := range 1000 {
		errs = append(errs, fmt.Errorf("log %d", i))
	}
	err := joinFirstErrors(append(errs, fs.ErrNotExist)...)
	if got, want := err.Error(), "1001 errors: log 0; log 1; log 2; and 998 more"; got != want {
		t.Errorf("%s\nwant %s", got, want)
	}
	if !errors.Is(err, fs.ErrNotExist) {
		t.Error("the last one isn't found")
	}
}
