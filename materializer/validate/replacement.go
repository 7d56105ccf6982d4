package validate

import (
	"cmp"
	"slices"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/row"
)

// Replacement verifies that t is a valid successor of old. Its schema versions must extend
// those of old, and the properties on which stored rows depend must be unchanged.
func Replacement(old, t *catalog.Table) error {
	if t.ID != old.ID || t.Kind != old.Kind || t.Partitions != old.Partitions || t.FirstOffset != old.FirstOffset || !samePartitioning(old, t) {
		return invalid("the id, type, partitions and partitioning of %s cannot be changed", old.QualifiedName())
	}
	if err := checkTopicReplacement(old, t); err != nil {
		return err
	}
	if len(t.Versions) < len(old.Versions) || t.Revision != 0 && t.Revision != old.Revision+1 {
		return ConcurrentChange("%s was altered at the same time", old.QualifiedName())
	}
	for i, s := range old.Versions {
		if !sameColumns(s.Columns, t.Versions[i].Columns) {
			return ConcurrentChange("%s was altered at the same time", old.QualifiedName())
		}
	}
	return cmp.Or(checkIndexedTypes(old, t), checkKeyTypes(old, t))
}

// samePartitioning reports whether two definitions are partitioned by the same parts of their keys, whatever their names.
func samePartitioning(old, t *catalog.Table) bool {
	part := func(t *catalog.Table, name string) int {
		place, _ := t.Schema().Column(name)
		return slices.Index(t.Schema().Key, place)
	}
	return slices.EqualFunc(old.Options.PartitionBy, t.Options.PartitionBy, func(a, b string) bool { return part(old, a) == part(t, b) })
}

// checkTopicReplacement verifies that the topic of t is a valid successor of that of old.
func checkTopicReplacement(old, t *catalog.Table) error {
	if (old.Topic == nil) != (t.Topic == nil) {
		return invalid("%s cannot become a topic or cease to be one", old.QualifiedName())
	}
	if t.Topic != nil && t.Topic.Partitions < old.Topic.Partitions {
		return invalid("topic %s has %d partitions and cannot have fewer", t.Name, old.Topic.Partitions)
	}
	return nil
}

// checkIndexedTypes rejects type changes that would alter the encoding of index entries.
func checkIndexedTypes(old, t *catalog.Table) error {
	for _, ix := range t.Indexes {
		if ix.ID <= old.LastIndex && ix.IsConsistent() {
			if err := SameEntries(ix.Computation(), old.Schema(), t.Schema()); err != nil {
				return err
			}
		}
	}
	for _, ix := range old.Indexes {
		if !slices.ContainsFunc(t.Indexes, func(o *catalog.Index) bool { return o.ID == ix.ID }) {
			continue
		}
		before, after := old.IndexedColumns(ix), t.IndexedColumns(ix)
		for i := range before {
			b, a := old.Schema().Columns[before[i]], t.Schema().Columns[after[i]]
			if err := Widening(b.Name, b.Type, a.Type, true); err != nil {
				return invalid("column %q is in index %q and cannot change from %s to %s", b.Name, ix.Name, b.Type, a.Type).WithHint("drop the index first")
			}
		}
	}
	return nil
}

func checkKeyTypes(old, t *catalog.Table) (err error) {
	for _, k := range t.Keys {
		if old.KeyByID(k.ID) != nil {
			err = cmp.Or(err, SameEntries(k, old.Schema(), t.Schema()))
		}
	}
	return err
}

// SameEntries returns an error unless a row has the same entry of k in two schemas.
func SameEntries(k *catalog.Key, before, after *row.Schema) error {
	for place, c := range after.Columns {
		i := before.ColumnByID(c.ID)
		if i >= 0 && c.Type.HoldsAs(before.Columns[i].Type) || !k.Uses(after, place) {
			continue
		}
		if i < 0 || k.ComputesWith(after, c.Name) || !KeepsKeys(before.Columns[i].Type, c.Type) {
			return invalid("column %q is used by %q and cannot change to %s", c.Name, k.Label(), c.Type).WithHint("drop that constraint or index first")
		}
	}
	return nil
}

