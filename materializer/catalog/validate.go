package catalog

import (
	"cmp"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/materializer/row"
)

// Limits of a table's definition.
const (
	MaxNameBytes  = 63
	MaxColumns    = 1600
	MaxPartitions = 1024
	// DefaultPartitions is the number of partitions if CREATE TABLE does not specify one.
	DefaultPartitions = 4
)

// WithUserColumn returns s with the hidden key column of a User table prepended. The column's ID
// follows the highest ID in s, unless IDs have not been assigned yet.
func WithUserColumn(s *row.Schema) *row.Schema {
	id := uint32(0)
	for _, c := range s.Columns {
		id = max(id, c.ID)
	}
	if id > 0 {
		id++
	}
	user := row.Column{ID: id, Name: UserColumn, Type: expr.Type{Kind: expr.Text}, NotNull: true, Hidden: true}
	out := &row.Schema{Version: s.Version, Columns: append([]row.Column{user}, s.Columns...), Key: []int{0}}
	for _, k := range s.Key {
		out.Key = append(out.Key, k+1)
	}
	return out
}

// Validate checks a definition and marks the columns of the primary key NOT NULL. The error is a
// *problem.Error, usually InvalidDefinition. It must be called before the definition is shared.
func (t *Table) Validate() error {
	if err := checkName("schema", t.Namespace); err != nil {
		return err
	}
	if t.Topic != nil {
		if err := t.validateTopic(); err != nil {
			return err
		}
	} else if err := checkName("table", t.Name); err != nil && t.FilledBy == 0 {
		return err
	}
	switch t.Kind {
	case Shared, User, Stream, Events:
	default:
		return invalid("unknown table type %q", string(t.Kind)).WithHint("the types are shared, user, stream and events")
	}
	if t.Partitions < 1 || t.Partitions > MaxPartitions {
		return invalid("partitions = %d: it must lie between 1 and %d", t.Partitions, MaxPartitions)
	}
	if len(t.Versions) == 0 {
		return invalid("a table without columns")
	}
	for i, s := range t.Versions {
		if s == nil || s.Version != uint32(i+1) {
			return invalid("schema version %d is missing", i+1)
		}
		if err := t.validateSchema(s); err != nil {
			return err
		}
		if i > 0 {
			if err := checkEvolution(t, t.Versions[i-1], s); err != nil {
				return err
			}
		}
	}
	if t.Kind == Events {
		if err := t.validateEvents(); err != nil {
			return err
		}
	}
	if err := cmp.Or(t.validateChecks(), t.validateGenerated()); err != nil {
		return err
	}
	if err := cmp.Or(t.checkIndexes(), t.validateKeys()); err != nil {
		return err
	}
	return t.validateOptions()
}

func invalid(format string, args ...any) *problem.Error {
	return problem.New(problem.InvalidDefinition, format, args...)
}

// checkName rejects an invalid name for the given kind of object, such as "table" or "schema".
func checkName(kind, name string) error {
	if err := checkIdentifier(kind, name); err != nil {
		return err
	}
	if isReserved(kind, name) {
		return invalid("%s name %q is reserved", kind, name).WithHint("Kalam uses this name for itself")
	}
	return nil
}

func checkIdentifier(kind, name string) error {
	switch {
	case name == "":
		return invalid("an empty %s name", kind)
	case len(name) > MaxNameBytes:
		return invalid("%s name %q is longer than %d bytes", kind, name, MaxNameBytes)
	case !utf8.ValidString(name):
		return invalid("%s name %q is not UTF-8", kind, name)
	case strings.ContainsFunc(name, func(r rune) bool { return r == '.' || unicode.IsControl(r) }):
		return invalid("%s name %q holds a dot or a control character", kind, name)
	}
	return nil
}

func (t *Table) validateSchema(s *row.Schema) error {
	if len(s.Columns) == 0 || isHiddenKey(&s.Columns[len(s.Columns)-1]) {
		return invalid("a table without columns")
	}
	if len(s.Columns) > MaxColumns {
		return invalid("%d columns: the limit is %d", len(s.Columns), MaxColumns)
	}
	names, ids := map[string]bool{}, map[uint32]bool{}
	for i := range s.Columns {
		c := &s.Columns[i]
		if err := t.validateColumn(s, i); err != nil {
			return err
		}
		if names[c.Name] {
			return problem.New(problem.DuplicateColumn, "column %q appears twice", c.Name)
		}
		if ids[c.ID] {
			return invalid("column id %d appears twice", c.ID)
		}
		names[c.Name], ids[c.ID] = true, true
	}
	return t.validateKey(s)
}

func (t *Table) validateColumn(s *row.Schema, i int) error {
	c := s.Columns[i]
	if c.Hidden && t.Kind == User && i == 0 && c.Name == UserColumn && c.Type.Kind == expr.Text || t.isServerColumn(c) || isHiddenKey(&c) && s.IsKey(i) {
		return nil
	}
	if c.Hidden {
		return invalid("column %q cannot be hidden", c.Name)
	}
	if err := checkName("column", c.Name); err != nil {
		return err
	}
	if c.Type.Kind == expr.Null || !c.Type.Valid() {
		return invalid("column %q has no valid type", c.Name)
	}
	return validateDefault(c)
}

