package shell

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/user"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// needUnixHost skips a test that depends on the host's paths, user names or pipe deadlines.
func needUnixHost(t *testing.T) {
	t.Helper()
	if runtime.GOOS == "windows" {
		t.Skip("--testcontainers isn't available on Windows")
	}
}

func newShell() *Shell {
	return &Shell{Files: new(Files), Hostname: "box", Programs: func(string) Program { return nil },
		Probe: func(string) error { return errors.New("closed") }, Changed: func() <-chan struct{} { return nil }}
}

// run returns a script's exit code, its standard output and its problem, as one text.
func run(ctx context.Context, s *Shell, script string, variables ...string) string {
	var output strings.Builder
	code, problem := s.Run(ctx, Process{Args: []string{"sh", "-c", script}, Env: variables, Stdout: &output,
		Stderr: io.Discard})
	s.background.Wait()
	if problem != nil {
		fmt.Fprint(&output, "! ", problem)
	}
	return fmt.Sprint(code, " ", strings.Join(strings.Fields(output.String()), " "))
}

// check compares the results of scripts. A result that ends in ... is a prefix.
func check(t *testing.T, results map[string]string, variables ...string) {
	t.Helper()
	for script, want := range results {
		got := run(testkit.Within(t, time.Minute), newShell(), script, variables...)
		if prefix, isPrefix := strings.CutSuffix(want, "..."); !isPrefix || !strings.HasPrefix(got, prefix) {
			expect.Equal(t, fmt.Sprintf("the result of %.200s", script), got, want)
		}
	}
}

func TestRun_has_the_utilities(t *testing.T) {
	check(t, map[string]string{
		`touch /a/b/d; cd /a; touch c; echo *; pwd; [ -d b ] && hostname`:            "0 b c /a box",
		`echo 'echo $0 $1 $A$B' > f; chmod +x f; A=a; [ -x f ] && B=b ./f 1`:         "0 /f 1 b",
		`sh -c 'printf %s "$1" > $2' name a f; [ -x f ] || cat f`:                    "0 a",
		`echo 'A=$1; return; A=no' > f; . f yes; echo $A ~ "~a" $UID`:                "0 yes /home/appuser ~a 1000",
		`printf 'a\nb+\nc\n' > f; sed -i /^c$/d f; cat f f | grep -c .; grep 'b+' f`: "0 4 b+",
		`printf 'a\nif\nb\nfi\nfi\n' > f; sed -i -E '/^(x|if)/,/^fi/d' f; cat f`:     "0 a fi",
		`printf 'Ab\nb c\n' > f; grep -ciE 'a|z' f; grep -vw b < f; grep -x b f`:     "1 1 Ab",
		`echo a:b c | awk '{print $1}' | cut -d: -f2; env A=a /bin/echo b`:           "0 b b",
		"cat <<END\n~a\nEND\nbash -euo pipefail -c 'false | true; echo no'":          "1 ~a",
		`timeout 0.01 tail -f /dev/null`:                                             "124 ",
		`absent || echo $?`:                                                          "127 ! the program absent isn't supported",
		`! absent | cat`:                                                             "127 ! the program absent...",
		`until [ "$(absent)" ]; do sleep 1; done`:                                    "127 ! the program absent...",
		`echo a b | grep '\<b\>'`:                                                    "0 a b",
		`cat -n`:                                                                     "127 ! the command cat -n isn't...",
		`read -t 1`:                                                                  "127 ! the option -t of read...",
		`set -o posix`:                                                               "127 ! an option of set...",
		`declare -i a`:                                                               "127 ! the shell syntax declare -i a...",
		`exec 3> f`:                                                                  "127 ! the shell syntax 3> f...",
		`seq -w 10`:                                                                  "127 ! the command seq -w 10 isn't...",
		`echo | wc`:                                                                  "127 ! the command wc isn't...",
		`printf %.1f 1`:                                                              "127 ! the format \"%.1f\" of printf isn't...",
		`rm -rf /var/lib/kafka/data/*`:                                               "127 ! rm of /var/lib/kafka/data/* isn't...",
		`KAFKA_LOG_DIRS=/a,/b rm -rf /b/c`:                                           "127 ! rm of /b/c isn't...",
		`KAFKA_LOG_DIRS=/a/data rm -rf /a`:                                           "127 ! rm of /a isn't...",
		`mkdir d; cd $_`:                                                             "127 ! the variable _ isn't supported",
		`echo ${SHLVL-} || echo $SHLVL`:                                              "0 ",
		`set -e; a=$(false; echo a); echo no`:                                        "1 ",
		`exec 2>&1; set -x; for i in 1; do echo a; done`:                             "0 + i=1 + echo a a",
		`if`: "127 ! a script can't be parsed...",
	})
}

