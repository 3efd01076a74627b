package metadata

import "github.com/twmb/franz-go/pkg/kerr"

// The certificate authority that brokers with --tls share is stored as settings of a resource type of our own, so that
// older brokers keep it. Its settings are
//
//	certificate  the authority's certificate, in PEM
//	key          its private key, which the brokers have encrypted with the cluster's key
//	restored     set by a restore, until a broker has shared this authority or another one
const (
	resourceAuthority    int8 = -8
	authorityRestoredKey      = "restored"
)

// maxAuthorityBytes bounds the authority's certificate and its key, each.
const maxAuthorityBytes = 32767

// Authority returns the cluster's certificate authority; both are empty if it has none.
func (i *Image) Authority() (certificate, sealedKey string) {
	settings := i.Configs(ConfigResource{Type: resourceAuthority})
	return settings["certificate"], settings["key"]
}

// AuthorityRestored reports whether the CA comes from a backup and no broker has used it yet. The restored cluster may
// have another cluster key, with which the CA's key can't be decrypted.
func (i *Image) AuthorityRestored() bool {
	return i.Configs(ConfigResource{Type: resourceAuthority})[authorityRestoredKey] != ""
}

// ShareAuthority makes a CA the cluster's, unless the cluster has another one in use. If it is the cluster's CA
// already, the encrypted key is replaced, which is needed after the cluster key has changed. It has no result.
type ShareAuthority struct {
	Certificate string `json:"Certificate"`
	SealedKey   string `json:"SealedKey"`
}

// Decide makes the records that store the authority.
func (op ShareAuthority) Decide(img *Image, _ Env) (d Decision, err error) {
	if min(len(op.Certificate), len(op.SealedKey)) == 0 ||
		max(len(op.Certificate), len(op.SealedKey)) > maxAuthorityBytes {
		return d, Refuse(kerr.InvalidRequest, "A CA requires a certificate and a key of at most %d bytes each.",
			maxAuthorityBytes)
	}
	r := ConfigResource{Type: resourceAuthority}
	if stored, _ := img.Authority(); stored == "" || stored == op.Certificate || img.AuthorityRestored() {
		d.Records = []Record{ConfigRecord{r, "certificate", &op.Certificate}, ConfigRecord{r, "key", &op.SealedKey}}
	}
	if img.AuthorityRestored() {
		d.Records = append(d.Records, ConfigRecord{Resource: r, Key: authorityRestoredKey})
	}
	return d, nil
}
