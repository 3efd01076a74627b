package config

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

func jaasFileOf(environ map[string]string) JAASFile { return jaasFile(brokerJavaOptions(environ)) }

func TestJAASFile_is_found_as_Java_finds_it(t *testing.T) {
	file := filepath.Join(t.TempDir(), "jaas.conf")
	testkit.Check(t, os.WriteFile(file, []byte("xyzzy"), 0o600))
	for _, options := range []string{"-Xmx1G -Djava.security.auth.login.config=" + file,
		`"-Djava.security.auth.login.config=` + file + `" -Dname=xyzzy`,
		"-Djava.security.auth.login.config=/nowhere -Djava.security.auth.login.config==" + file,
		"-Djava.security.auth.login.config=file://" + filepath.ToSlash(file)} {
		if f := jaasFileOf(map[string]string{"KAFKA_OPTS": options}); f.Err != nil || string(f.Text) != "xyzzy" ||
			strings.Contains(f.Place, "xyzzy") {
			t.Errorf("the JAAS file of %s: got the place %q and error %v, want its text, and a place that doesn't show "+
				"the text", options, f.Place, f.Err)
		}
	}
	if f := jaasFileOf(map[string]string{"KAFKA_OPTS": "-Djava.security.auth.login.config=/nowhere"}); f.Err == nil ||
		f.Place != "environment KAFKA_OPTS: /nowhere" {
		t.Errorf("a missing JAAS file: got the place %q and error %v, want an error, the variable and the path", f.Place,
			f.Err)
	}
	if f := jaasFileOf(map[string]string{"KAFKA_OPTS": "-Xmx1G -Dx=y"}); f.Place != "" || f.Err != nil {
		t.Errorf("options without a JAAS file: got the place %q and error %v, want neither", f.Place, f.Err)
	}
}

func TestJAASFile_accepts_every_JVM_options_variable_and_the_last_wins(t *testing.T) {
	file := filepath.Join(t.TempDir(), "jaas.conf")
	testkit.Check(t, os.WriteFile(file, []byte("\ufeffxyzzy"), 0o600))
	const option = "-Djava.security.auth.login.config="
	for _, variable := range []string{"KAFKA_JMX_OPTS", "KAFKA_HEAP_OPTS", "EXTRA_ARGS"} {
		f := jaasFileOf(map[string]string{"JAVA_TOOL_OPTIONS": option + "/nowhere", variable: option + file,
			"KAFKA_OPTS": "-Dx=y"})
		if f.Err != nil || string(f.Text) != "xyzzy" || !strings.Contains(f.Place, variable) {
			t.Errorf("the JAAS file of %s: got the place %q and error %v, want its text, and the variable as the place",
				variable, f.Place, f.Err)
		}
	}
}

func TestJavaOptions_revocation_checks_cause_a_warning(t *testing.T) {
	for options, want := range map[string]int{
		"-Dcom.sun.net.ssl.checkRevocation=true -Dcom.sun.security.enableCRLDP=true": 1,
		"-Dcom.sun.net.ssl.checkRevocation=false":                                    0,
		"-Xmx1G": 0,
	} {
		warnings := fmt.Sprint(mustLoad(t, given{env: map[string]string{"KAFKA_OPTS": options}}).Warnings)
		if got := strings.Count(warnings, "environment KAFKA_OPTS: -Dcom.sun."); got != want {
			t.Errorf("the warnings for %s: got %s, want %d about the option", options, warnings, want)
		}
	}
}
