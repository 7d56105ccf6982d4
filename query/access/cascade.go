package access

import (
	"slices"

	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/mutation"
)

// count records that a table has one more change, and returns its changed rows.
func (p *Pending) count(id log.TableID) *written {
	if p.tables[id] == nil {
		p.tables[id] = &written{rows: map[mutation.Address]*writtenRow{}}
	}
	p.tables[id].mutations++
	return p.tables[id]
}

// expectCascades makes Has true for the tables that a statement may change through foreign keys.
func (p *Pending) expectCascades(statement []mutation.Mutation) {
	i := slices.IndexFunc(statement, func(m mutation.Mutation) bool { return m.Op.IsRowOp() && m.Op != mutation.Insert })
	if i >= 0 {
		for _, id := range p.Catalog().CascadesTo(statement[i].Partition.Table) {
			p.count(id)
		}
	}
}

// settleCascades records the changes that follow the mutation with an index. That mutation is
// refused if it finds other rows when it is applied.
func (p *Pending) settleCascades(i int) {
	if p.Batch.Mutations[i].Op.IsKeyOp() {
		p.preview.PinOutcome(p.Batch.Mutations, i)
	}
	for _, c := range p.preview.Cascades(i) {
		at := mutation.Address{Partition: c.Partition, Key: string(c.Key)}
		if c.HasPrevious && !p.Changed(at) {
			p.pins[at] = int64(c.Previous)
		}
		p.count(c.Partition.Table).add(at, &c)
	}
}
