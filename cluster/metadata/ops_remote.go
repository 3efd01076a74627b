package metadata

import (
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
)

// The cluster-wide state of tiered storage is stored as configs of a private resource type, which older brokers
// preserve and ignore.
const (
	remoteStoreKey  = "id"
	remoteClaimsKey = "claims"
)

var (
	remoteStoreResource = resourceTieredStorage.named("store")
	// tieringNodes maps a node's ID to the incarnation ID of its process that announced support for tiered storage.
	tieringNodes = resourceTieredStorage.named("nodes")
)

var tieringNodeTable = &table[[16]byte]{kind: resourceTieredStorage, encode: encodeID[[16]byte], decode: decodeID,
	holds: func(name, _ string) bool { return name == tieringNodes.Name }}

// MaxRemoteSegments is the maximum number of remote segments in a cluster. If all segments have the full size, that is
// about 60 TiB. Each segment takes 88 bytes of memory on every node, and about 45 bytes in a metadata snapshot.
const MaxRemoteSegments = 2_000_000

// RemoteStoreID returns the random name of this cluster's directory in the object store, or "" if no topic has been
// tiered yet. The cluster ID can't serve as that name, because a restored cluster has the same ID as the original, and
// many test clusters share one ID.
func (i *Image) RemoteStoreID() string { return i.Configs(remoteStoreResource)[remoteStoreKey] }

// SetRemoteStoreID sets Image.RemoteStoreID to New if it is still Old, and no remote segment can be stored under Old.
// Otherwise it changes nothing. On a standalone node, setting the ID to its current value forces an fsync of the
// metadata log. The operation has no result.
type SetRemoteStoreID struct {
	Old string `json:"Old"`
	New string `json:"New"`
}

// NeedsSync returns true: if the ID were lost, the objects stored under it would never be deleted.
func (SetRemoteStoreID) NeedsSync() bool { return true }

// Decide returns the record that sets the ID.
func (op SetRemoteStoreID) Decide(img *Image, _ Env) (Decision, error) {
	if img.RemoteStoreID() != op.Old || op.New == "" {
		return Decision{}, nil
	}
	inUse := op.Old != "" && img.NumRemoteSegments() > 0
	if inUse && op.New != op.Old {
		return Decision{}, nil
	}
	return Decision{Records: []Record{RemoteStoreIDRecord(op.New)}}, nil
}

// RemoteStoreIDRecord returns the record that sets Image.RemoteStoreID, or removes it if id is empty.
func RemoteStoreIDRecord(id string) Record {
	r := ConfigRecord{Resource: remoteStoreResource, Key: remoteStoreKey}
	if id != "" {
		r.Value = &id
	}
	return r
}

// RemoteStoreClaims returns this cluster's recent claim tokens, oldest first. A claim is an object with which a cluster
// marks its directory in the object store, so that it can detect another cluster that uses the same directory.
func (i *Image) RemoteStoreClaims() []string {
	return strings.Fields(i.Configs(remoteStoreResource)[remoteClaimsKey])
}

// recentClaims is how many of the latest claim tokens are kept even if their claim objects were not found in the store.
// They are kept because the upload of those objects may still be in progress. A successor's renewals must not push
// such a token out, so the last token of each of as many processes is kept too. It covers that process's earlier ones.
const recentClaims = 16

// ClaimRemoteStore adds a token to Image.RemoteStoreClaims. It has no result.
type ClaimRemoteStore struct {
	Token string `json:"Token"`
	// Keep lists the earlier tokens whose claim objects still exist.
	Keep []string `json:"Keep"`
}

// NeedsSync returns true: if a token were lost, its object would be mistaken for another cluster's claim.
func (ClaimRemoteStore) NeedsSync() bool { return true }

// Decide returns the record that stores the tokens.
func (op ClaimRemoteStore) Decide(img *Image, _ Env) (Decision, error) {
	var tokens []string
	processes := map[string]bool{}
	old := img.RemoteStoreClaims()
	for n, token := range slices.Backward(old) {
		process, _, _ := strings.Cut(token, "-")
		lastOfProcess := !processes[process] && len(processes) < recentClaims
		processes[process] = true
		recent := n >= len(old)-recentClaims
		if token != op.Token && (recent || lastOfProcess || slices.Contains(op.Keep, token)) {
			tokens = append(tokens, token)
		}
	}
	slices.Reverse(tokens)
	value := strings.Join(append(tokens, op.Token), " ")
	return Decision{Records: []Record{ConfigRecord{remoteStoreResource, remoteClaimsKey, &value}}}, nil
}