func validateDefault(c row.Column) error {
	d := c.Default
	if d == nil || d.Func == row.Expression && d.Call() != nil {
		return nil
	}
	if d.Func == "" {
		v, n, err := expr.DecodeValue(d.Literal)
		if err != nil || n != len(d.Literal) {
			return invalid("the default of column %q does not decode", c.Name)
		}
		if err := checkLiteral(c, v); err != nil {
			return err
		}
		return nil
	}
	kinds := expr.DefaultKinds(d.Func)
	if d.Func == row.NextValue && d.Sequence != "" {
		kinds = []expr.Kind{expr.SmallInt, expr.Integer, expr.BigInt, expr.Decimal, expr.Double, expr.Text}
	}
	if kinds == nil {
		return invalid("unknown default function %s() of column %q", d.Func, c.Name).
			WithHint("write DEFAULT %s", expr.DefaultFunctions())
	}
	if !slices.Contains(kinds, c.Type.Kind) {
		return invalid("%s() cannot be the default of column %q of type %s", d.Func, c.Name, c.Type)
	}
	return nil
}

// checkLiteral verifies that v can be stored in column c without conversion.
func checkLiteral(c row.Column, v expr.Value) error {
	if _, err := expr.AssignValue(v, c.Type); err != nil {
		return expr.InColumn(c.Name, err)
	}
	if v.IsNull() {
		return nil
	}
	one := &row.Schema{Version: 1, Columns: []row.Column{c}}
	if _, err := row.Encode(nil, one, []expr.Value{v}); err != nil {
		return invalid("the default of column %q is not of type %s", c.Name, c.Type).Because(err)
	}
	return nil
}

func (t *Table) validateKey(s *row.Schema) error {
	if len(s.Key) == 0 {
		if t.Kind == Stream || t.Kind == Events { // see validateEvents
			return nil
		}
		return invalid("table %s has no primary key", t.Name).WithHint("add PRIMARY KEY, or WITH (type = 'stream') for an append-only table")
	}
	if t.Kind == User && (s.Key[0] != 0 || s.Columns[0].Name != UserColumn || len(s.Key) < 2) {
		return invalid("the key of a user table begins with %s and goes on with columns of its own", UserColumn)
	}
	for i, k := range s.Key {
		if k < 0 || k >= len(s.Columns) || slices.Contains(s.Key[:i], k) {
			return invalid("the primary key names a column that does not exist or is in it already")
		}
		c := &s.Columns[k]
		if !row.CanBeKey(c.Type.Kind) {
			return invalid("column %q of type %s cannot be part of the primary key", c.Name, c.Type)
		}
		if !c.NotNull && !t.IsMaterialized() {
			c.NotNull = true
		}
	}
	return nil
}

func (t *Table) validateOptions() error {
	o, s := t.Options, t.Schema()
	kept := o.Retention
	if o.TTL < 0 || kept.Age < 0 || kept.Bytes < 0 || o.FlushRows < 0 {
		return invalid("ttl, retention, retention_bytes and flush_rows must not be negative")
	}
	if (o.History != 0 || o.PrivateHistory) && t.Kind == Stream {
		return invalid("a stream replaces no rows, so it has a ttl instead of a history")
	}
	if o.TTL > 0 && t.Kind != Stream {
		return invalid("ttl is for stream tables")
	}
	for i, name := range o.PartitionBy {
		c, ok := s.Column(name)
		if !ok || !s.IsKey(c) || slices.Contains(o.PartitionBy[:i], name) {
			return invalid("partition_by names %q, which is no column of the primary key or is in it already", name)
		}
	}
	if t.Kind == User && len(o.PartitionBy) > 0 && !slices.Equal(o.PartitionBy, []string{UserColumn}) {
		return invalid("a user table is partitioned by its user")
	}
	if o.DeadLetters {
		return CheckTopicName(t.DeadLetterTopic())
	}
	return nil
}

// checkEvolution verifies that rows of the older schema can be read with the newer one, and that
// keys keep their encoding and partition.
func checkEvolution(t *Table, older, newer *row.Schema) error {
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
		if err := checkWidening(c.Name, old.Type, c.Type, newer.IsKey(i)); err != nil {
			return err
		}
	}
	return nil
}

// KeepsKeys reports whether casting from one type to the other preserves the key encoding, so that
// encoded keys of both types can be compared.
func KeepsKeys(from, to expr.Type) bool { return checkWidening("", from, to, true) == nil }

// checkWidening allows only type changes whose cast is lossless and cannot fail. For a key column,
// the change must also preserve the encoding.
func checkWidening(name string, from, to expr.Type, key bool) error {
	from, to = from.Plain(), to.Plain() // a width applies only to future writes
	if from.Equal(to) {
		return nil
	}
	ok := false
	switch digits := from.Kind.Digits(); {
	case digits > 0 && to.Kind.Digits() > digits, from.Kind == expr.Real && to.Kind == expr.Double:
		ok = true
	case from.Kind == expr.Decimal && to.Kind == expr.Decimal:
		ok = to.Scale >= from.Scale && to.Precision-to.Scale >= from.Precision-from.Scale
		ok = ok && (!key || to.Scale == from.Scale)
	case key, to.Enum != nil:
	case from.Kind.IsJSON() && to.Kind.IsJSON():
		ok = true
	case digits > 0 && to.Kind == expr.Double:
		ok = from.Kind != expr.BigInt
	case digits > 0 && to.Kind == expr.Decimal:
		ok = int(to.Precision)-int(to.Scale) >= digits
	case to.Kind == expr.Text:
		ok = from.Kind != expr.List
	}
	if ok {
		return nil
	}
	return invalid("column %q cannot change from %s to %s", name, from.Declared(), to.Declared()).WithHint("only changes to a wider type are allowed")
}
