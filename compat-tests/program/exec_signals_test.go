//go:build linux

package program

import (
	"os"
	"os/signal"
	"strings"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"
)

func TestExecSignals_reach_the_command_once(t *testing.T) {
	t.Parallel()
	// Under nohup, the commands would inherit an ignored SIGHUP. A signal that this process handles has its default action
	// in them.
	if signal.Ignored(syscall.SIGHUP) {
		signal.Notify(make(chan os.Signal, 1), syscall.SIGHUP)
	}

	signals := []syscall.Signal{syscall.SIGINT, syscall.SIGTERM, syscall.SIGHUP, syscall.SIGQUIT, syscall.SIGUSR1,
		syscall.SIGALRM}
	for name, target := range map[string]func(*session) int{
		"sent to the process": (*session).started,
		"sent to the group":   func(s *session) int { return -s.cmd.Process.Pid },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			inScript(t, "trap : INT TERM HUP QUIT USR1 ALRM; $WRAP sh counter; "+printCode, func(s *session) {
				s.await("ready")
				for _, sent := range signals {
					s.signal(target(s), sent)
					s.await(strings.TrimPrefix(unix.SignalName(sent), "SIG"))
				}
				s.stopCounter()
			}, "ready", "INT", "TERM", "HUP", "QUIT", "USR1", "ALRM", "code 0")
		})
	}
}

func TestExecSignals_CtrlC_reaches_the_command_once(t *testing.T) {
	t.Parallel()
	for name, redirections := range map[string]string{"in the terminal": "",
		"in a pipeline": "</dev/null 2>&1 | (trap '' INT; cat)"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			atPrompt(t, func(s *session) {
				s.send("$WRAP sh counter " + redirections + "; " + printCode + "\n")
				s.await("ready")
				s.send("\x03")
				s.await("INT")
				s.stopCounter()
			}, "ready", "INT", "code 0")
		})
	}
}

func TestExecSignals_SIGINT_ends_a_loop_unless_the_command_handles_it(t *testing.T) {
	t.Parallel()
	interrupt := func(s *session) {
		s.await("ready")
		s.awaitState(s.cmd.Process.Pid, "S")
		s.signal(-s.cmd.Process.Pid, syscall.SIGINT)
	}
	t.Run("dies of it", func(t *testing.T) {
		t.Parallel()
		// The loop has a shell of its own, whose exit code the outer one reports.
		const script = `cat >loop <<'END'
for v in 1 2; do $WRAP perl -e '$| = 1; exit if -e "ran"; open F, ">ran"; print "[ready]\n"; sleep 60'; done
END
trap : INT; bash loop; ` + printCode
		inScript(t, script, interrupt, "ready", "code 130")
	})
	t.Run("handles it", func(t *testing.T) {
		t.Parallel()
		const script = `cat >command <<'END'
$| = 1; exit if -e "stop"; $SIG{INT} = sub { print "[INT]\n" }; print "[ready]\n";
select undef, undef, undef, 0.05 until -e "stop"; exit 130
END
for v in 1 2; do $WRAP perl command; ` + printCode + "; done"
		inScript(t, script, func(s *session) {
			// bash leaves the decision to the command only if the signal interrupts its wait for that command.
			interrupt(s)
			s.await("INT")
			s.awaitState(s.cmd.Process.Pid, "S")
			s.write("stop", "")
		}, "ready", "INT", "code 130", "code 0")
	})
}

func TestExecSignals_CtrlC_stops_timeout(t *testing.T) {
	t.Parallel()
	atPrompt(t, func(s *session) {
		s.send(`$WRAP timeout 100 sh -c 'echo $$ >pid; echo "[$0]"; exec sleep 100' ready` + "\n")
		s.await("ready")
		s.send("\x03")
		s.awaitState(s.pidIn("pid"), "ZX")
		s.send(printCode + "\n")
	}, "ready", "code 130")
}

func TestExecSignals_job_control(t *testing.T) {
	t.Parallel()
	for name, prefix := range map[string]string{"plain": "", "under timeout": "timeout 100 "} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			atPrompt(t, func(s *session) {
				s.write("sleeper", `$| = 1; open F, ">pid"; print F $$; close F; print "[ready]\n";
					select undef, undef, undef, 0.05 until -e "stop"`)
				s.send("$WRAP " + prefix + "perl sleeper\n")
				s.await("ready")
				s.send("\x1a")
				s.awaitState(s.pidIn("pid"), "T")
				s.send(printCode + "\n")
				s.await("code 148")
				s.write("stop", "")
				s.send("fg; " + printCode + "\n")
			}, "ready", "code 148", "code 0")
		})
	}
}

func TestExecSignals_a_debugger_reads_the_terminal_and_survives_CtrlC(t *testing.T) {
	t.Parallel()
	atPrompt(t, func(s *session) {
		s.write("debugger", `$| = 1; $SIG{INT} = sub { $paused = 1 }; print "[ready]\n"; sleep 1 until $paused;
			print "[paused]\n"; open T, "/dev/tty"; chomp($line = <T>); print "[read $line]\n"`)
		s.send("$WRAP perl debugger; " + printCode + "\n")
		s.await("ready")
		s.send("\x03")
		s.await("paused")
		s.send("continue\n")
	}, "ready", "paused", "read continue", "code 0")
}

func TestExecSignals_an_ignored_signal_stays_ignored(t *testing.T) {
	t.Parallel()
	inScript(t, `trap '' INT HUP; $WRAP sh -c 'kill -INT $$; kill -HUP $$; echo [alive]'; `+printCode,
		func(*session) {}, "alive", "code 0")
}

func TestExecSignals_SIGKILL_ends_the_command_but_not_its_children(t *testing.T) {
	t.Parallel()
	const script = `cat >command <<'END'
echo $$ >pid; echo $PPID >parent
(echo [ready]; until [ -e stop ]; do sleep 0.05; done; echo [survived]); :
END
$WRAP sh command; ` + printCode + "; read"
	inScript(t, script, func(s *session) {
		s.await("ready")
		s.signal(s.started(), syscall.SIGKILL)
		s.awaitState(s.pidIn("pid"), "ZX")
		s.await("code 137")
		s.write("stop", "")
	}, "ready", "code 137", "survived")
}

func TestExec_runs_a_script_without_an_interpreter_line(t *testing.T) {
	t.Parallel()
	inScript(t, `echo 'echo "[got $1]"' >script; chmod +x script; $WRAP ./script "a b"; `+printCode+`
		printf '\177ELF\0' >binary; chmod +x binary; $WRAP ./binary; `+printCode,
		func(*session) {}, "got a b", "code 0", "code 126")
}
