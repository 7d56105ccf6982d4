package align

import (
	"cmp"
	"context"
	"sync"

	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/matview"
)

// gaps caches, for pairs of tables, a period in which no transaction has changed both. It is safe for
// concurrent use.
type gaps struct{ byPair sync.Map }

type period struct{ from, until matview.Moment }

// transactionOf returns the moment by which changes of two tables are matched. The records of a topic have
// no batch number, so a whole entry then counts as one transaction.
func transactionOf(at matview.Moment, a, b *catalog.Table) matview.Moment {
	if a.Topic != nil || b.Topic != nil {
		return matview.After(at.Completed())
	}
	return at
}

// firstShared returns the moment before the first transaction after p that changes both its table and
// another one, or that of the position if there is none.
func (s *search) firstShared(ctx context.Context, p point, other *catalog.Table) (_ matview.Moment, err error) {
	pair, gap := [2]log.TableID{p.table.ID, other.ID}, period{p.at, p.at}
	cached, _ := s.gaps.byPair.Load(pair)
	if old, ok := cached.(period); ok && old.from <= p.at && p.at <= old.until {
		gap = old
	}
	if p.at = gap.until; !s.isPast(p) {
		return p.at, nil
	}
	if gap.until, err = s.findShared(ctx, p, other); err == nil {
		s.gaps.byPair.Store(pair, gap)
	}
	return gap.until, err
}

func (s *search) findShared(ctx context.Context, p point, other *catalog.Table) (matview.Moment, error) {
	own, err := s.tailOf(ctx, p)
	if err != nil {
		return 0, err
	}
	start := func(at matview.Moment) matview.Moment { return transactionOf(at, p.table, other) }
	missing := point{other, start(own.first)}
	theirs, err := s.tailOf(ctx, missing)
	if err != nil || start(theirs.first) == missing.at {
		return missing.at, err
	}
	first, changed := s.pointAt(other, s.position).at, map[matview.Moment]bool{}
	err = s.eachChange(ctx, point{p.table, start(theirs.first)}, func(at matview.Moment) { changed[start(at)] = true })
	if err != nil || len(changed) == 0 {
		return first, err
	}
	err = s.eachChange(ctx, missing, func(at matview.Moment) {
		if changed[start(at)] {
			first = min(first, start(at))
		}
	})
	return first, err
}

// eachChange visits the moments before the changes between p and the position.
func (s *search) eachChange(ctx context.Context, p point, visit func(matview.Moment)) error {
	from, until, err := s.offsetsSince(ctx, p)
	for i := range from {
		for c, err := range Changes(s.log, partitionOf(p.table, i), from[i], until[i]) {
			if err := cmp.Or(err, ctx.Err()); err != nil {
				return err
			}
			visit(matview.Before(c.Index, c.Batch))
		}
	}
	return err
}
