package access

import (
	"slices"

	"kalamlog.dev/kalam/materializer/catalog"
)

// AdoptKeys evaluates the mutations again if one of their tables has got a key concurrently, so that
// later statements find their entries in it. If that fails, p is unchanged.
func (p *Pending) AdoptKeys() error {
	now := p.state.Catalog()
	if now == p.keysOf || !p.lacksKeys(now) {
		p.keysOf = now
		return nil
	}
	batch := *p.Batch
	batch.Mutations = nil
	again := NewPending(&batch, p.state, p.now)
	if err := again.Evaluate(p.Batch.Mutations); err != nil {
		return err
	}
	again.Admit(p.preview.Admit)
	again.expected = p.expected
	*p = *again
	return nil
}

func (p *Pending) lacksKeys(now *catalog.Catalog) bool {
	for id := range p.tables {
		isNew := func(k *catalog.Key) bool { return p.keysOf.TableByID(id).KeyByID(k.ID) == nil }
		if t := now.TableByID(id); t != nil && slices.ContainsFunc(t.Keys, isNew) {
			return true
		}
	}
	return false
}
