package scenarios

// maxFingerprints is how many records a redelivery remembers, in order to recognize their copies.
const maxFingerprints = 10_000

// minSample is how many records show that a service writes at most one record for each that it receives.
const minSample = 10

// cause is what may have made a client write, judging by what the service's group has received at that time.
type cause int

const (
	// firstDelivery: the group has received its records once.
	firstDelivery cause = iota
	// noDelivery: the member has been without its partitions for a while.
	noDelivery
	// secondDelivery: the group has received records again, and has no others to handle.
	secondDelivery
	// eitherDelivery: the group has received records again, and new ones too.
	eitherDelivery
)

// outputs recognizes the writes that a redelivery has caused. The zero value is ready for use.
type outputs struct {
	topics map[string]*output
	seen   map[outputRecord]bool
}

// output describes the writes to one topic.
type output struct {
	// records counts all records, and before those before the second delivery.
	records, before int64
	// fansOut is set if the topic had more records than the input before the second delivery.
	fansOut bool
	// answersInput is set if the first delivery was followed by a write, and independent if there was one without a
	// delivery, as from a timer.
	answersInput, independent bool
	// hasCopy is set if a record after the redelivery had the key and value of one before it.
	hasCopy bool
}

type outputRecord struct {
	topic       string
	fingerprint uint64
}

// add records a batch, and reports whether it repeats earlier output. inputs is the number of different records that
// the group has received.
//
// A duplicate often has a new ID or timestamp, so any write counts if nothing but the redelivery explains it. Otherwise
// the topic must have more records than the input, and either have a copy of an earlier record, or never have had more
// records before.
func (o *outputs) add(topic string, fingerprints []uint64, why cause, inputs int64) (duplicate bool) {
	if o.topics == nil {
		o.topics, o.seen = map[string]*output{}, map[outputRecord]bool{}
	}
	t := o.topics[topic]
	if t == nil {
		if len(o.topics) == maxPartitions {
			return false
		}
		t = &output{}
		o.topics[topic] = t
	}
	t.records += int64(len(fingerprints))
	if why == firstDelivery || why == noDelivery {
		t.before = t.records
		t.fansOut = t.fansOut || t.records > inputs
		t.answersInput = t.answersInput || why == firstDelivery
		t.independent = t.independent || why == noDelivery
		for _, f := range fingerprints {
			if len(o.seen) < maxFingerprints {
				o.seen[outputRecord{topic, f}] = true
			}
		}
		return false
	}
	if !t.answersInput || t.independent {
		return false
	}
	for _, f := range fingerprints {
		t.hasCopy = t.hasCopy || o.seen[outputRecord{topic, f}]
	}
	if why == secondDelivery {
		return true
	}
	oneForOne := t.before >= minSample && !t.fansOut
	suspect := t.hasCopy || oneForOne
	return suspect && t.records > inputs
}
