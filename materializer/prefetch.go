package materializer

import (
	"slices"

	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/constraint"
	"kalamlog.dev/kalam/materializer/mutation"
)

// prefetchFrom is the number of mutations from which on a batch's rows are looked up together: in
// key order one iterator finds them faster.
const prefetchFrom = 8

// prefetch holds what the backend has under the keys of a batch's mutations. The overlay goes
// before it.
type prefetch struct {
	values [][]byte // by place of the mutation; nil: none
	known  []bool
}

// load looks up the keys of all mutations that from has not read yet. It does not advance from.
func (p *prefetch) load(s *step, from *mutation.BatchReader) error {
	p.values, p.known = p.values[:0], p.known[:0]
	if from.Remaining < prefetchFrom {
		return nil
	}
	r, rows := from.Clone(), lookups{}
	for i := 0; ; i++ {
		m, err := r.Next()
		if err != nil {
			return err
		}
		if m == nil {
			break
		}
		p.values, p.known = append(p.values, nil), append(p.known, false)
		t := s.table(m.Partition.Table)
		if t == nil || t.Kind == catalog.Stream || int(m.Partition.ID) >= t.Partitions || len(m.Key) == 0 {
			continue
		}
		if len(t.Keys) > 0 && (m.Op == mutation.Insert || m.Op == mutation.Upsert) {
			constraint.Lookups(s.catalog, t, m.Row, s.store.want)
		}
		at, err := s.partOf(t, m.Partition)
		if err != nil {
			return err
		}
		if at.New || at.keys.isNew(m.Key) {
			p.known[i] = true
			continue
		}
		rows[at.Name] = append(rows[at.Name], lookup{key: m.Key, place: i})
	}
	p.read(s, rows)
	return nil
}

func (p *prefetch) read(s *step, rows lookups) {
	for _, all := range rows {
		slices.SortFunc(all, compareLookups)
	}
	lookUp(s.m.backend, rows, s.store.sorted())
	for _, all := range rows {
		for _, l := range all {
			p.values[l.place], p.known[l.place] = l.value, l.known
		}
	}
}

// value returns what was found for the mutation at place.
func (p *prefetch) value(place int) (value []byte, known bool) {
	if place >= len(p.known) {
		return nil, false
	}
	return p.values[place], p.known[place]
}
