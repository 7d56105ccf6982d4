package align

import (
	"cmp"
	"context"
	"slices"
	"sort"

	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/matview"
)

// point is a table at a moment of its Raft group.
type point struct {
	table *catalog.Table
	at    matview.Moment
}

// member is a table of the reader, at the latest moment that is not ruled out.
type member struct {
	point
	origins []point // the written tables from which its rows derive
}

// search looks for moments, up to a position, at which the tables of a reader agree.
type search struct {
	*Reader
	catalog  *catalog.Catalog
	position log.Position
	members  []member
	tails    map[point]tail
}

func (s *search) groupOf(t *catalog.Table) log.GroupID {
	return s.log.GroupOf(log.Partition{Table: t.ID})
}

func (s *search) pointAt(t *catalog.Table, p log.Position) point {
	return point{t, matview.After(p.Part(s.groupOf(t)).Index)}
}

func (s *search) isPast(p point) bool { return p.at < s.pointAt(p.table, s.position).at }

func (s *search) isFuture(p point) bool { return p.at > s.pointAt(p.table, s.position).at }

// run moves the members back until none is ahead.
func (s *search) run(ctx context.Context) error {
	for _, id := range s.tables {
		if t := s.catalog.TableByID(id); t != nil {
			m, err := s.memberAt(ctx, s.pointAt(t, s.position))
			if err != nil {
				return err
			}
			s.members = append(s.members, m)
		}
	}
	for i := 0; i < len(s.members); i++ {
		m := &s.members[i]
		ahead, err := s.isAhead(ctx, m)
		if ahead {
			*m, err = s.retreat(ctx, m.point)
			i = -1
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// memberAt returns a table at p. If the reader rewinds, it goes back to a complete result.
func (s *search) memberAt(ctx context.Context, p point) (m member, err error) {
	for s.rewinds && isView(p.table) {
		r, err := s.state.ViewResult(p.table, p.at)
		if err != nil {
			return m, err
		}
		if !r.Torn {
			break
		}
		p.at = r.Since
	}
	m.point = p
	m.origins, err = s.appendOrigins(ctx, nil, p)
	return m, err
}

func (s *search) appendOrigins(ctx context.Context, all []point, p point) ([]point, error) {
	if !isView(p.table) {
		return append(all, p), nil
	}
	r, err := s.state.ViewResult(p.table, p.at)
	if err != nil || !r.Known || s.isFuture(p) {
		return nil, cmp.Or(err, ErrLags)
	}
	for i, in := range matview.Inputs(s.catalog, p.table, p.table.Derived.Active) {
		if in.Table == nil {
			continue
		}
		source := point{in.Table, cmp.Or(r.Until, p.at)}
		if !in.Direct {
			source.at, err = s.fedUntil(ctx, p.table, in.Table, r.Fed[i])
		}
		if err == nil {
			all, err = s.appendOrigins(ctx, all, source)
		}
		if err != nil {
			return nil, err
		}
	}
	return all, nil
}

// isAhead reports whether m shows a transaction that another member lacks.
func (s *search) isAhead(ctx context.Context, m *member) (bool, error) {
	for _, other := range s.members {
		if other.table == m.table {
			continue
		}
		for _, theirs := range other.origins {
			if ahead, err := s.passes(ctx, m.origins, theirs); ahead || err != nil {
				return ahead, err
			}
		}
	}
	return false, nil
}

// passes reports whether an origin includes a transaction that changes the table of limit later.
func (s *search) passes(ctx context.Context, origins []point, limit point) (bool, error) {
	for _, p := range origins {
		if p.at <= transactionOf(limit.at, p.table, limit.table) && !s.isFuture(p) || s.groupOf(p.table) != s.groupOf(limit.table) {
			continue
		}
		if s.isFuture(p) {
			return true, nil
		}
		if shared, err := s.firstShared(ctx, limit, p.table); err != nil || shared < p.at {
			return err == nil, err
		}
	}
	return false, nil
}

// retreat returns a table at the last moment before p at which it is not ahead.
func (s *search) retreat(ctx context.Context, p point) (member, error) {
	start := s.pointAt(p.table, s.start).at
	if !s.rewinds || p.at <= start {
		return member{}, ErrLags
	}
	n := sort.Search(int(p.at-start), func(i int) (ahead bool) { // after an error, run checks the outcome
		if m, err := s.memberAt(ctx, point{p.table, start + matview.Moment(i)}); err == nil {
			ahead, _ = s.isAhead(ctx, &m)
		}
		return ahead
	})
	if n == 0 {
		return member{}, ErrLags
	}
	return s.memberAt(ctx, point{p.table, start + matview.Moment(n-1)})
}

// checkFresh returns ErrLags if m lacks a change from before the start of the reader.
func (s *search) checkFresh(ctx context.Context, m *member) error {
	for _, p := range m.origins {
		if missing, err := s.tailOf(ctx, p); err != nil || missing.first < s.pointAt(p.table, s.start).at {
			return cmp.Or(err, ErrLags)
		}
	}
	return nil
}

// outcome returns the members that have changed since their moments.
func (s *search) outcome(ctx context.Context) (all []Rewind, _ error) {
	for _, m := range s.members {
		if !s.isPast(m.point) {
			continue
		}
		then, now, err := s.offsetsSince(ctx, m.point)
		if err := cmp.Or(err, s.checkFresh(ctx, &m)); err != nil {
			return nil, err
		}
		if !slices.Equal(then, now) {
			all = append(all, Rewind{Table: m.table, Ends: then, log: s.log, present: now})
		}
	}
	return all, nil
}
