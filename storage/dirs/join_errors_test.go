package dirs

import (
	"fmt"
	"io/fs"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/expect"
)

func TestJoinFirstErrors_reports_a_few_and_wraps_all(t *testing.T) {
	expect.ErrorIs(t, "joining only nil errors", joinFirstErrors(nil, nil), nil)

	errs := []error{nil}
	for i := range 1000 {
		errs = append(errs, fmt.Errorf("log %d", i))
	}
	err := joinFirstErrors(append(errs, fs.ErrNotExist)...)
	expect.Equal(t, "message", err.Error(), "1001 errors: log 0; log 1; log 2; and 998 more")
	expect.ErrorIs(t, "the joined error, which must wrap the last one", err, fs.ErrNotExist)
}
