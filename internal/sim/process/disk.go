package process

import "github.com/kbroker/kbroker/storage/vfs"

// Die kills the process. If power is set, its machine loses power too.
func (p *Process) Die(power bool) {
	if !p.Dead {
		p.Dead, p.LostPower = true, power
	}
}

// DieWithin kills the process during one of the next operations of its disk, perhaps in the middle of a write.
func (p *Process) DieWithin(disk *vfs.Mem, power bool) {
	left := 1 + p.q.Rand.IntN(30)
	disk.SetFault(func(op vfs.Op) error {
		if op.Kind == vfs.OpRead {
			return nil
		}
		left--
		if left > 0 {
			return nil
		}
		if !p.Dead {
			p.q.Note("a process dies in %v", op)
			p.Die(power)
		}
		if op.Kind == vfs.OpWrite && op.Len > 0 {
			return &vfs.PartialWrite{N: p.q.Rand.IntN(int(op.Len)), Err: vfs.ErrCrashed}
		}
		return vfs.ErrCrashed
	})
}

// DiskAfterCrash returns the disk contents after the process has died. After a power loss, unsynced writes are lost,
// torn or partly kept.
func (p *Process) DiskAfterCrash(disk *vfs.Mem) *vfs.Mem {
	if p.LostPower {
		how := vfs.CrashOptions{Unsynced: vfs.Survival(p.q.Rand.IntN(4)), Tear: p.q.Chance(0.5), Seed: p.q.Rand.Uint64()}
		p.q.Note("the power is lost: %+v", how)
		return disk.Crash(how)
	}
	left := disk.Clone()
	disk.SetFault(func(vfs.Op) error { return vfs.ErrCrashed })
	return left
}

// PaddingStep returns storage.OpenOptions.PaddingStep for a seed. Most segments of a simulation are too small for the
// product's zero padding, so half the seeds pad in small steps.
func PaddingStep(seed uint64) int64 {
	if seed%2 == 0 {
		return 0
	}
	return 256
}