func TestRun_removes_a_missing_file_unless_that_would_change_a_real_container(t *testing.T) {
	check(t, map[string]string{
		`rm -f /var/run/ready /etc/kafka/client.properties`: "0 ",
		`mkdir -p /var/a/b; rm -rf /var/a; [ -e /var/a ]`:   "1 ",
		`rm /etc/kafka/log4j.properties`:                    "127 ! rm of /etc/kafka/log4j.properties isn't...",
		`rm -f /var/lib/kafka/data/meta.properties`:         "127 ! rm of /var/lib/kafka/data/meta.properties isn't...",
		`rm -f /usr/bin/kafka-topics`:                       "127 ! rm of /usr/bin/kafka-topics isn't...",
		`rm -rf /var`:                                       "127 ! rm of /var isn't...",
	})
}

func TestRun_rejects_what_would_differ_from_Bash(t *testing.T) {
	check(t, map[string]string{
		`c=break; for i in 1; do $c; done`: "127 ! break isn't supported as the result of an expansion",
		`echo a b | awk 1`:                 "127 ! the command awk 1 isn't...",
		`head -c 4 /dev/urandom | cat`:     "127 ! the device /dev/urandom isn't supported",
		`head -c 4 < /dev/zero | cat`:      "127 ! the device /dev/zero isn't supported",
		`touch a b; [[ a -nt b ]]`:         "127 ! the operator -nt of test isn't supported",
	})
}

func TestRun_reaches_nothing_of_the_host(t *testing.T) {
	needUnixHost(t)

	// The host has a directory with a program and a link. It is also the place for temporary files.
	directory := t.TempDir()
	program := filepath.Join(directory, "program")
	testkit.Check(t, os.WriteFile(program, []byte("#!/bin/sh\necho of the host\n"), 0o700))
	testkit.Check(t, os.Symlink(t.TempDir(), filepath.Join(directory, "link")))
	mode := testkit.Must(os.Stat(program)).Mode()
	t.Setenv("TMPDIR", directory)
	t.Setenv("OF_THE_HOST", "set")
	name := testkit.Must(user.Current()).Username

	check(t, map[string]string{
		`program`:                      "127 ! the program program...",
		`exec $D/program`:              "127 ! the program /...",
		`echo "#!$D/program" > f; ./f`: "127 ! the program /...",
		`sh $D/program`:                "127 ! the script /...",
		`. program`:                    "127 ! the script /program doesn't exist",
		`echo echo own > program; source program`:                          "0 own",
		`cat $D/program || cat < $D/program`:                               "1 ",
		`echo "$(< $D/program)$OF_THE_HOST"`:                               "0 ",
		`echo a > $D/new; chmod 0 $D/program`:                              "1 ",
		`[ -e $D ] || [[ -r $D ]] || cd $D`:                                "1 ",
		`cd /; a=($D/*); echo "${a##*/}"`:                                  "0 *",
		`touch $D/link/a; cd $D/link; pwd -P`:                              "0 " + directory + "/link",
		`type -p program`:                                                  "127 ! the builtin type isn't supported",
		`command -v program`:                                               "127 ! the builtin command isn't supported",
		`builtin pwd -P`:                                                   "127 ! the builtin builtin isn't supported",
		`kill -0 $$`:                                                       "127 ! the builtin kill isn't supported",
		`trap 'echo ~` + name + `' EXIT`:                                   "127 ! the builtin trap isn't supported",
		`cat <(echo a)`:                                                    "127 ! the shell syntax <(echo a)...",
		`eval 'echo a > >(cat)'`:                                           "127 ! the shell syntax >(cat)...",
		`echo ~` + name:                                                    "127 ! the shell syntax ~...",
		`echo 'A=b:~` + name + `' > f; . f`:                                "127 ! the shell syntax b:~...",
		`declare -A a; a[~` + name + `]=1; echo ${!a[@]}`:                  "0 ~" + name,
		`declare -A a; x='a[${u:-~` + name + `}]=1'; ((x)); echo ${!a[@]}`: "0 ~" + name,
		`declare -A a; x='a[${u:-~` + name + `}]=1'; { ((x)); echo ${!a[@]}; } | cat`: "0 ~" + name,
		`touch f; [[ -O f ]]`:                     "127 ! the shell syntax -O f...",
		`touch f; [ -G f ]`:                       "127 ! the options -O and -G...",
		`touch f; [ -N f -o f -ef f -o -t 1 ]; :`: "0 ",
	}, "D="+directory, "PATH="+directory, "TMPDIR="+directory)

	expect.Equal(t, "the number of the host's files", len(testkit.Must(os.ReadDir(directory))), 2)
	expect.Equal(t, "the mode of the host's program", testkit.Must(os.Stat(program)).Mode(), mode)
}

