package adopt

import (
	"fmt"
	"maps"
	"slices"
	"text/tabwriter"

	"github.com/kbroker/kbroker/internal/base/progress"
	"github.com/kbroker/kbroker/storage"
)

// printPlan prints what Run will do.
func (r *run) printPlan() {
	for _, s := range r.sources {
		r.printf("from %s: cluster %s, node %d, %d partitions, %s\n", s.dir, s.ClusterID, s.NodeID, len(s.Partitions),
			s.state())
	}
	if r.ownImage() != nil {
		r.printf("configs and leader epochs: from kbroker's metadata log in %s\n", r.metadataDir)
	} else if r.metadata != nil {
		r.printf("configs and leader epochs: from Kafka's metadata log in %s\n", r.metadataDir)
	} else {
		r.printf("configs: only those given on the command line; none of the directories has Kafka's metadata log " +
			"(__cluster_metadata-0)\n")
	}
	how := "copied"
	if r.o.Link {
		how = "closed segments hard linked, the rest copied"
	}
	r.printf("to %v, %s\n", r.o.DataDirs, how)
	w := tabwriter.NewWriter(r.o.Out, 0, 0, 2, ' ', 0)
	fmt.Fprintln(w, "TOPIC\tID\tPARTITIONS\tSIZE\tCONFIGS")
	for _, t := range r.topics {
		bytes := int64(0)
		for _, p := range t.partitions {
			bytes += p.sourceFiles.bytes
		}
		state := ""
		for _, key := range slices.Sorted(maps.Keys(t.configs)) {
			if state != "" {
				state += ","
			}
			state += key + "=" + t.configs[key]
		}
		if t.registered {
			state = "already imported, nothing to do"
		}
		fmt.Fprintf(w, "%s\t%s\t%d\t%s\t%s\n", t.name, storage.FormatID(t.id), len(t.partitions), progress.Bytes(bytes),
			state)
	}
	_ = w.Flush() // write errors are ignored, as in printf
	r.printUnknownConfigs()
	for _, n := range r.notes {
		r.printf("note: %s\n", n)
	}
	r.noteSecurity()
	if r.recovery {
		r.printRecovery()
	}
}

// maxNamed limits how many groups or topics are listed by name.
const maxNamed = 20

// printSummary prints what Run has done.
func (r *run) printSummary() {
	for _, p := range r.partitions() {
		for _, txn := range p.log.openTxns {
			ends := "it stays open until its producer commits or aborts it, or it times out"
			if r.recoversCluster() {
				ends = "it is aborted, unless its commit was recorded"
			} else if r.o.NoTransactions {
				ends =
					"its transactional ID is not imported, so it blocks read_committed consumers until you abort it with " +
						"kafka-transactions"
			}
			r.printf("note: %v has an open transaction of producer ID %d starting at offset %d: %s\n", p.tp, txn.producerID,
				txn.firstOffset, ends)
		}
		for _, txn := range p.log.abortedTxns {
			r.printf("note: %v had an open transaction of producer ID %d starting at offset %d: it is aborted, because it "+
				"was not imported with the transactional IDs\n", p.tp, txn.producerID, txn.firstOffset)
		}
	}
	var outdated []string
	for _, t := range r.txns.outdated {
		outdated = append(outdated, t.id)
	}
	if len(outdated) > 0 {
		r.printf("note: these transactional IDs have continued in the source since they were imported: %s. "+
			"Restart their producers, which then get new producer IDs.\n", joinNames(outdated))
	}
	if len(r.expected) > 0 && !r.recovery {
		r.printf("note: groups have offsets in %d topics that are not imported: %s. "+
			"These offsets are kept in case you import the topics later.\n",
			len(r.expected), joinNames(slices.Sorted(maps.Keys(r.expected))))
	}
	r.printf("adopted: %d topics, %d partitions, %s (%s of it linked)\n", r.summary.Topics, r.summary.Partitions,
		progress.Bytes(r.summary.Bytes), progress.Bytes(r.summary.Linked))
	r.printf("groups with offsets or members: %d", len(r.summary.Groups))
	if len(r.summary.Groups) > 0 {
		r.printf(": %s", joinNames(r.summary.Groups))
	}
	r.printf("\n")
	if r.recovery {
		r.printNextSteps()
	}
}
