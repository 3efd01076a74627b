package config

import (
	"fmt"
	"strings"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/expect"
)

func TestDataDir_warns_that_SQLites_spelling_of_memory_is_a_directory(t *testing.T) {
	for dir, warns := range map[string]bool{":memory:": true, "memory:": false, "./:memory:": false} {
		cfg := mustLoad(t, arguments("--data-dir", dir))
		expect.Equal(t, "data directories", cfg.DataDirs, []string{dir})
		warned := strings.Contains(fmt.Sprint(cfg.Warnings), "written to disk. To keep it in memory, use memory:")
		expect.Equal(t, "a warning about "+dir, warned, warns)
	}
}
