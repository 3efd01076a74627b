package storage

import (
	"fmt"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

func TestTieredLog_KeepsTheEpochsOfCopiedRecordsUntilTheyAreRemoved(t *testing.T) {
	l := logOfPairs(t, 0, func(cfg *LogConfig) { cfg.Tiering = TieringConfig{Enabled: true} })
	for epoch := range int32(5) {
		appendInEpoch(t, l, epoch, produce{size: 100})
	}
	testkit.Must(l.RetainLocal(2*testNow, 5, 2))
	epochs := func() []int32 { return []int32{l.EpochOf(0), l.EpochOf(1), l.EpochOf(2)} }
	expect.Equal(t, "leader epochs of offsets 0 to 2 after local retention", epochs(), []int32{0, 1, 2})
	l.ForgetEpochsBefore(1)
	expect.Equal(t, "leader epochs of offsets 0 to 2 after forgetting those before 1", epochs(), []int32{-1, 1, 2})
	l.ForgetEpochsBefore(4)
	expect.Equal(t, "leader epochs of offsets 0 to 2 after forgetting all remote ones", epochs(), []int32{-1, -1, 2})
}

func TestDecodeResumeState_RejectsMalformedBytes(t *testing.T) {
	valid := ResumeState{Epochs: []EpochStart{{0, 0}, {1, 1}}}
	whole := valid.Encode()
	expect.Equal(t, "decoded state without producers", testkit.Must(DecodeResumeState(whole)), valid)
	expect.Equal(t, "decoded empty state", testkit.Must(DecodeResumeState(ResumeState{}.Encode())), ResumeState{})

	malformed := [][]byte{append([]byte{2}, whole[1:]...), ResumeState{Producers: []byte("corrupt")}.Encode(),
		ResumeState{Epochs: []EpochStart{{1, 0}, {1, 1}}}.Encode(),
		ResumeState{Epochs: []EpochStart{{0, 1}, {1, 1}}}.Encode()}
	for n := range whole {
		malformed = append(malformed, whole[:n:n])
	}
	for _, b := range malformed {
		_, err := DecodeResumeState(b)
		expect.ErrorIs(t, fmt.Sprintf("decoding %x", b), err, ErrBadResumeState)
	}
}
