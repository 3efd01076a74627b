//go:build linux

package release

import (
	"regexp"
	"strings"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// repository returns a clone whose commit was released as a candidate first, and then as the final version.
func repository(t *testing.T) shell {
	t.Helper()
	sh := newShell(t, "git")
	sh.run(`git config --global user.name test; git config --global user.email test@example.com
		git init -q --bare ~/origin; git init -q; git remote add origin ~/origin
		printf '# Changelog\n\n## 1.2.3\n\nNew.\n\n## 1.2.2\n\nOld.\n' >CHANGELOG.md
		git add .; git commit -qm first; git tag v1.2.2; git commit -qm second --allow-empty
		git tag -am candidate v1.2.3-rc.1; git tag v1.2.3`)
	return sh
}

func TestTag_is_the_final_version_unless_another_is_being_released(t *testing.T) {
	t.Parallel()
	sh := repository(t)
	sh.prints("$SCRIPTS/tag.sh", "v1.2.3")
	sh.prints("RELEASE_TAG=v1.2.3-rc.1 $SCRIPTS/tag.sh", "v1.2.3-rc.1")
	sh.fails("RELEASE_TAG=v1.2.2 $SCRIPTS/tag.sh", "doesn't have that tag")
	sh.prints("git commit -qm third --allow-empty; git tag sdk/go/v2.0.0; $SCRIPTS/tag.sh", "")
	sh.prints("rm -r .git; GIT_CEILING_DIRECTORIES=$PWD/.. $SCRIPTS/tag.sh", "")
}

func TestNotes_come_from_the_changelog(t *testing.T) {
	t.Parallel()
	sh := repository(t)
	sh.prints("RELEASE_TAG=v1.2.3 $SCRIPTS/notes.sh", "New.")
	sh.fails("RELEASE_TAG=v1.2.4 $SCRIPTS/notes.sh", "no notes under '## 1.2.4'")
	sh.fails("RELEASE_TAG=v1.2 $SCRIPTS/notes.sh", "must be a tag such as")
	sh.run("sed -i 's/## 1.2.3/& (not released yet)/' CHANGELOG.md")
	sh.prints("RELEASE_TAG=v1.2.3-rc.1 $SCRIPTS/notes.sh", "New.")
	sh.fails("RELEASE_TAG=v1.2.3 $SCRIPTS/notes.sh", "not released yet")
}

// stubGH keeps a release in the directory ~/release. With LOSE set, an upload succeeds without storing that file.
const stubGH = `cat >~/gh <<'GH'
#!/bin/bash -e
case "$2 $5" in
  "view isDraft") cat ~/release/draft ;;
  "view assets") ls ~/release/assets ;;
  create*) mkdir ~/release ~/release/assets; echo true >~/release/draft; echo "$*" >~/release/options ;;
  upload*) cp "${@:4:$#-4}" ~/release/assets; rm -f ~/release/assets/"${LOSE:-nothing}" ;;
  edit*) echo false >~/release/draft ;;
  *) exit 2 ;;
esac
GH
chmod +x ~/gh; mkdir dist; echo 1 >dist/a.zip; echo 1 >dist/SHA256SUMS`

func TestGitHub_publishes_only_a_complete_release_and_can_be_repeated(t *testing.T) {
	t.Parallel()
	sh := repository(t).with("RELEASE_TAG=v1.2.3-rc.1")
	sh.run(stubGH)
	const state = "cat ~/release/draft ~/release/assets/a.zip; git -C ~/origin tag"
	sh.fails("LOSE=SHA256SUMS $SCRIPTS/github.sh", "doesn't have SHA256SUMS")
	sh.prints(state, "true\n1")
	sh.run("$SCRIPTS/github.sh; grep -- --prerelease ~/release/options")
	sh.run("echo 2 >dist/a.zip; $SCRIPTS/github.sh")
	sh.prints(state, "false\n1")
}

func TestGo_reports_a_rejected_tag_and_can_be_repeated(t *testing.T) {
	t.Parallel()
	sh := repository(t).with("RELEASE_TAG=v1.2.3")
	sh.run(stubGH + "; mkdir -p ~/origin/hooks; ln -s /bin/false ~/origin/hooks/pre-receive")
	sh.run("$SCRIPTS/github.sh")
	sh.fails("$SCRIPTS/go.sh", "Run this in your own clone: git push origin")
	sh.run("rm ~/origin/hooks/pre-receive; $SCRIPTS/go.sh; $SCRIPTS/go.sh")
	sh.prints("git -C ~/origin rev-parse sdk/go/v1.2.3", sh.run("git rev-parse HEAD"))
}

func TestWorkflow_builds_with_the_latest_fixes_of_the_modules_Go_version(t *testing.T) {
	t.Parallel()
	minor := regexp.MustCompile(`(?m)^go (\d+\.\d+)`).FindStringSubmatch(testkit.ReadFile(t, "../../go.mod"))[1]
	want := "{go-version: " + minor + ".x, check-latest: true}"
	if !strings.Contains(testkit.ReadFile(t, "../../.github/actions/prerequisites/action.yml"), want) {
		t.Errorf("the workflows don't set up Go with %s", want)
	}
}