// SupportsTiering reports whether the given incarnation of a node has announced its support for tiered storage.
func (i *Image) SupportsTiering(node int32, incarnation IncarnationID) bool {
	announced, ok := tieringNodeTable.get(i, tieringNodes.Name, numberKey(node))
	return ok && announced == incarnation
}

func tieringSupportRecord(node int32, incarnation IncarnationID) Record {
	return tieringNodeTable.set(tieringNodes.Name, numberKey(node), incarnation)
}

// AnnounceTiering records that a broker has an object store, or that a dedicated controller can decode RemoteLogRecord.
// RegisterBroker carries the same information, but an older controller drops it, so a separate operation is needed. The
// operation has no result.
type AnnounceTiering struct {
	NodeID      int32         `json:"NodeID"`
	Incarnation IncarnationID `json:"Incarnation"`
}

// Decide returns the record for the announcement if the node is still registered with that incarnation ID.
func (op AnnounceTiering) Decide(img *Image, _ Env) (Decision, error) {
	if id, ok := img.Incarnation(op.NodeID); !ok || id != op.Incarnation {
		return Decision{}, nil
	}
	return Decision{Records: []Record{tieringSupportRecord(op.NodeID, op.Incarnation)}}, nil
}

// Incarnation returns the incarnation ID with which a broker or dedicated controller is registered.
func (i *Image) Incarnation(node int32) (IncarnationID, bool) {
	if b := i.Broker(node); b != nil {
		return b.Incarnation, true
	}
	if c := i.Controller(node); c != nil {
		return c.Incarnation, true
	}
	return IncarnationID{}, false
}

// CheckTieringAvailable returns an error if remote.storage.enable can't be set to true. Every registered node must
// support tiered storage, including nodes that are down, because older versions can't read the metadata of a tiered
// partition.
func (i *Image) CheckTieringAvailable(env Env) *APIError {
	const disabled = "Tiered Storage functionality is disabled in the broker. Topic cannot be configured with remote " +
		"log storage."

	brokers := i.Brokers()
	standalone := len(brokers) == 1 && brokers[0].Incarnation == (IncarnationID{})
	if standalone || len(brokers) == 0 {
		if env.Static != nil && env.Static.Bool("remote.log.storage.system.enable") {
			return nil
		}
		return NewAPIError(kerr.InvalidConfig, disabled)
	}

	var unsupported []int32
	for _, b := range brokers {
		if !i.SupportsTiering(b.ID, b.Incarnation) {
			unsupported = append(unsupported, b.ID)
		}
	}
	if len(unsupported) == len(brokers) {
		return NewAPIError(kerr.InvalidConfig, disabled)
	}
	for _, c := range i.Controllers() {
		if !i.SupportsTiering(c.ID, c.Incarnation) {
			unsupported = append(unsupported, c.ID)
		}
	}
	if len(unsupported) > 0 {
		return NewAPIError(kerr.InvalidConfig, "%s Nodes %v run an older version, or were started without --tiered-storage.",
			disabled, unsupported)
	}
	return nil
}

// RemoteLogChange identifies the partition whose remote log is to be changed, and the leader epoch in which the leader
// decided on the change.
type RemoteLogChange struct {
	TopicID     TopicID `json:"TopicID"`
	Partition   int32   `json:"Partition"`
	LeaderEpoch int32   `json:"LeaderEpoch"`
}

// record returns a record with the current state of the remote log, for the caller to modify. It returns an error if
// the sender may not change the remote log.
func (c RemoteLogChange) record(img *Image) (RemoteLogRecord, *RemoteLog, error) {
	t := img.TopicByID(c.TopicID)
	if t == nil || c.Partition < 0 || int(c.Partition) >= len(t.Partitions) {
		return RemoteLogRecord{}, nil, NewAPIError(kerr.UnknownTopicOrPartition,
			"Partition %d of the topic with ID %x does not exist.", c.Partition, c.TopicID)
	}
	p := t.Partitions[c.Partition]
	if p.LeaderEpoch != c.LeaderEpoch {
		return RemoteLogRecord{}, nil, NewAPIError(kerr.FencedLeaderEpoch,
			"The leader epoch of %s-%d is %d, but the request has %d.", t.Name,
			c.Partition, p.LeaderEpoch, c.LeaderEpoch)
	}
	if state, _ := img.MirrorState(t.Name); !p.Remote.Active() || state.IsMirror() {
		return RemoteLogRecord{}, nil, NewAPIError(kerr.InvalidUpdateVersion, "Topic %s is not tiered.", t.Name)
	}
	r := p.Remote
	return RemoteLogRecord{TopicID: c.TopicID, Partition: c.Partition, Version: r.Version, Start: r.Start, End: r.End}, r,
		nil
}

