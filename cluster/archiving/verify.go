package archiving

import (
	"context"
	"errors"
	"io"
	"strings"

	"kalamlog.dev/kalam/log"
)

// Verify reads every object that a restore may need, and returns an error for each damaged one.
func (a *Archive) Verify(ctx context.Context) error {
	runs, err := a.runs(ctx, "")
	if err != nil {
		return err
	}
	var damage []error
	verified := map[string]bool{}
	for _, r := range runs {
		if r.Expired {
			continue
		}
		err := errors.Join(r.damage, a.verifyLog(ctx, r), a.verifyParts(ctx, r, verified))
		if err != nil && !isDamaged(err) {
			return err
		}
		if err != nil && !a.hasExpired(ctx, r) {
			damage = append(damage, err)
		}
	}
	return errors.Join(damage...)
}

// hasExpired reports whether a server has begun to delete r since it was listed.
func (a *Archive) hasExpired(ctx context.Context, r run) bool {
	var now run
	return errors.Is(a.readJSON(ctx, r.key(), &now), errMissing) || now.Expired
}

func (a *Archive) verifyLog(ctx context.Context, r run) (err error) {
	for i, to := range r.To.Indexes {
		err = errors.Join(err, a.readEntries(ctx, r, log.GroupID(i+1), r.From.index(log.GroupID(i+1)), to, func([]log.Entry) error { return nil }))
	}
	return err
}

func (a *Archive) verifyParts(ctx context.Context, r run, verified map[string]bool) error {
	parts, err := a.partsOf(ctx, r)
	errs := []error{err}
	for name, required := range parts {
		if !required || verified[r.partKey(name)] {
			continue
		}
		verified[r.partKey(name)] = true
		if strings.HasSuffix(name, chunkSuffix) {
			_, err = a.read(ctx, r.partKey(name))
		} else {
			err = a.copyFile(ctx, io.Discard, r, name)
		}
		if err != nil && !isDamaged(err) {
			return err
		}
		errs = append(errs, err)
	}
	return errors.Join(errs...)
}
