package kubernetes

import (
	"context"
	"crypto/rand"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

var (
	kubeContext    = flag.String("context", "", "kubectl context of the cluster")
	image          = flag.String("image", "", "image of this build, as REPOSITORY:TAG")
	releasedImage  = flag.String("released-image", "", "image of the last release, as REPOSITORY:TAG")
	releasedCommit = flag.String("released-commit", "", "commit that has the last release's chart")
	javaImage      = flag.String("java-image", "", "image in which the clients run")
)

const (
	// patience is how long a script or a wait may take. The longest are rolling updates.
	patience = 15 * time.Minute
	// outputWait is how long the children of a script that has timed out may keep its output open.
	outputWait = 5 * time.Second
	// pollInterval is the backoff between the attempts of a script.
	pollInterval = time.Second
)

// prelude makes a script stop at its first failure, and confines kubectl and helm to the context and the namespace.
const prelude = `set -euo pipefail
kubectl() { command kubectl --context "$TEST_CONTEXT" --namespace "$TEST_NAMESPACE" "$@"; }
helm() { packaging/helm/helm.sh --kube-context "$TEST_CONTEXT" --namespace "$TEST_NAMESPACE" "$@"; }
`

// namespace is where one test works.
type namespace struct {
	t    *testing.T
	name string
}

// newNamespace creates a namespace with a pod for the clients, and deletes it when the test ends.
func newNamespace(t *testing.T) namespace {
	if *kubeContext == "" {
		t.Skip("make kubernetes-test runs it")
	}
	testkit.NeedPrograms(t, "kubectl", "openssl")
	t.Parallel()

	n := namespace{t: t, name: "kbroker-test-" + strings.ToLower(rand.Text()[:8])}
	n.run("kubectl create namespace " + n.name)
	t.Cleanup(func() {
		if t.Failed() {
			n.logPods()
		}
		n.run("kubectl delete namespace " + n.name)
	})
	n.retry("kubectl get serviceaccount default") // pods are rejected until it exists
	n.startClientPod()
	return n
}

// in returns the namespace for use in a subtest.
func (n namespace) in(t *testing.T) namespace { return namespace{t: t, name: n.name} }

// command returns a command that runs a Bash script in the repository's root.
func (n namespace) command(ctx context.Context, script string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, "bash", "-c", prelude+script)
	cmd.Dir = "../.."
	cmd.Env = append(os.Environ(), "TEST_CONTEXT="+*kubeContext, "TEST_NAMESPACE="+n.name)
	cmd.WaitDelay = outputWait
	return cmd
}

// try runs a script, and returns its standard output.
func (n namespace) try(script string) (string, error) {
	// The test's context has ended in its cleanups.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(n.t.Context()), patience)
	defer cancel()
	var stderr strings.Builder
	cmd := n.command(ctx, script)
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		return string(out), fmt.Errorf("%s: %w\n%s%s", script, err, out, &stderr)
	}
	return string(out), nil
}

// run is try for a script that must succeed.
func (n namespace) run(script string) string {
	n.t.Helper()
	out, err := n.try(script)
	testkit.Check(n.t, err)
	return out
}

// retry runs a script until it succeeds.
func (n namespace) retry(script string) {
	n.t.Helper()
	testkit.Eventually(n.t, patience, func() error {
		_, err := n.try(script)
		if err != nil {
			time.Sleep(pollInterval)
		}
		return err
	})
}

// file writes a temporary file, and returns its path, quoted for a script.
func (n namespace) file(content string) string {
	path := filepath.Join(n.t.TempDir(), "file")
	testkit.Check(n.t, os.WriteFile(path, []byte(content), 0o600))
	return quote(path)
}

func quote(word string) string { return "'" + strings.ReplaceAll(word, "'", `'\''`) + "'" }

func (n namespace) logPods() {
	out, err := n.try(`kubectl get pods --output wide
		for pod in $(kubectl get pods --output name); do kubectl logs --prefix --tail 60 "$pod" || true; done`)
	n.t.Logf("the pods and their logs (error: %v):\n%s", err, out)
}
