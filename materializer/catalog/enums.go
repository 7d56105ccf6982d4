package catalog

import (
	"bytes"
	"cmp"
	"encoding/json"
	"slices"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/row"
)

// SystemTypes holds the enums. Each column has a copy of its enum, so apply needs only the definition
// of the table. ALTER TYPE replaces all copies in one batch.
const SystemTypes log.TableID = 43

func typesTable() *Table {
	text := expr.Type{Kind: expr.Text}
	return systemTable(SystemTypes, "types", 2, col("namespace", text), col("name", text),
		col("labels", expr.Type{Kind: expr.List, Elem: &text}), col("definition", expr.Type{Kind: expr.JSON}))
}

// Enums returns all enums, sorted by qualified name.
func (c *Catalog) Enums() []*expr.Enum { return c.enums.Values() }

// Enum returns an enum by name, or nil.
func (c *Catalog) Enum(namespace, name string) *expr.Enum {
	e, _ := c.enums.Get(nameKey(namespace, name))
	return e
}

// ResolveEnum returns the enum that a name refers to for a caller whose default schema is home, or nil.
func (c *Catalog) ResolveEnum(caller identity.Caller, home string, name *expr.Enum) *expr.Enum {
	e := c.Enum(cmp.Or(name.Namespace, home), name.Name)
	if e == nil || !c.SeesPartOf(caller, e.Namespace) {
		return nil
	}
	return e
}

// Enums returns the enums of the columns of t.
func (t *Table) Enums() (all []*expr.Enum) {
	for _, column := range t.Schema().Columns {
		if e := column.Type.BaseEnum(); e != nil {
			all = append(all, e)
		}
	}
	return all
}

// enumCopies returns the copies of enums in the newest schema of t and in its plans.
func (t *Table) enumCopies() []*expr.Enum {
	all := t.Enums()
	for _, g := range t.Derived.Generations() {
		for _, column := range g.Added {
			if e := column.Type.BaseEnum(); e != nil {
				all = append(all, e)
			}
		}
		for _, rest := range bytes.Split(g.Plan, []byte(`"enum":`))[1:] {
			if e := new(expr.Enum); json.NewDecoder(bytes.NewReader(rest)).Decode(e) == nil {
				all = append(all, e)
			}
		}
	}
	return all
}

// TablesWith returns the tables that use an enum.
func (c *Catalog) TablesWith(e *expr.Enum) []*Table {
	return slices.DeleteFunc(c.AllTables(), func(t *Table) bool { return !slices.ContainsFunc(t.enumCopies(), e.Is) })
}

// PutEnum returns the mutations that create an enum, or replace it by one with an additional label.
func (c *Catalog) PutEnum(e *expr.Enum, now int64) (all []mutation.Mutation, _ error) {
	old, op := c.Enum(e.Namespace, e.Name), mutation.Insert
	if old != nil {
		op = mutation.Upsert
	}
	for _, t := range c.TablesWith(e) {
		next := t.withEnum(old, e)
		ms, err := c.tableRows(next, mutation.Upsert, next.Versions[len(t.Versions):], now)
		if err != nil {
			return nil, err
		}
		all = append(all, ms...)
	}
	labels := make([]expr.Value, len(e.Labels))
	for i, label := range e.Labels {
		labels[i] = expr.TextOf(label)
	}
	m, err := c.TableByID(SystemTypes).RowMutation(op, []expr.Value{
		expr.TextOf(e.Namespace), expr.TextOf(e.Name), expr.ListOf(labels), expr.JSONOf(string(enumJSON(e))),
	})
	return append(all, m), err
}

func enumJSON(e *expr.Enum) []byte {
	raw, _ := json.Marshal(e) //nolint:errchkjson // the ranks are finite
	return raw
}

// withEnum returns the next revision of t, in which e replaces old.
func (t *Table) withEnum(old, e *expr.Enum) *Table {
	replaced := func(columns []row.Column) []row.Column {
		columns = slices.Clone(columns)
		for i, c := range columns {
			if e.Is(c.Type.BaseEnum()) {
				columns[i].Type = c.Type.WithEnum(e)
			}
		}
		return columns
	}
	a := t.Alter()
	a.schema.Columns, a.columns = replaced(a.schema.Columns), slices.ContainsFunc(t.Enums(), e.Is)
	next := a.Table()
	if next.Revision++; t.Derived == nil {
		return next
	}
	generation := func(g *Generation) *Generation {
		if g != nil {
			g = new(*g)
			g.Added, g.Plan = replaced(g.Added), bytes.ReplaceAll(g.Plan, enumJSON(old), enumJSON(e))
		}
		return g
	}
	d := *t.Derived
	d.Active, d.Next, next.Derived = generation(d.Active), generation(d.Next), &d
	return next
}

