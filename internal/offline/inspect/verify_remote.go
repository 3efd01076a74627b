package inspect

import (
	"errors"
	"fmt"
	"slices"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/tier"
	tierobject "github.com/kbroker/kbroker/cluster/tier/object"
	"github.com/kbroker/kbroker/internal/base/text"
	"github.com/kbroker/kbroker/internal/objectstore"
)

// checkRemote verifies the part of a partition that is in tiered storage, or reports that it wasn't verified.
func (p *partition) checkRemote() error {
	img := p.dataDirState().image
	if img == nil {
		return nil
	}
	info := img.Partition(p.tp.Topic, p.tp.Partition)
	if info == nil || info.Remote.Empty() {
		return nil
	}
	remote := info.Remote
	if p.o.Store == nil {
		p.report.RemoteUnchecked += int64(len(remote.Segments))
		return p.reportFile("", Note, "remote-unchecked", -1, remote.Start,
			"offsets %d to %d are in %s in tiered storage, and weren't checked. Pass "+
				"--tiered-storage to check them", remote.Start, remote.End-1, text.Counted(len(remote.Segments), "segment"))
	}
	for _, s := range remote.Segments {
		key := s.Key(img.RemoteStoreID(), img.Topic(p.tp.Topic).ID, p.tp.Partition)
		if err := p.checkRemoteSegment(key, s); err != nil {
			return err
		}
	}
	return p.checkDescription(img)
}

// checkDescription reports, once per topic, that a restore from tiered storage wouldn't find the topic.
func (p *partition) checkDescription(img *metadata.Image) (err error) {
	storeID := img.RemoteStoreID()
	topics, listed := p.undescribed[storeID]
	if !listed {
		if topics, err = tier.Undescribed(p.ctx, p.o.Store, img); err != nil {
			return fmt.Errorf("tiered storage can't be checked: %w", err)
		}
		p.undescribed = map[string][]string{storeID: topics}
	}
	i := slices.Index(topics, p.tp.Topic)
	if i < 0 {
		return nil
	}
	p.undescribed[storeID] = slices.Delete(topics, i, i+1)
	return p.reportFile("", Corruption, "remote-undescribed", -1, -1, "the topic's description in tiered storage, which "+
		"a restore needs, is missing, outdated or corrupt. kbroker tier check writes it again")
}

func (p *partition) checkRemoteSegment(key string, s metadata.RemoteSegment) error {
	f := Finding{Severity: Corruption, Partition: p.name, File: key, Position: -1, Offset: s.Base}
	p.report.RemoteSegments++
	switch err := tierobject.Verify(p.ctx, p.o.Store, key, s); {
	case err == nil:
		p.report.RemoteBytes += s.Bytes
		return nil
	case errors.Is(err, objectstore.ErrNotFound):
		f.Code, f.Message = "remote-missing", fmt.Sprintf(
			"the segment with offsets %d to %d is missing from tiered storage", s.Base, s.End-1)
		if p.report.Running {
			f.Message += "; this is expected if the running broker has just deleted these records"
		}
	case errors.Is(err, tierobject.ErrCorrupt):
		f.Code, f.Message = "remote-corrupt", fmt.Sprintf("offsets %d to %d: %v", s.Base, s.End-1, err)
	default:
		return fmt.Errorf("tiered storage can't be checked: %w", err)
	}
	return p.found(f)
}