func sameColumns(a, b []row.Column) bool {
	return slices.EqualFunc(a, b, func(x, y row.Column) bool {
		return x.ID == y.ID && x.Name == y.Name && x.NotNull == y.NotNull && x.Type.Equal(y.Type)
	})
}

// checkEvolution verifies that rows of the older schema can be read with the newer one, and that
// keys keep their encoding and partition.
func checkEvolution(t *catalog.Table, older, newer *row.Schema) error {
	if len(older.Key) != len(newer.Key) {
		return invalid("the primary key of %s cannot be changed", t.Name)
	}
	for i, k := range older.Key {
		if older.Columns[k].ID != newer.Columns[newer.Key[i]].ID {
			return invalid("the primary key of %s cannot be changed", t.Name)
		}
	}
	for i, c := range newer.Columns {
		j := older.ColumnByID(c.ID)
		if j < 0 {
			if c.NotNull && (c.Default == nil || c.Default.Func != "") {
				return invalid("column %q is added NOT NULL without a constant default", c.Name).
					WithHint("rows that exist need a value: add DEFAULT with a constant")
			}
			continue
		}
		old := older.Columns[j]
		if c.NotNull && !old.NotNull {
			return invalid("column %q cannot become NOT NULL: older rows may hold NULL", c.Name)
		}
		if t.HasGrownTo(old.Type, c.Type) && !newer.IsKey(i) { // its statement has checked all values
			continue
		}
		if err := Widening(c.Name, old.Type, c.Type, newer.IsKey(i)); err != nil {
			return err
		}
	}
	return nil
}

// checkConversion verifies the Conversion of the last of versions, if it has one.
func checkConversion(versions []*row.Schema) error {
	last := len(versions) - 1
	c := versions[last].Conversion
	if c == nil {
		return nil
	}
	if last == 0 || row.ConvertedAt(versions, c.Column) != last {
		return invalid("schema version %d does not convert column %d", versions[last].Version, c.Column)
	}
	if _, err := row.ConverterAt(versions, last); err != nil {
		return invalid("the conversion of schema version %d does not compile", versions[last].Version).Because(err)
	}
	return nil
}

// KeepsKeys reports whether casting from one type to the other preserves the key encoding, so that
// encoded keys of both types can be compared.
func KeepsKeys(from, to datum.Type) bool { return Widening("", from, to, true) == nil }

// Widening allows only type changes whose cast is lossless and cannot fail. For a key column,
// the change must also preserve the encoding.
func Widening(name string, from, to datum.Type, key bool) error {
	from, to = from.Plain(), to.Plain() // a width applies only to future writes
	if to.HoldsAs(from) {
		return nil
	}
	ok := false
	switch digits := from.Kind.Digits(); {
	case digits > 0 && to.Kind.Digits() > digits, from.Kind == datum.Real && to.Kind == datum.Double:
		ok = true
	case from.Kind == datum.Decimal && to.Kind == datum.Decimal:
		ok = to.Scale >= from.Scale && to.Precision-to.Scale >= from.Precision-from.Scale
		ok = ok && (!key || to.Scale == from.Scale)
	case key, to.Enum != nil:
	case from.Kind.IsJSON() && to.Kind.IsJSON():
		ok = true
	case digits > 0 && to.Kind == datum.Double:
		ok = from.Kind != datum.BigInt
	case digits > 0 && to.Kind == datum.Decimal:
		ok = int(to.Precision)-int(to.Scale) >= digits
	case to.Kind == datum.Text:
		ok = from.Kind != datum.List
	}
	if ok {
		return nil
	}
	return invalid("column %q cannot change from %s to %s", name, from.Declared(), to.Declared()).WithHint("only changes to a wider type are allowed")
}

// ConcurrentChange returns the error for a statement that was planned with an outdated catalog.
func ConcurrentChange(format string, args ...any) *problem.Error {
	return problem.New(problem.VersionConflict, format, args...).WithHint("repeat the statement")
}
