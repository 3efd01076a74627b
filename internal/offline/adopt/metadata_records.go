package adopt

import (
	"errors"
	"fmt"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/storage"
	"github.com/twmb/franz-go/pkg/kbin"
)

// These are the types of the records that are imported from Kafka's metadata log. Each number is the apiKey in Kafka's
// definition of the record.
const (
	kindTopic           = 2
	kindPartition       = 3
	kindConfig          = 4
	kindPartitionChange = 5
	kindRemoveTopic     = 9
	kindScram           = 11
	kindClientQuota     = 14
	kindProducerIDs     = 15
	kindACL             = 18
	kindRemoveACL       = 19
	kindRemoveScram     = 22
	kindBeginTxn        = 23
	kindEndTxn          = 24
	kindAbortTxn        = 25
	kindToken           = 10
	kindRemoveToken     = 26
)

// frameVersion is the version of the header that precedes each record and holds the record's type and version.
const frameVersion = 1

// noLeaderChange is the value of the leader field in a PartitionChangeRecord that doesn't change the leader.
const noLeaderChange = -2

var errBadMetadata = errors.New("a __cluster_metadata record cannot be decoded")

// metadataRecord is a record of Kafka's metadata log. Kafka adds new fields either after the ones that are read here or
// as tagged fields, so newer record versions can also be read. The exception is the list of eligible leader replicas:
// it is a tagged field, and can only be located in known versions.
type metadataRecord struct {
	kind int
	// Which of these fields are set depends on kind.
	name         string
	id           storage.TopicID
	partition    int32
	leader       int32
	leaderEpoch  int32
	replicas     []int32
	isr          []int32
	elr          []int32
	isrSet       bool
	replicasSet  bool
	elrSet       bool
	resourceType int8
	key          string
	value        *string
	nextProducer int64
	acl          metadata.ACL
	quota        kafkaQuota
	user         scramUser
	scram        metadata.ScramCredential
}

// decodeMetadataRecord decodes a record's value. For record types that aren't imported, it sets only kind.
func decodeMetadataRecord(b []byte) (metadataRecord, error) {
	d := decoder{kbin.Reader{Src: b}}
	if v := d.Uvarint(); d.Ok() && v != frameVersion {
		return metadataRecord{}, fmt.Errorf("%w: its header has frame version %d, but only version %d is supported",
			errBadMetadata, v, frameVersion)
	}
	r := metadataRecord{kind: int(d.Uvarint()), leader: noLeaderChange}
	version := d.Uvarint()
	switch r.kind {
	case kindTopic:
		r.name, r.id = d.string(), d.Uuid()
	case kindPartition:
		r.partition, r.id = d.Int32(), d.Uuid()
		r.replicas, r.isr = d.int32s(), d.int32s()
		d.int32s() // skip the replicas being removed
		d.int32s() // skip the replicas being added
		r.leader, r.leaderEpoch = d.Int32(), d.Int32()
		d.Int32() // skip the partition epoch
		if version >= 1 {
			d.Span(max(int(d.CompactArrayLen()), 0) * len(r.id)) // skip the directory IDs
		}
		d.tags(func(tag uint32, v *decoder) {
			if tag == 1 {
				r.elr = v.int32s()
			}
		})
	case kindPartitionChange:
		r.partition, r.id = d.Int32(), d.Uuid()
		d.tags(func(tag uint32, v *decoder) {
			switch tag {
			case 0:
				r.isr, r.isrSet = v.int32s(), true
			case 1:
				r.leader = v.Int32()
			case 2:
				r.replicas, r.replicasSet = v.int32s(), true
			case 6:
				r.elr, r.elrSet = v.int32s(), true
			}
		})
	case kindConfig:
		r.resourceType, r.name, r.key, r.value = d.Int8(), d.string(), d.string(), d.CompactNullableString()
	case kindRemoveTopic:
		r.id = d.Uuid()
	case kindProducerIDs:
		d.Int32() // skip the ID of the broker that owns the block of producer IDs
		d.Int64()
		r.nextProducer = d.Int64()
	case kindACL:
		r.id, r.acl = d.Uuid(), d.acl()
	case kindRemoveACL:
		r.id = d.Uuid()
	case kindClientQuota:
		r.quota = d.quota()
	case kindScram:
		r.user, r.scram = d.scramUser(), d.scram()
	case kindRemoveScram:
		r.user = d.scramUser()
	case kindToken:
		d.string() // skip the token's owner
		d.string() // skip the token's requester
		d.skipStrings()
		d.Span(3 * 8) // skip the issue, maximum and expiry timestamps
		r.name = d.string()
	case kindRemoveToken:
		r.name = d.string()
	}
	if !d.Ok() {
		return r, fmt.Errorf("%w: record type %d: %w", errBadMetadata, r.kind, errShort)
	}
	return r, nil
}

var errShort = errors.New("the record ends before all of its fields were read")

// decoder reads Kafka's compact encodings. After the first error, all reads return zero values.
type decoder struct{ kbin.Reader }

func (d *decoder) string() string {
	if s := d.CompactNullableString(); s != nil {
		return *s
	}
	return ""
}

func (d *decoder) int32s() (list []int32) {
	for range d.CompactArrayLen() {
		list = append(list, d.Int32())
	}
	return list
}

// tags calls fn for each tagged field.
func (d *decoder) tags(fn func(tag uint32, v *decoder)) {
	for n := d.Uvarint(); n > 0 && d.Ok(); n-- {
		tag, size := d.Uvarint(), d.Uvarint()
		v := decoder{kbin.Reader{Src: d.Span(int(size))}}
		fn(tag, &v)
		if !v.Ok() {
			d.Reader = v.Reader // make the outer decoder fail too
		}
	}
}
