package interbroker

import (
	"encoding/binary"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// txnVersionTag identifies a tagged field that kbroker adds to each transaction of a DescribeTransactions response for
// another broker, from format version 15 on. Its two bytes are the version with which the last transaction was ended.
const txnVersionTag = 19_646

// UnknownTxnVersion stands for the transaction version that an older broker doesn't send.
const UnknownTxnVersion = -1

// SetTxnVersion adds the coordinator's stored transaction version to a described transaction.
func SetTxnVersion(row *kmsg.DescribeTransactionsResponseTransactionState, version int16) {
	row.UnknownTags.Set(txnVersionTag, binary.BigEndian.AppendUint16(nil, uint16(version)))
}

// TxnVersion returns what SetTxnVersion has added, or UnknownTxnVersion.
func TxnVersion(row *kmsg.DescribeTransactionsResponseTransactionState) int16 {
	version := int16(UnknownTxnVersion)
	row.UnknownTags.Each(func(tag uint32, value []byte) {
		if tag == txnVersionTag && len(value) == 2 {
			version = int16(binary.BigEndian.Uint16(value))
		}
	})
	return version
}
