package schema

import (
	"encoding/binary"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// The record types that kmsg can decode. A record's type is the version of its key.
const (
	// These types occur in __consumer_offsets.
	KindOffsetCommitV0 int16 = 0
	KindOffsetCommit   int16 = 1
	KindGroupMetadata  int16 = 2
	// This type occurs in __transaction_state.
	KindTxnMetadata int16 = 0
)

// The latest known versions of these records' values. Later versions must be rejected, because kmsg would decode them
// incorrectly without reporting an error.
const (
	MaxOffsetCommitVersion  = 4
	MaxGroupMetadataVersion = 4
	MaxTxnMetadataVersion   = 1
)

// ReadOffsetCommitKey decodes a key of __consumer_offsets. ok is false if there is an error or the record is not a
// committed offset.
func ReadOffsetCommitKey(b []byte) (k kmsg.OffsetCommitKey, ok bool, err error) {
	ok, err = readKey(b, k.ReadFrom, KindOffsetCommitV0, KindOffsetCommit)
	return k, ok, err
}

// ReadTxnMetadataKey decodes a key of __transaction_state. ok is false if there is an error or the record type is
// unknown.
func ReadTxnMetadataKey(b []byte) (k kmsg.TxnMetadataKey, ok bool, err error) {
	ok, err = readKey(b, k.ReadFrom, KindTxnMetadata)
	return k, ok, err
}

func readKey(b []byte, read func([]byte) error, kinds ...int16) (ok bool, err error) {
	if kind, err := KindOf(b); err != nil || !slices.Contains(kinds, kind) {
		return false, err
	}
	if err := read(b); err != nil {
		return false, fmt.Errorf("%w: invalid key: %w", ErrMalformed, err)
	}
	return true, nil
}

// GroupOf returns the group ID in a key of __consumer_offsets. In every record type, it is the first field.
func GroupOf(key []byte) (group string, err error) {
	c, kind := Codec{b: key, reading: true}, int16(0)
	c.Int16(&kind)
	c.String(&group)
	return group, c.err
}

// ReadOffsetCommit decodes the value of a committed offset.
func ReadOffsetCommit(b []byte) (v kmsg.OffsetCommitValue, err error) {
	if err = checkVersion(b, MaxOffsetCommitVersion); err == nil {
		err = malformed(v.ReadFrom(b))
	}
	return v, err
}

// ReadGroupMetadata decodes the value of a classic group. Its subscriptions and assignments point into b.
func ReadGroupMetadata(b []byte) (v kmsg.GroupMetadataValue, err error) {
	if err = checkVersion(b, MaxGroupMetadataVersion); err == nil {
		err = malformed(v.ReadFrom(b))
	}
	return v, err
}

// ReadTxnMetadata decodes the value of a transactional ID.
func ReadTxnMetadata(b []byte) (v kmsg.TxnMetadataValue, err error) {
	if err = checkVersion(b, MaxTxnMetadataVersion); err == nil {
		err = malformed(v.ReadFrom(b))
	}
	return v, err
}

// checkVersion rejects a value whose version is missing, or is higher than the latest version that the caller supports.
func checkVersion(value []byte, latest int16) error {
	if len(value) < 2 {
		return fmt.Errorf("%w: the value has only %d bytes, too few for a version", ErrMalformed, len(value))
	}
	if v := int16(binary.BigEndian.Uint16(value)); v < 0 || v > latest {
		return fmt.Errorf("%w: unsupported value version %d (the latest is %d)", ErrMalformed, v, latest)
	}
	return nil
}

func malformed(err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("%w: %w", ErrMalformed, err)
}