func TestRun_is_bounded(t *testing.T) {
	testkit.Slow(t)
	const tooMany = "127 ! a command has more than 256 background jobs and pipes"
	check(t, map[string]string{
		`for i in {1..999}; do sleep 999 & done; wait`:                            tooMany,
		`f() { sleep 999 | f; }; f`:                                               tooMany,
		`for i in {1..999}; do echo | cat > f & wait; done`:                       "0 ",
		`echo ./f > f; ./f`:                                                       "127 ! sh runs inside more than 32...",
		`f() { f; }; f`:                                                           "1 ",
		`a=a; for i in {1..21}; do a=$a$a; done; eval $a`:                         "127 ! the script eval is larger than 1 MiB",
		`a=a; for i in {1..20}; do a=$a$a; done; while ((1)); do b[n++]=$a; done`: "127 ! a script has more than 256 MiB...",
	})

	s := newShell()
	testkit.Check(t, s.Files.Add(map[string]File{"/large": {Content: make([]byte, MaxBytes-10_000)}}))
	expect.Equal(t, "the result of endless output", run(t.Context(), s, "while :; do echo a; done > f"),
		"127 ! "+ErrFull.Error())
}

func TestRun_sleeps_until_a_change_and_ends_with_its_context(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, changed := newShell(), make(chan struct{}, 1)
		s.Changed = func() <-chan struct{} { return changed }
		changed <- struct{}{}
		start := time.Now()
		run(t.Context(), s, "sleep 2; sleep 0.5; sleep 0.25")
		expect.Equal(t, "the time, without the first short sleep", time.Since(start), 2250*time.Millisecond)

		// The bubble ends only if no job is left.
		run(testkit.Within(t, time.Hour), newShell(), "sh -c 'sleep infinity &'; while :; do sleep 1m; done")
	})
}

func TestRun_counts_SECONDS(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const script = `sleep 2; echo $SECONDS; SECONDS=10; sleep 3; echo $SECONDS
			for ((end = SECONDS + 4; SECONDS < end; n++)); do sleep 1; done; until ((SECONDS > 20)); do sleep 1; done
			echo $n $SECONDS`
		expect.Equal(t, "the result", run(testkit.Within(t, time.Hour), newShell(), script), "0 2 13 4 21")
	})
}

func TestRun_has_the_time_of_day(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const script = `for ((end = EPOCHSECONDS + 2; EPOCHSECONDS < end; )); do sleep 1.01; done; echo $EPOCHREALTIME`
		want := fmt.Sprintf("0 %d.020000", time.Now().Unix()+2)
		expect.Equal(t, "the result", run(testkit.Within(t, time.Hour), newShell(), script), want)
	})
}

