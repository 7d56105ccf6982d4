package pgsource

import (
	"cmp"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/internal/sql/pgvalue"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/drafting"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/service/connector"
)

// converter makes the mutations for the rows of one table.
type converter struct {
	table   *table
	local   *catalog.Table
	columns []*column // of the tuples; nil for one that Kalam computes
	places  []int     // of the same in the schema of local
	types   []pgvalue.Type
	names   []string // of the same in the source
	labels  labels
	drafter *drafting.Drafter
	values  []datum.Value
	set     []bool
	serial  *atomic.Uint64 // see hiddenKey
}

// newConverter returns a converter for tuples with some of the columns of t.
func (f *follower) newConverter(c *catalog.Catalog, t *table, names []string) (*converter, error) {
	local, err := local(c, t)
	if err != nil {
		return nil, err
	}
	s := local.Schema()
	v := &converter{table: t, local: local, values: make([]datum.Value, len(s.Columns)), set: make([]bool, len(s.Columns)), serial: &f.serial}
	v.names, v.labels = names, labelsOf(t, names)
	v.drafter = drafting.NewDrafter(local, identity.Root, clock.Micros(f.Clock), f.Engine.IDs)
	v.drafter.Tentative = 0
	for _, name := range names {
		column := t.columnNamed(name)
		place, ok := s.Column(localName(name))
		if !ok && !column.Generated {
			return nil, connector.Stopf("%s no longer has the column %q", local.QualifiedName(), name).
				WithHint("rename it back, or run ALTER SUBSCRIPTION ... COPY TABLE %s", local.QualifiedName())
		}
		if column.Generated || s.Columns[place].Generated != nil {
			column = nil
		}
		v.columns, v.places = append(v.columns, column), append(v.places, place)
		v.types = append(v.types, pgvalue.Of(s.Columns[place].Type.WithoutDomain()))
	}
	return v, nil
}

// labels has the labels of each column of a tuple that has an enum, by its index.
type labels map[int]map[string]bool

func labelsOf(t *table, names []string) labels {
	all := labels{}
	for i, name := range names {
		for _, label := range t.columnNamed(name).Labels {
			if all[i] == nil {
				all[i] = map[string]bool{}
			}
			all[i][label] = true
		}
	}
	return all
}

// lackOneIn reports whether a change has another label.
func (all labels) lackOneIn(c rowChange) bool {
	return all.lackOneOf(c.after) || all.lackOneOf(c.before)
}

// lackOneOf reports whether a row, which may be nil, has another label.
func (all labels) lackOneOf(row tuple) bool {
	for i, known := range all {
		if row == nil || row[i].text == nil || known[string(row[i].text)] {
			continue
		}
		text := string(row[i].text)
		list, err := pgvalue.ParseText(text, pgvalue.Builtin(pgvalue.Text).Array(), time.UTC)
		if err != nil && !strings.Contains(text, "{") { // otherwise an array with other bounds or dimensions
			return true
		}
		if err == nil && slices.ContainsFunc(list.List(), func(e datum.Value) bool { return e.Kind() == datum.Text && !known[e.Str()] }) {
			return true
		}
	}
	return false
}

// load parses the fields of a tuple, or only those of the key.
func (v *converter) load(t tuple, onlyKey bool) (err error) {
	clear(v.set)
	for i, f := range t {
		place := v.places[i]
		if v.columns[i] == nil || f.unchanged || onlyKey && !v.local.Schema().IsKey(place) {
			continue
		}
		if v.values[place], v.set[place] = (datum.Value{}), true; f.text == nil {
			continue
		}
		if v.values[place], err = pgvalue.ParseText(string(f.text), v.types[i], time.UTC); err != nil {
			return v.explain(datum.InColumn(v.columns[i].Name, err))
		}
	}
	return nil
}

// put returns the mutation that stores the loaded row.
func (v *converter) put() (mutation.Mutation, error) {
	m, _, err := v.drafter.Put(mutation.Upsert, v.values, v.set)
	return m, v.explain(cmp.Or(err, checkSize(m)))
}

