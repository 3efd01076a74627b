// Package packaging contains the files from which dist.sh builds a release. Its tests check that these files are
// consistent.
package packaging

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/pflag"
	"go.yaml.in/yaml/v3"

	"github.com/kbroker/kbroker/internal/cli/kafka"
	"github.com/kbroker/kbroker/internal/config"
	"github.com/kbroker/kbroker/internal/config/sources"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// content describes a file in the .deb and .rpm packages.
type content struct {
	Src  string `yaml:"src"`
	Dst  string `yaml:"dst"`
	Type string `yaml:"type"`
}

func contents(t *testing.T) []content {
	t.Helper()
	var packages struct {
		Contents []content         `yaml:"contents"`
		Scripts  map[string]string `yaml:"scripts"`
	}
	testkit.Check(t, yaml.Unmarshal([]byte(read(t, "nfpm.yaml")), &packages))
	all := packages.Contents
	for _, script := range packages.Scripts {
		all = append(all, content{Src: script})
	}
	return all
}

func read(t *testing.T, name string) string {
	t.Helper()
	text, err := os.ReadFile(name)
	testkit.Check(t, err)
	return string(text)
}

// setting returns the value of a line NAME=VALUE.
func setting(t *testing.T, text, name string) string {
	t.Helper()
	found := regexp.MustCompile(`(?m)^` + regexp.QuoteMeta(name) + `=(.*)$`).FindStringSubmatch(text)
	if found == nil {
		t.Fatalf("there is no %s", name)
	}
	return found[1]
}

func TestPackages_have_all_that_the_unit_names(t *testing.T) {
	unit, installed := read(t, "kbroker.service"), map[string]string{}
	for _, c := range contents(t) {
		installed[c.Dst] = c.Type
		if !strings.Contains(c.Src, "${") && c.Src != "" {
			read(t, filepath.Join("..", c.Src))
		}
	}
	program, args, _ := strings.Cut(setting(t, unit, "ExecStart"), " ")
	_, file, _ := strings.Cut(args, "--config ")
	if _, ok := installed[program]; !ok {
		t.Errorf("%s isn't installed", program)
	}
	if installed[file] != "config|noreplace" {
		t.Errorf("%s is installed as %q, so upgrades replace it", file, installed[file])
	}
	if !strings.Contains(read(t, "scripts/preinstall.sh"), " "+setting(t, unit, "User")+"\n") {
		t.Error("preinstall.sh doesn't make the unit's user")
	}
}

func TestSettings_keep_data_where_the_unit_lets_the_broker_write(t *testing.T) {
	unit := read(t, "kbroker.service")
	name, value, _ := strings.Cut(setting(t, unit, "Environment"), "=")
	t.Setenv(name, value)
	flags := pflag.NewFlagSet("", pflag.ContinueOnError)
	config.AddFlags(flags)
	testkit.Check(t, flags.Parse([]string{"--config", "server.properties"}))
	cfg, err := sources.Load(flags)
	testkit.Check(t, err)
	if want := "/var/lib/" + setting(t, unit, "StateDirectory"); !slices.Equal(cfg.DataDirs, []string{want}) {
		t.Errorf("the data are in %q, want %s", cfg.DataDirs, want)
	}
	if cfg.Durability != config.DurabilityFsync {
		t.Errorf("durability is %v", cfg.Durability)
	}
}

func TestPackages_have_links_for_all_of_Kafkas_tools(t *testing.T) {
	_, list, _ := strings.Cut(read(t, "dist.sh"), `kafka_tools="`)
	list, _, _ = strings.Cut(list, `"`)
	want := slices.DeleteFunc(slices.Clone(kafka.Names), func(name string) bool {
		return !strings.HasPrefix(name, "kafka-")
	})
	if got := strings.Fields(list); !slices.Equal(got, want) {
		t.Errorf("dist.sh has links for\n%q, want\n%q", got, want)
	}
}

func TestManifests_name_settings_that_exist(t *testing.T) {
	flags := pflag.NewFlagSet("", pflag.ContinueOnError)
	config.AddFlags(flags)
	known := map[string]bool{}
	flags.VisitAll(func(f *pflag.Flag) { known[config.Environment(f.Name)] = true })
	examples := read(t, "../docs/running/kubernetes.md") + read(t, "kubernetes/one-broker.yaml") +
		read(t, "kubernetes/three-brokers.yaml")
	used := regexp.MustCompile(`name: (KBROKER_\w+)`).FindAllStringSubmatch(examples, -1)
	for _, name := range used {
		if !known[name[1]] {
			t.Errorf("there is no %s", name[1])
		}
	}
	if len(used) == 0 {
		t.Error("none is used")
	}
}
