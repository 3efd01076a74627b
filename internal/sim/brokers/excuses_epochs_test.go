package brokers

import (
	"encoding/binary"
	"errors"
	"os"
	"path"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage"
)

func TestExcuse_precedesLoweredEpoch_only_in_front_of_that_batch_once_it_is_deleted(t *testing.T) {
	s := newScene(t)
	log := s.replica.log()
	all, err := log.Fingerprints(storage.OffsetRange{End: log.LogEndOffset()})
	testkit.Check(t, err)
	second, third := all.Batches[1], all.Batches[2]

	// The first batch gets a wrong checksum, in the file that the log has open.
	const crcAt = 17
	first := diskDamage{s.world, s.follows.n}.segments(path.Join(dataDir, s.tp.String()))[0]
	file, err := s.follows.n.fs.Open(first, os.O_RDWR)
	testkit.Check(t, err)
	_, err = file.WriteAt(binary.BigEndian.AppendUint32(nil, ^all.Batches[0].CRC), crcAt)
	testkit.Check(t, errors.Join(err, file.Close()))
	now := s.follows.n.wall()
	testkit.Check(t, log.Verify(storage.VerifyRequest{NowMillis: now, VerifiedBeforeMillis: now + 1}))
	expect.Equal(t, "the damage", log.Integrity().UnresolvedHoles(), offsets(0, second.Offsets.Start))
	s.stats.Damages++
	s.follows.scrubber.finalDue = true

	end, epoch := second.Offsets.End, second.LeaderEpoch
	for name, c := range map[string]struct {
		lowered      loweredEpoch
		deletedBelow int64
		wantBroken   bool
	}{
		"in front of the batch":         {loweredEpoch{s.tp, end, epoch}, end, false},
		"while an intact copy remains":  {loweredEpoch{s.tp, end, epoch}, end - 1, true},
		"after that batch was repaired": {loweredEpoch{s.tp, end, epoch - 1}, end, true},
		"in front of another batch":     {loweredEpoch{s.tp, third.Offsets.End, epoch}, third.Offsets.End, true},
		"in another partition":          {loweredEpoch{table, end, epoch}, end, true},
	} {
		s.loweredEpochs, s.Expired[s.tp] = []loweredEpoch{c.lowered}, c.deletedBelow
		s.expectBroken("damage "+name, "No false alarm", c.wantBroken, func() { s.follows.checkDamage(s.replica) })
	}
}
