package testcontainers

import (
	"regexp"
	"strconv"
	"strings"
	"sync"
)

// probe is a command that checks whether ports listen.
type probe struct {
	ports []string
	// repeats is set if the command runs until they do.
	repeats bool
}

// portCheck matches one check of a port. The first two groups are hexadecimal, and the other two decimal.
var portCheck = sync.OnceValue(func() *regexp.Regexp {
	const hexadecimal = `grep -i '?:(?:0\*)?([0-9a-f]{1,4})'?`
	return regexp.MustCompile(strings.Join([]string{
		`cat /proc/net/tcp\* \| awk '\{print \$2\}' \| ` + hexadecimal,
		hexadecimal + ` /proc/net/tcp\*`,
		`nc -v?z(?: -w 1)? localhost (\d{1,5})`,
		`(?:/bin/(?:ba)?sh -c )?'?</dev/tcp/localhost/(\d{1,5})'?`,
	}, "|"))
})

// parseProbe recognizes the scripts with which the clients wait for ports. They check each port in up to three ways.
func parseProbe(script string) (p probe, ok bool) {
	if body, isLoop := strings.CutPrefix(script, "while true; do "); isLoop {
		if script, p.repeats = strings.CutSuffix(body, " && exit 0 || sleep 0.1; done"); !p.repeats {
			return probe{}, false
		}
	}
	for _, check := range portCheck().FindAllStringSubmatch(script, -1) {
		port := check[3] + check[4]
		if number, err := strconv.ParseUint(check[1]+check[2], 16, 16); err == nil {
			port = strconv.Itoa(int(number))
		}
		p.ports = append(p.ports, port)
	}

	operators := strings.NewReplacer("true", "", "&&", "", "||", "", "(", "", ")", "")
	rest := operators.Replace(portCheck().ReplaceAllString(script, ""))
	return p, len(p.ports) > 0 && strings.TrimSpace(rest) == ""
}

const quarkusScript = "/work/run.sh"

// parseQuarkusScript recognizes the command with which Quarkus's provider kafka-native writes its start script.
func parseQuarkusScript(script string) (content string, ok bool) {
	content, opened := strings.CutPrefix(script, `echo -e "`)
	content, closed := strings.CutSuffix(content, `" >> `+quarkusScript+" && chmod 777 "+quarkusScript)
	return content, opened && closed && !strings.ContainsAny(content, "\"$`\\")
}

// shellWord matches the next word of a script, if the shell would only remove its quotes.
var shellWord = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`^[ \t]*((?:[\w.,:/=@%+\[\]-]|'[^']*'|"[^"$\\` + "`" + `]*")+)(?:[ \t]+|$)`)
})

var quoted = sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(`'([^']*)'|"([^"]*)"`) })

// splitCommand returns the words of a script that is a single command without operators or expansions.
func splitCommand(script string) (command []string, ok bool) {
	script = strings.TrimSpace(strings.ReplaceAll(script, " \\\n", " "))
	for script != "" {
		word := shellWord().FindStringSubmatch(script)
		if word == nil {
			return nil, false
		}
		command = append(command, quoted().ReplaceAllString(word[1], "$1$2"))
		script = script[len(word[0]):]
	}
	return command, len(command) > 0
}
