package trigger

import (
	"context"
	"maps"
	"slices"

	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/spill"
	"kalamlog.dev/kalam/materializer/triggerdef"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/write/scratch"
)

// State is what a transaction knows of its triggers. It must be closed.
type State struct {
	Mark
	Disk scratch.Disk

	// Failed is the Tag of the row whose deferred trigger has prevented the commit, or 0.
	Failed int

	passes []*pass // those that are writing rows, outermost first
	holds  int     // counts the statements

	agendas map[*call.Whole]*agenda

	file     *spill.File // of deferred; nil until it is needed
	deferrer []*action   // the triggers to which deferred refers

	origins      []origin // likewise
	originPlaces map[origin]int
}

// Mark is the part of a State that a savepoint copies.
type Mark struct {
	deferred spill.Log
	modes    map[uint32]bool // of SET CONSTRAINTS, by trigger; 0 stands for all. It is never modified.
	assumed  []assumption
}

// assumption has the committed triggers that concerned a write when it ran.
type assumption struct {
	triggerdef.Write
	triggers []*catalog.Object
}

// Close frees the disk space. It is idempotent.
func (s *State) Close() {
	for _, a := range s.agendas {
		a.close()
	}
	if s.file != nil {
		s.file.Close()
	}
}

// Assume records that w has run with the triggers of a committed catalog.
func (s *State) Assume(committed *catalog.Catalog, w triggerdef.Write) {
	if !slices.ContainsFunc(s.assumed, func(a assumption) bool { return a.Write == w }) {
		s.assumed = append(s.assumed, assumption{w, triggerdef.Reached(committed, w)})
	}
}

// IsOutdated reports whether a write has missed a trigger of a committed catalog.
func (s *State) IsOutdated(committed *catalog.Catalog) bool {
	for _, a := range s.assumed {
		for _, o := range triggerdef.Reached(committed, a.Write) {
			if !slices.ContainsFunc(a.triggers, func(known *catalog.Object) bool { return known.ID == o.ID && known.Revision == o.Revision }) {
				return true
			}
		}
	}
	return false
}

// Watches reports whether a running statement must learn of the changes of a table's existing rows.
func (s *State) Watches(c *catalog.Catalog, table log.TableID) bool {
	return slices.ContainsFunc(s.passes, func(p *pass) bool {
		return p.changesRows() && (p.table.ID == table || slices.Contains(c.CascadesTo(table), p.table.ID))
	})
}

// SetMode defers a deferrable trigger or makes it immediate. nil stands for all.
func (s *State) SetMode(g *catalog.Object, deferred bool) {
	if g == nil {
		s.modes = allImmediate
		if deferred {
			s.modes = map[uint32]bool{0: true}
		}
		return
	}
	modes := map[uint32]bool{}
	maps.Copy(modes, s.modes)
	modes[g.ID], s.modes = deferred, modes
}

// allImmediate saves each commit an allocation.
var allImmediate = map[uint32]bool{0: false}

func (s *State) defers(a *action) bool {
	for _, id := range [...]uint32{a.Object.ID, 0} {
		if deferred, ok := s.modes[id]; ok {
			return deferred && a.Deferrable
		}
	}
	return a.Deferred
}

// postpone keeps the event of a deferred trigger.
func (s *State) postpone(a *action, e event) (err error) {
	if s.file == nil {
		if s.file, err = spill.Create(spill.Options{Dir: s.Disk.Dir, Room: s.Disk.Room}); err != nil {
			return err
		}
	}
	e.action = slices.IndexFunc(s.deferrer, func(other *action) bool { return other.Object == a.Object && other.table == a.table })
	if e.action < 0 {
		e.action, s.deferrer = len(s.deferrer), append(s.deferrer, a)
	}
	s.deferred.Append(s.file, e.encode)
	return s.file.Err()
}

// HasDeferred reports whether any trigger is waiting.
func (s *State) HasDeferred() bool { return s.deferred.End() != spill.Position{} }

// FireDeferred fires the waiting triggers that are no longer deferred. Before a commit, it fires all,
// including those that they cause.
func (s *State) FireDeferred(ctx context.Context, c *call.Call, commits bool) error {
	for again := true; again && s.HasDeferred(); again = commits {
		waiting := s.deferred
		s.deferred = spill.Log{}
		for page := range waiting.Pages(s.file, spill.Position{}) {
			if err := s.firePage(ctx, c, page, commits); err != nil {
				return err
			}
		}
		if err := s.file.Err(); err != nil {
			return err
		}
	}
	return nil
}

func (s *State) firePage(ctx context.Context, c *call.Call, page []byte, commits bool) (err error) {
	for len(page) > 0 && err == nil {
		var e event
		page = e.decode(page)
		switch a := s.deferrer[e.action]; {
		case c.Definitions.Catalog().Objects().ByID(a.Object.ID) == nil:
		case !commits && s.defers(a):
			err = s.postpone(a, e)
		default:
			if err = a.fireDeferred(ctx, s.resume(c, &e), &e); err != nil && commits {
				s.Failed = e.tag
			}
		}
	}
	return err
}