// AppendRemoteSegments atomically adds uploaded segments to the end of a remote log. It fails with FENCED_LEADER_EPOCH
// for a former leader, and with INVALID_UPDATE_VERSION if the segment list, the store ID or the location token has
// changed since the upload began. Only the first segment of a remote log may start at an offset of its leader's choice.
// The operation has no result.
type AppendRemoteSegments struct {
	RemoteLogChange
	StoreID  string          `json:"StoreID"`
	Segments []RemoteSegment `json:"Segments"`
	// Location is the value of TieringLocation that the leader found in its object store after the upload. Older brokers
	// don't send it.
	Location string `json:"Location,omitempty"`
}

// NeedsSync returns true: once the operation has succeeded, replicas may delete their local copies of these segments,
// so the operation must survive a power loss.
func (AppendRemoteSegments) NeedsSync() bool { return true }

// Decide returns the record that appends the segments.
func (op AppendRemoteSegments) Decide(img *Image, _ Env) (Decision, error) {
	r, old, err := op.record(img)
	if err != nil {
		return Decision{}, err
	}
	if img.NumRemoteSegments()+len(op.Segments) > MaxRemoteSegments {
		return Decision{}, ErrTooManyRemoteSegments()
	}
	if len(op.Segments) == 0 || op.StoreID == "" {
		return Decision{}, NewAPIError(kerr.InvalidRequest,
			"The request to add remote segments has no segments or no object store ID.")
	}
	if op.Location != "" && op.Location != img.TieringState(TieringLocation) {
		return Decision{}, NewAPIError(kerr.InvalidUpdateVersion,
			"Another broker has started with an object store that may not have the uploaded segments.")
	}
	for _, s := range op.Segments {
		if s.Version != old.Version || s.LeaderEpoch != op.LeaderEpoch || op.StoreID != img.RemoteStoreID() {
			return Decision{}, NewAPIError(kerr.InvalidUpdateVersion, "The remote log has changed since the upload began.")
		}
		if s.Base < r.End || s.End <= s.Base || s.Bytes <= 0 || s.ObjectBytes < s.Bytes || s.Origin != "" {
			return Decision{}, NewAPIError(kerr.InvalidRequest,
				"Cannot add segment [%d, %d) to the remote log, which ends at offset %d: the segment overlaps the log "+
					"or has an invalid size.", s.Base, s.End, r.End)
		}
		if next := max(r.Start, r.End); r.End > 0 && s.Base > next {
			return Decision{}, NewAPIError(kerr.InvalidRequest,
				"Cannot add segment [%d, %d) to the remote log: offsets %d to %d would be missing.", s.Base, s.End, next,
				s.Base-1)
		}
		r.End = s.End
	}
	if old.End == 0 {
		r.Start = max(r.Start, op.Segments[0].Base)
	}
	r.Version++
	r.Added = op.Segments
	return Decision{Records: []Record{r}}, nil
}

// ErrTooManyRemoteSegments returns the error for an append that would exceed MaxRemoteSegments.
func ErrTooManyRemoteSegments() *APIError {
	return NewAPIError(kerr.PolicyViolation,
		"The cluster has reached its limit of %d remote segments. Lower the retention "+
			"of tiered topics, and raise segment.bytes.", MaxRemoteSegments)
}

// AdvanceRemoteLogStart advances the log start offset of a tiered partition to Start, for retention and DeleteRecords.
// It fails with the same errors as AppendRemoteSegments. It has no result.
type AdvanceRemoteLogStart struct {
	RemoteLogChange
	Start int64 `json:"Start"`
}

// NeedsSync returns true: the objects below the new log start offset will be deleted, so a power loss must not bring
// back the old offset.
func (AdvanceRemoteLogStart) NeedsSync() bool { return true }

// Decide returns the record for the new log start offset, or none if the offset would not increase.
func (op AdvanceRemoteLogStart) Decide(img *Image, _ Env) (Decision, error) {
	r, _, err := op.record(img)
	if err != nil || op.Start <= r.Start {
		return Decision{}, err
	}
	r.Start = op.Start
	return Decision{Records: []Record{r}}, nil
}