// DropEnum returns the mutations of DROP TYPE. Apply rejects them if a table uses the type.
func (c *Catalog) DropEnum(e *expr.Enum) ([]mutation.Mutation, error) {
	d := removals{catalog: c}
	d.remove(SystemTypes, expr.TextOf(e.Namespace), expr.TextOf(e.Name))
	return d.all, d.err
}

// EnumsIn returns the enums of a namespace.
func (c *Catalog) EnumsIn(namespace string) []*expr.Enum {
	return slices.DeleteFunc(c.Enums(), func(e *expr.Enum) bool { return e.Namespace != namespace })
}

func (c *Catalog) decodeEnum(raw []byte) (*expr.Enum, error) {
	r, err := c.TableByID(SystemTypes).DecodeRow(raw)
	if err != nil {
		return nil, err
	}
	e := new(expr.Enum)
	if json.Unmarshal([]byte(r.Column(3).String()), e) != nil || e.Labels == nil || len(e.Labels) != len(e.Ranks) {
		return nil, invalid("the definition of a type does not decode")
	}
	return e, nil
}

// loadEnum adds the enum in a row of system.types.
func (c *Catalog) loadEnum(raw []byte) error {
	e, err := c.decodeEnum(raw)
	if err == nil {
		c.enums.Set(nameKey(e.Namespace, e.Name), e)
	}
	return err
}

// applyEnum applies a change of system.types. It follows the changes of the tables in its batch.
func (c *Catalog) applyEnum(change *row.Change) error {
	if change.New == nil {
		return c.removeEnum(change.Key)
	}
	e, err := c.decodeEnum(change.New)
	if err != nil {
		return err
	}
	if old := c.Enum(e.Namespace, e.Name); old != nil && (len(old.Labels) == len(e.Labels) || !extends(e, old)) {
		return concurrentChange("type %s was changed at the same time", e)
	}
	c.enums.Set(nameKey(e.Namespace, e.Name), e)
	for _, t := range c.TablesWith(e) {
		err = cmp.Or(err, c.checkEnumsOf(t))
	}
	return cmp.Or(err, c.CheckNamespace(e.Namespace), checkName("type", e.Name))
}

// removeEnum takes the key of the row, because the changes of an Edit have no old row.
func (c *Catalog) removeEnum(key []byte) error {
	name, err := row.DecodeKey(c.TableByID(SystemTypes).Schema(), key)
	if err != nil {
		return err
	}
	e := &expr.Enum{Namespace: name[0].Str(), Name: name[1].Str()}
	if len(c.TablesWith(e)) > 0 {
		return problem.New(problem.DependentObjects, "a table uses type %s", e).WithHint("drop its columns of this type first")
	}
	c.enums.Delete(nameKey(e.Namespace, e.Name))
	return nil
}

// checkEnumsOf verifies that the enums of t exist, and that its copies lack no label.
func (c *Catalog) checkEnumsOf(t *Table) error {
	for _, own := range t.enumCopies() {
		if e := c.Enum(own.Namespace, own.Name); e == nil || !extends(own, e) {
			return concurrentChange("type %s was changed at the same time", own)
		}
	}
	return nil
}

// extends reports whether e has all labels of old, with the same ranks.
func extends(e, old *expr.Enum) bool {
	for i, rank := range old.Ranks {
		if at, ok := slices.BinarySearch(e.Ranks, rank); !ok || e.Labels[at] != old.Labels[i] {
			return false
		}
	}
	return true
}

// DefinedBy returns the table definitions that the mutations write.
func (c *Catalog) DefinedBy(mutations []mutation.Mutation) (all []*Table) {
	for _, m := range mutations {
		if m.Partition.Table != SystemTables || m.Row == nil {
			continue
		}
		if t, err := decodeDefinition(c.TableByID(SystemTables), m.Row); err == nil {
			all = append(all, t)
		}
	}
	return all
}
