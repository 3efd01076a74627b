package backup

import (
	"context"
	"slices"
	"strings"
	"time"
)

// orphanTime is how long files stay that no backup names. They may belong to one that is still running.
const orphanTime = 24 * time.Hour

// Prune removes all backups but the newest keep, and the pieces that only they had. It also removes what interrupted
// backups have left, once that is a day old. With keep 0 all backups stay. The backup last counts as the
// newest, also if a clock was set back.
func Prune(ctx context.Context, s Store, keep int, last string, now time.Time) (removed int, err error) {
	names, err := Names(ctx, s)
	if err != nil {
		return 0, err
	}
	if i := slices.Index(names, last); i >= 0 {
		names = append(slices.Delete(names, i, i+1), last)
	}
	if keep > 0 {
		removed = max(len(names)-keep, 0)
	}
	files, err := s.List(ctx, pieceFolder)
	if err != nil {
		return 0, err
	}
	needed := map[string]bool{} // false: only by backups that are removed
	for i := len(names) - 1; i >= 0; i-- {
		if removed == 0 && !hasOrphans(files, needed, now) {
			return 0, nil // which spares reading all manifests
		}
		m, err := Load(ctx, s, names[i])
		if err != nil && i >= removed {
			return 0, err
		}
		if err != nil {
			continue
		}
		for _, p := range m.Partitions {
			for _, piece := range p.Pieces {
				needed[piece.SHA256] = needed[piece.SHA256] || i >= removed
			}
		}
	}
	for _, name := range names[:removed] {
		if err := s.Remove(ctx, manifestFile(name)); err != nil {
			return 0, err
		}
	}
	for name, f := range files {
		if still, named := needed[name]; still || !named && !isOrphan(name, f, now) {
			continue
		}
		if err := s.Remove(ctx, pieceFolder+"/"+name); err != nil {
			return removed, err
		}
	}
	return removed, nil
}

// isOrphan reports whether a file that no backup names is ours, and old enough to go.
func isOrphan(name string, f File, now time.Time) bool {
	return (isChecksum(name) || strings.HasPrefix(name, unfinishedPrefix)) && now.Sub(f.Written) > orphanTime
}

func hasOrphans(files map[string]File, needed map[string]bool, now time.Time) bool {
	for name, f := range files {
		if !needed[name] && isOrphan(name, f, now) {
			return true
		}
	}
	return false
}