func checkSize(m mutation.Mutation) error {
	if m.Size() <= connector.MaxRowBytes {
		return nil
	}
	return problem.New(problem.BodyTooLarge, "it has %d bytes, and the limit is %d MiB", m.Size(), connector.MaxRowBytes>>20)
}

// insert returns the mutation that stores a tuple without unchanged fields.
func (v *converter) insert(t tuple) (mutation.Mutation, error) {
	if err := v.load(t, false); err != nil {
		return mutation.Mutation{}, err
	}
	if v.table.Key != nil {
		return v.put()
	}
	v.setHiddenKey(v.hiddenKey(t, v.serial.Add(1)))
	m, err := v.put()
	m.Op = mutation.Insert
	return m, err
}

// remove returns the mutation that removes the row with the loaded key, if that exists.
func (v *converter) remove() (mutation.Mutation, error) {
	m, err := v.drafter.Remove(v.values, v.set)
	m.Miss = mutation.Skip
	return m, v.explain(err)
}

// patch returns the mutation that sets the loaded fields of a row that must exist.
func (v *converter) patch() (mutation.Mutation, error) {
	m, err := v.remove()
	m.Op, m.Miss = mutation.Patch, mutation.Refuse
	for i, c := range v.local.Schema().Columns {
		if err != nil || !v.set[i] || v.local.Schema().IsKey(i) {
			continue
		}
		var value datum.Value
		if value, err = drafting.AssignInput(c, v.values[i]); err == nil && value.IsNull() && c.NotNull {
			err = problem.New(problem.NotNull, "column %q is NULL", c.Name).On(problem.Object{Column: c.Name})
		}
		m.Set, err = append(m.Set, mutation.Assignment{Column: i, Expr: expr.Literal{Value: value}}), v.explain(err)
	}
	return m, cmp.Or(err, v.explain(checkSize(m)))
}

// The two parts of a hidden key.
const (
	hashBytes   = 10
	serialBytes = 16 - hashBytes
)

// hiddenKey returns the key of a row of a table without one: a hash of its values, and then a serial number
// that distinguishes equal rows. An update or a deletion therefore finds its row without a scan. The order of
// the columns has no effect, because it can differ among partitions.
func (v *converter) hiddenKey(t tuple, serial uint64) datum.Value {
	var text []byte
	for n := range v.table.Columns {
		for i, c := range v.columns {
			if c == &v.table.Columns[n] {
				text = binary.AppendUvarint(text, uint64(c.Number))
				text = append(binary.AppendVarint(text, lengthOf(t[i])), t[i].text...)
			}
		}
	}
	var key [16]byte
	binary.BigEndian.PutUint64(key[8:], serial)
	sum := sha256.Sum256(text)
	copy(key[:], sum[:hashBytes])
	return datum.UUIDOf(key)
}

func lengthOf(f field) int64 {
	if f.text == nil {
		return -1
	}
	return int64(len(f.text))
}

func (v *converter) setHiddenKey(key datum.Value) {
	place := v.local.Schema().Key[0]
	v.values[place], v.set[place] = key, true
}

// rowError is the error of a row, with its remedy.
type rowError struct{ error }

func (e *rowError) Unwrap() error { return e.error }

// isRowError reports whether the table of a converter cannot store a row as it is.
func isRowError(err error) bool {
	_, refused := errors.AsType[*rowError](err)
	return refused
}

// explain adds the table and the remedy to the error of a value.
func (v *converter) explain(err error) error {
	p := problem.As(err)
	if p == nil || !connector.IsFinal(err) {
		return err
	}
	remedy := fmt.Sprintf("correct the row in the source, and run ALTER SUBSCRIPTION ... COPY TABLE %s", v.local.QualifiedName())
	if p.Column != "" && p.Code != problem.NotNull {
		remedy += fmt.Sprintf("; or keep the column as text with ALTER SUBSCRIPTION ... SET (text_columns = '%s.%s')", v.table, p.Column)
	}
	if p.Code == problem.BodyTooLarge {
		remedy += "; or omit the large column from the publication, and run ALTER SUBSCRIPTION ... COPY"
	}
	return &rowError{problem.As(connector.Explain(err, "cannot store a row of "+v.table.String(), remedy)).On(problem.Object{Column: p.Column})}
}
