package metadata

import "github.com/twmb/franz-go/pkg/kerr"

// Brokers that run with --tls share one CA. It is stored as configs of a private resource type, so that older brokers
// preserve it. Its configs are
//
//	certificate  the CA certificate, in PEM
//	key          its private key, which the brokers have encrypted with the cluster's key
//	restored     set by a restore; cleared by the next ShareAuthority operation
const caRestoredKey = "restored"

// maxCABytes is the maximum size of the CA certificate, and of its key.
const maxCABytes = 32767

// Authority returns the certificate and encrypted key of the cluster's CA. Both are empty if it has none.
func (i *Image) Authority() (certificate, sealedKey string) {
	settings := i.Configs(resourceCA.single())
	return settings["certificate"], settings["key"]
}

// AuthorityRestored reports whether the CA comes from a backup and no broker has used it yet. If the restored cluster
// has a different cluster key than the original, it can't decrypt the CA's private key.
func (i *Image) AuthorityRestored() bool {
	return i.Configs(resourceCA.single())[caRestoredKey] != ""
}

// ShareAuthority stores a CA as the cluster's CA, unless a different one is in use. If the same certificate is already
// stored, only the encrypted key is replaced, which is needed after the cluster key has changed. The operation has no
// result.
type ShareAuthority struct {
	Certificate string `json:"Certificate"`
	SealedKey   string `json:"SealedKey"`
}

// Decide returns the records that store the CA.
func (op ShareAuthority) Decide(img *Image, _ Env) (d Decision, err error) {
	if min(len(op.Certificate), len(op.SealedKey)) == 0 ||
		max(len(op.Certificate), len(op.SealedKey)) > maxCABytes {
		return d, NewAPIError(kerr.InvalidRequest,
			"Cannot store the cluster's CA: its certificate or key is empty, or longer than %d bytes.", maxCABytes)
	}
	r := resourceCA.single()
	if stored, _ := img.Authority(); stored == "" || stored == op.Certificate || img.AuthorityRestored() {
		d.Records = []Record{ConfigRecord{r, "certificate", &op.Certificate}, ConfigRecord{r, "key", &op.SealedKey}}
	}
	if img.AuthorityRestored() {
		d.Records = append(d.Records, ConfigRecord{Resource: r, Key: caRestoredKey})
	}
	return d, nil
}
