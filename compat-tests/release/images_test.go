//go:build linux

package release

import "testing"

// stubDocker keeps local images in ~/local and published ones in ~/registry. An image is a file with its architecture.
const stubDocker = `cat >~/docker <<'DOCKER'
#!/bin/bash -e
case "$1 $3" in
  load*) for name in $RELEASE_TAG $RELEASE_TAG-kafka; do cp "$3" ~/local/$name; done ;;
  tag*) cp ~/local/"${2#kbroker:}" ~/local/"${3#example.com/owner/kbroker:}" ;;
  push*) cp ~/local/"${2#*:}" ~/registry ;;
  "buildx create") cat ~/registry/"${6#*:}" ~/registry/"${7#*:}" >~/registry/"${5#*:}" ;;
  "buildx inspect") jq -Rn '{manifests: [{platform: {os: "linux", architecture: inputs}}]}' ~/registry/"${5#*:}" ;;
  *) exit 2 ;;
esac
DOCKER
chmod +x ~/docker; mkdir ~/local ~/registry; echo amd64 >images-amd64.tar`

func TestImages_are_published_for_both_architectures_and_latest_is_a_final_release(t *testing.T) {
	t.Parallel()
	sh := newShell(t, "jq").with("RELEASE_TAG=v1.2.3", "RELEASE_IMAGE=example.com/Owner/kbroker", "LC_ALL=C")
	sh.run(stubDocker)
	const push, tags = "$SCRIPTS/push_images.sh .", "ls ~/registry | sed /64$/d | xargs"

	sh.fails(push, "has no images-arm64.tar")
	sh.prints("ls ~/registry", "")
	sh.fails("echo amd64 >images-arm64.tar; "+push, "is for 'amd64 amd64'")

	sh.run("rm ~/registry/*; echo arm64 >images-arm64.tar; RELEASE_TAG=v1.2.3-rc.1 " + push)
	sh.prints(tags, "v1.2.3-rc.1 v1.2.3-rc.1-kafka")
	sh.run("rm ~/registry/*; " + push + "; " + push)
	sh.prints(tags, "kafka latest v1.2.3 v1.2.3-kafka")
}
