package archiving

import (
	"context"
	"errors"
	"maps"
	"path"
	"slices"
	"time"

	"kalamlog.dev/kalam/log"
)

// stretch is the part of a history from one base backup to the next, or to its end.
type stretch struct {
	route    history // begins with the run of the base backup
	from, to point
}

// stretches returns the stretches of h, oldest first.
func (h history) stretches() (all []stretch) {
	end, to := len(h), h.last().To
	for i, r := range slices.Backward(h) {
		if r.Base != nil {
			all = append(all, stretch{route: h[i:end], from: *r.Base, to: to})
			end, to = i+1, *r.Base
		}
	}
	slices.Reverse(all)
	return all
}

// inventory finds missing and truncated objects. It lists each folder once, so it must be newer
// than the descriptions of the runs that it checks.
type inventory struct {
	archive *Archive
	folders map[string]map[string]bool
	listed  int // objects
}

func (a *Archive) newInventory() *inventory {
	return &inventory{archive: a, folders: map[string]map[string]bool{}}
}

func (v *inventory) names(ctx context.Context, folder string) (map[string]bool, error) {
	if names, ok := v.folders[folder]; ok {
		return names, nil
	}
	names, err := v.archive.names(ctx, folder)
	if err == nil {
		v.folders[folder] = names
		v.listed += len(names)
	}
	return names, err
}

// check returns an error for which isDamaged holds if s lacks an object, unless s is being expired.
func (v *inventory) check(ctx context.Context, s stretch) error {
	err := v.checkLog(ctx, s)
	if err == nil {
		err = v.checkParts(ctx, s)
	}
	if isDamaged(err) && v.archive.hasExpired(ctx, s.route[0]) {
		return nil
	}
	return err
}

func (v *inventory) checkLog(ctx context.Context, s stretch) error {
	for _, r := range s.route {
		for i := range r.To.Indexes {
			g := log.GroupID(i + 1)
			after, to := max(r.From.index(g), s.from.index(g)), min(r.To.index(g), s.to.index(g))
			if after >= to {
				continue
			}
			names, err := v.names(ctx, r.logFolder(g))
			if err != nil {
				return err
			}
			keys, reached := r.logKeys(names, g, after, to)
			if i := slices.IndexFunc(keys, func(key string) bool { return !names[path.Base(key)] }); i >= 0 {
				return v.archive.damaged(keys[i], errTruncated)
			}
			if reached < to {
				return v.archive.missingEntry(r, g, reached+1)
			}
		}
	}
	return nil
}

func (v *inventory) checkParts(ctx context.Context, s stretch) error {
	needed, err := v.neededParts(ctx, s)
	if err != nil {
		return err
	}
	stored, err := v.names(ctx, s.route[0].partsFolder())
	if err != nil {
		return err
	}
	for _, name := range needed {
		switch whole, exists := stored[name]; {
		case !exists:
			return v.archive.damaged(s.route[0].partKey(name), errMissing)
		case !whole:
			return v.archive.damaged(s.route[0].partKey(name), errTruncated)
		}
	}
	return nil
}

// neededParts returns the parts of the base backup of s, and the data files that its entries add.
func (v *inventory) neededParts(ctx context.Context, s stretch) ([]string, error) {
	var b base
	if err := v.archive.readJSON(ctx, s.route[0].baseKey(), &b); err != nil {
		return nil, err
	}
	needed, from, to := b.parts(), s.from.position(), s.to.position()
	for _, r := range s.route {
		uses, err := v.names(ctx, r.usesFolder())
		if err != nil {
			return nil, err
		}
		end := r.To.position()
		for _, use := range slices.Sorted(maps.Keys(uses)) {
			if name, by, added := parseUse(use); added && !from.Covers(by) && to.Covers(by) && end.Covers(by) {
				needed = append(needed, name)
			}
		}
	}
	return needed, nil
}

// findings is the result of checkHistory.
type findings struct {
	latest  error   // a hole in the last stretch, or nil
	earlier []error // the first hole of each other stretch that has one
	listed  int     // the objects that were listed for the last stretch
}

// checkHistory looks for holes in the last stretch of the history that ends with current, or in the
// whole history. current must follow a base backup.
func (a *Archive) checkHistory(ctx context.Context, current run, whole bool) (found findings, _ error) {
	runs, err := a.runs(ctx, current.Cluster)
	if err != nil {
		return found, err
	}
	byID := liveRuns(runs)
	byID[current.ID] = current
	h := ancestry(byID, current)
	all, v := h.stretches(), a.newInventory()
	if len(all) == 0 {
		found.latest = a.damaged(h[0].key(), errors.New("the run with its base backup is missing or damaged"))
	}
	for i, s := range slices.Backward(all) {
		err := v.check(ctx, s)
		switch {
		case err != nil && !isDamaged(err):
			return found, err
		case i == len(all)-1:
			found.latest, found.listed = err, v.listed
		case err != nil:
			found.earlier = append(found.earlier, err)
		}
		if !whole {
			break
		}
	}
	return found, nil
}

// CheckRanges is like Ranges, but also looks for missing objects. It divides a range at the base
// backups around a hole.
func (a *Archive) CheckRanges(ctx context.Context) (all []Range, _ error) {
	runs, err := a.runs(ctx, "")
	if err != nil {
		return nil, err
	}
	histories, v := historiesOf(runs), a.newInventory()
	for _, h := range slices.Backward(histories) {
		ranges, err := v.divide(ctx, h, h.describe(histories))
		if err != nil {
			return nil, err
		}
		all = append(all, ranges...)
	}
	return all, nil
}

// divide returns a range for each sequence of stretches of h that are all intact or all have holes.
func (v *inventory) divide(ctx context.Context, h history, whole Range) (all []Range, _ error) {
	if whole.Backups == 0 {
		return []Range{whole}, nil
	}
	for _, s := range h.stretches() {
		hole := v.check(ctx, s)
		if hole != nil && !isDamaged(hole) {
			return nil, hole
		}
		if len(all) == 0 || (hole == nil) != (all[len(all)-1].Holes == nil) {
			all = append(all, Range{Name: whole.Name, Cluster: whole.Cluster, From: time.UnixMicro(s.from.Time).UTC(), First: s.from.position()})
		}
		r := &all[len(all)-1]
		r.Backups, r.To, r.Last = r.Backups+1, time.UnixMicro(s.to.Time).UTC(), s.to.position()
		if hole != nil {
			r.Holes = append(r.Holes, hole)
		}
	}
	return all, nil
}