func TestRun_survives_a_panic(t *testing.T) {
	for _, script := range []string{"%s", "%s | cat", "yes() { while :; do echo y; done; }; yes | %s", "%s & wait",
		"echo | %s | cat", "eval '%s | cat'", "echo $(%s | cat)"} {
		s := newShell()
		s.Probe = func(string) error { panic("a mistake") } // the interpreter calls it, outside any program
		script = fmt.Sprintf(script, ": < /dev/tcp/a/1")
		expect.Equal(t, "the result of "+script, run(testkit.Within(t, time.Minute), s, script),
			"127 ! kbroker's shell failed: a mistake")
	}
}

func TestRun_leaves_no_pipe_waiting(t *testing.T) {
	needUnixHost(t)
	for _, script := range []string{
		`{ sleep infinity > /dev/null & } | cat; echo a`,
		`{ until [ -f f ]; do sleep 0.01; done; echo a; } | { timeout 0.01 cat; touch f; cat; }`,
	} {
		var output strings.Builder
		code, _ := newShell().Run(testkit.Within(t, time.Minute), Process{Args: []string{"sh", "-c", script},
			Stdout: &output, Stderr: io.Discard})
		expect.Equal(t, "the result of "+script, fmt.Sprint(code, " ", &output), "0 a\n")
	}
}

func TestRun_continues_after_a_write_that_fails_without_a_broken_pipe(t *testing.T) {
	readOnly := testkit.Must(os.Open(testkit.TempFile(t, "output", "")))
	defer readOnly.Close()
	code, _ := newShell().Run(t.Context(), Process{Args: []string{"sh", "-c", "echo a || exit 7"}, Stdout: readOnly,
		Stderr: io.Discard})
	expect.Equal(t, "the exit code", code, 7)
}

func TestRun_reports_no_cancellation_after_a_rejection(t *testing.T) {
	var stderr testkit.Output
	_, problem := newShell().Run(t.Context(), Process{Args: []string{"bash", "-c", `echo "$(date) a"`},
		Stdout: io.Discard, Stderr: &stderr})
	expect.ErrorContains(t, "the problem", problem, "the program date isn't supported")
	expect.Equal(t, "standard error", stderr.String(), "")
}

func TestRehearse_returns_although_a_program_hangs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, released := newShell(), make(chan struct{})
		defer close(released)
		s.Programs = func(string) Program { return func(context.Context, *Process) error { <-released; return nil } }
		expect.Equal(t, "the outcome", s.Rehearse(t.Context(), Process{Args: []string{"hang"}}), Outcome{})
	})
}

func FuzzRehearse(f *testing.F) {
	f.Add(`echo a | grep -q a && . f; cut -f1 <<< "$(hostname)"`)
	f.Fuzz(func(t *testing.T, script string) {
		if o := newShell().Rehearse(t.Context(), Process{Args: []string{"sh", "-c", script}}); o.Problem != nil {
			expect.Equal(t, "whether the problem has a text", o.Problem.Error() != "", true)
		}
	})
}

func TestRun_passes_on_what_a_program_prints_after_its_timeout(t *testing.T) {
	needUnixHost(t)
	programs := map[string]Program{
		"consumer": func(_ context.Context, p *Process) error {
			_, _ = io.ReadAll(p.Input()) // until the pipes are interrupted
			for range 1000 {
				fmt.Fprintln(p.Stderr, "summary")
			}
			return nil
		},
		"endless": func(_ context.Context, p *Process) (err error) {
			for err == nil {
				_, err = fmt.Fprintln(p.Stdout, "record")
			}
			return err
		},
	}
	const idle = "until [ -f f ]; do sleep 0.01; done"
	for script, want := range map[string]string{
		idle + ` | { timeout 0.01 consumer 2>&1; touch f; } | grep -c summary`: "0 1000",
		`{ timeout 0.01 endless; echo $? > f; } | ` + idle + `; cat f`:         "0 124",
	} {
		s := newShell()
		s.Programs = func(name string) Program { return programs[name] }
		expect.Equal(t, "the result of "+script, run(testkit.Within(t, time.Minute), s, script), want)
	}
}
