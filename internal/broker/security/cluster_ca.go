package security

import (
	"context"
	"errors"
	"time"

	"github.com/kbroker/kbroker/cluster"
	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/auth/tlskeys"
)

// Each broker with --tls generates a CA before it joins its cluster. The first CA that is stored in the metadata
// becomes the cluster's CA, and the other brokers switch to it before clients can connect.

const (
	// controllerCAWait is how long a broker waits for the controller to store its CA in the metadata. After that, the
	// broker proposes its own CA. The controller's CA is preferred for the case that a standalone broker grows into a
	// cluster: that broker becomes the controller, and existing clients already trust its CA.
	controllerCAWait = 3 * time.Second
	// shareCATimeout is how long the controller may take to store a proposed CA.
	shareCATimeout = 10 * time.Second
)

// sharesCA reports whether the broker's certificate is issued by the cluster's shared CA.
func (e *Encryption) sharesCA() bool { return e.generated != nil && e.cfg.Cluster != nil }

// awaitControllerCA gives the controller time to store its CA.
func awaitControllerCA(ctx context.Context, node *cluster.Node) {
	ctx, cancel := context.WithTimeout(ctx, controllerCAWait)
	defer cancel()
	ticker := time.NewTicker(10 * time.Millisecond)
	defer ticker.Stop()
	for ctx.Err() == nil && node.Quorum().LeaderID != node.NodeID() {
		if certificate, _ := node.Image().Authority(); certificate != "" {
			return
		}
		<-ticker.C
	}
}

// shareCA switches to the cluster's CA or, if there is none, stores this broker's CA as the cluster's. If that fails,
// for example because the controller runs an older version, the broker keeps its own CA and retries later. It must not
// be called concurrently.
func (e *Encryption) shareCA(ctx context.Context, node *cluster.Node) {
	ctx, cancel := context.WithTimeout(ctx, shareCATimeout)
	defer cancel()
	err := e.agreeOnCA(ctx, node)
	if err != nil && !e.sharingFailed && !errors.Is(ctx.Err(), context.Canceled) {
		e.log.Warn("failed to switch to the cluster's shared CA; using this broker's own CA until a retry succeeds",
			"file", e.generated.CAFile, "error", err)
	}
	e.sharingFailed = err != nil
}

func (e *Encryption) agreeOnCA(ctx context.Context, node *cluster.Node) error {
	stored := func() (s tlskeys.Shared) {
		s.Certificate, s.SealedKey = node.Image().Authority()
		return s
	}
	clusterKey := string(e.cfg.Cluster.Key)
	// offer proposes this broker's CA as the cluster's CA. If certificate is not empty, it is stored in place of this
	// broker's CA certificate.
	offer := func(certificate string) error {
		own, err := e.generated.Share(clusterKey)
		if err != nil {
			return err
		}
		if certificate != "" {
			own.Certificate = certificate
		}
		_, err = node.Do(ctx, metadata.ShareAuthority{Certificate: own.Certificate, SealedKey: own.SealedKey})
		return err
	}
	if stored().Certificate == "" {
		if err := offer(""); err != nil {
			return err
		}
	}
	if restored := stored(); node.Image().AuthorityRestored() {
		// The stored CA comes from a backup. Keep it if this broker can decrypt its private key or already has that key.
		// Otherwise, the first broker that runs this code replaces the stored CA with its own.
		certificate := restored.Certificate
		replaced, err := e.generated.Adopt(restored, clusterKey)
		switch {
		case replaced:
			e.useClusterCA()
		case errors.Is(err, tlskeys.ErrSealed) && !e.generated.Has(restored):
			e.log.Warn("the CA in the backup was encrypted with another cluster key, so a new CA is generated; clients "+
				"must be configured to trust the new CA", "file", e.generated.CAFile)
			certificate = ""
		case err != nil && !errors.Is(err, tlskeys.ErrSealed):
			return err
		}
		if err := offer(certificate); err != nil {
			return err
		}
	}
	shared := stored()
	if shared == e.shared {
		return nil
	}
	replaced, err := e.generated.Adopt(shared, clusterKey)
	if errors.Is(err, tlskeys.ErrSealed) && e.generated.Has(shared) {
		return offer(shared.Certificate)
	}
	if err != nil {
		return err
	}
	e.shared = shared
	if replaced {
		e.useClusterCA()
	}
	return nil
}

// useClusterCA replaces the broker's certificate with one issued by the cluster's CA.
func (e *Encryption) useClusterCA() {
	e.log.Info("switched to the cluster's CA", "file", e.generated.CAFile)
	e.renewed = time.Time{}
	e.renew(time.Now())
	e.refresh(time.Now())
}
