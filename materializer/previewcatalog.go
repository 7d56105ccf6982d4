package materializer

import (
	"slices"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/catalogstore"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/row"
)

// ErrDefinitionsChanged reports that the definitions of a transaction no longer fit the catalog.
var ErrDefinitionsChanged = problem.New(problem.Serialization, "a definition or privilege that the transaction depends on was changed concurrently; nothing was committed").
	WithHint("run the transaction again")

// privateCatalog holds the definitions that the mutations of a Preview have changed.
type privateCatalog struct {
	catalog *catalog.Catalog // nil if there are no changes
	changes []row.Change
	err     error
}

// Catalog returns the newest catalog with the definitions of p. If they conflict, it returns its
// previous result, and CheckCatalog fails.
func (p *Preview) Catalog() *catalog.Catalog {
	committed, d := p.state.Catalog(), &p.private
	if d.catalog == nil {
		return committed
	}
	if d.err == nil && d.catalog.Committed() != committed {
		d.err = d.rebase(committed)
	}
	return d.catalog
}

// CheckCatalog returns ErrDefinitionsChanged if the definitions of p conflict with committed ones.
func (p *Preview) CheckCatalog() error {
	p.Catalog()
	return p.private.err
}

func (d *privateCatalog) rebase(committed *catalog.Catalog) (err error) {
	c := committed.Private()
	for i := range d.changes {
		if c, _, err = catalogstore.Apply(c, &d.changes[i]); err != nil {
			return ErrDefinitionsChanged
		}
	}
	d.catalog = c
	return nil
}

// catalogFor returns the catalog with which the evaluation of b begins. It is not that of the Raft
// group, which may not have the definition of a new table yet.
func (p *Preview) catalogFor(b *mutation.Batch) *catalog.Catalog {
	c := p.Catalog()
	if !c.IsPrivate() && slices.ContainsFunc(b.Mutations, func(m mutation.Mutation) bool { return m.Op == mutation.Redefine }) {
		return c.Private()
	}
	return c
}

// record keeps the definitions that s has drafted.
func (d *privateCatalog) record(s *step) {
	if len(s.replaced) == 0 {
		return
	}
	d.catalog, s.replaced = s.candidate, nil
	for i := range s.drafts {
		if t := s.catalog.TableByID(s.drafts[i].part.ID.Table); t != nil && changesCatalog(t) {
			d.changes = append(d.changes, s.drafts[i].change)
		}
	}
}
