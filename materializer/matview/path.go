package matview

import (
	"slices"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/dataflow"
	"kalamlog.dev/kalam/materializer/row"
)

// path finds the rows of a table that have a join key. Without key and index, it is the primary
// key or a prefix of it. The zero path finds all rows.
type path struct {
	key     *catalog.Key
	index   *catalog.Index
	columns []int // its positions in the schema
	unique  bool  // it finds at most one row
	leading bool  // the index has further columns, so the rows are not in the order of their primary keys

	joined []int // the position in the schema of each part of the join key; negative if there is none
}

// maxSearched is the number of partitions beyond which a copy is faster than a search of each.
const maxSearched = 8

// pathFor returns the best path for the join that reads the source, or nil. The choice decides what
// log entries do, so other rules need another plan version.
func (in *Input) pathFor(program *dataflow.Program) *path {
	joined := in.joinedColumns(program)
	if joined == nil {
		return nil
	}
	for _, selective := range [...][]int{joined, in.partnerKey(program, joined)} {
		for _, p := range pathsOf(in.Table) {
			p.joined = joined
			if selective != nil && p.fits(in.Table, selective) {
				return &p
			}
		}
	}
	return nil
}

// partnerKey returns those of the joined columns that equal the primary key of the other table, or nil.
// No two rows of that table search for the same values in them.
func (in *Input) partnerKey(program *dataflow.Program, joined []int) (columns []int) {
	port, ok := program.JoinPartner(in.port)
	if !ok || !in.all[port].Direct {
		return nil
	}
	theirs := in.all[port].joinedColumns(program)
	for _, place := range in.all[port].Table.Schema().Key {
		i := slices.Index(theirs, place)
		if i < 0 {
			return nil
		}
		columns = append(columns, joined[i])
	}
	return columns
}

// joinedColumns returns path.joined, or nil if no join can look up the source.
func (in *Input) joinedColumns(program *dataflow.Program) []int {
	if !in.Direct || in.byOffset() {
		return nil
	}
	joined := slices.Clone(program.JoinKey(in.port))
	for i, field := range joined {
		if field >= 0 {
			joined[i] = in.places[field]
		}
	}
	return joined
}

// pathsOf returns the complete keys and indexes of t, the fastest first.
func pathsOf(t *catalog.Table) (all []path) {
	s := t.Schema()
	for n := len(s.Key); n > 0; n-- {
		all = append(all, path{columns: s.Key[:n], unique: n == len(s.Key)})
	}
	for _, k := range t.Keys {
		if t.Derived != nil || k.Guard != nil || !k.IsPlain() || !k.IsUnique() && k.References.Trims != nil {
			continue
		}
		p := path{key: k, unique: k.IsStrict()}
		for _, part := range k.Parts {
			p.columns = append(p.columns, s.ColumnByID(part.Column))
		}
		all = append(all, p)
	}
	for _, ix := range t.Indexes {
		if ix.Ready && !ix.IsUnused() && !ix.Computed && !ix.Partial && !ix.IsInverted() {
			all = append(all, path{index: ix, columns: t.IndexedColumns(ix)})
		}
	}
	return append(all, leadingPaths(all)...)
}

// leadingPaths returns the paths that use only the first columns of the given indexes.
func leadingPaths(whole []path) (all []path) {
	for _, p := range whole {
		for n := len(p.columns) - 1; n > 0 && p.index != nil; n-- {
			all = append(all, path{index: p.index, columns: p.columns[:n], leading: true})
		}
	}
	return all
}

// fits reports whether the join key has all columns of p, and p is unique or has the selective ones.
func (p *path) fits(t *catalog.Table, selective []int) bool {
	for _, place := range p.columns {
		if !slices.Contains(p.joined, place) || !row.CanBeKey(t.Schema().Columns[place].Type.Kind) {
			return false
		}
	}
	if !p.unique && slices.ContainsFunc(selective, func(place int) bool { return !slices.Contains(p.columns, place) }) {
		return false
	}
	anyValues := slices.Repeat([]datum.Value{datum.BoolOf(true)}, len(p.columns))
	return p.key != nil || len(p.partitions(t, anyValues)) <= maxSearched
}

// valuesOf returns the values of the columns of p in a join key.
func (p *path) valuesOf(key []datum.Value) []datum.Value {
	values := make([]datum.Value, len(p.columns))
	for i, place := range p.columns {
		values[i] = key[slices.Index(p.joined, place)]
	}
	return values
}

// partitions returns the partitions that can have rows with the given values.
func (p *path) partitions(t *catalog.Table, values []datum.Value) []log.PartitionID {
	known := make([][]datum.Value, len(t.Schema().Key))
	for i, place := range t.Schema().Key {
		if at := slices.Index(p.columns, place); at >= 0 {
			known[i] = values[at : at+1]
		}
	}
	return t.PartitionsOf(known, 1)
}

// prefix returns the bytes with which the entries for the given values begin.
func (p *path) prefix(values []datum.Value) (prefix []byte) {
	switch {
	case p.key != nil:
		return must(catalog.EncodeParts(values))
	case p.index == nil:
		return must(row.EncodeKey(nil, values))
	}
	for _, v := range values {
		prefix = must(catalog.AppendIndexed(prefix, v))
	}
	return prefix
}

// PathName names the key or index in which a join of program can look up the source. It is empty if
// there is none.
func (in *Input) PathName(program *dataflow.Program) string {
	switch p := in.pathFor(program); {
	case p == nil:
		return ""
	case p.index != nil:
		return "index " + p.index.Name
	case p.key != nil && p.key.IsUnique():
		return "unique key " + p.key.Name
	case p.key != nil:
		return "foreign key " + p.key.Name
	case p.unique:
		return "primary key"
	}
	return "primary key prefix"
}
