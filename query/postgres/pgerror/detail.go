package pgerror

import (
	"errors"
	"fmt"
	"strings"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/pgvalue"
	"kalamlog.dev/kalam/materializer/rejection"
	"kalamlog.dev/kalam/query/duck"
	"kalamlog.dev/kalam/query/postgres/pgcatalog"
	"kalamlog.dev/kalam/query/postgres/pgfunc"
	"kalamlog.dev/kalam/query/postgres/pgsql"
)

// Detail returns the detail of a constraint violation, or "". It quotes only the values that
// rejection.Disclose has released.
func Detail(p *problem.Error, style pgvalue.Style) string {
	disclosed, ok := errors.AsType[*rejection.Disclosure](p)
	if !ok {
		disclosed = new(rejection.Disclosure)
	}
	d := detail{disclosed, style}
	switch p.Reason {
	case problem.DuplicateValue:
		if key := d.key(d.indexPart); key != "" {
			return "Key" + key + " already exists."
		}
	case problem.ExistingDuplicate:
		if key := d.key(d.indexPart); key != "" {
			return "Key" + key + " is duplicated."
		}
		return "Duplicate keys exist."
	case problem.MissingParent:
		return "Key" + d.key(d.column) + ` is not present in table "` + p.Subject + `".`
	case problem.StillReferenced:
		return "Key" + d.key(d.column) + ` is still referenced from table "` + p.Table + `".`
	case problem.PartlyNull:
		return "MATCH FULL does not allow mixing of null and nonnull key values."
	case problem.NullValue, problem.CheckFailed:
		return d.failingRow()
	default:
	}
	return ""
}

// detail formats disclosed values.
type detail struct {
	*rejection.Disclosure
	style pgvalue.Style
}

// key returns " (a, b)=(1, 2)", or "" unless all parts are disclosed.
func (d detail) key(name func(int) string) string {
	if d.Partial || len(d.Parts) == 0 {
		return ""
	}
	return " " + d.list(name) + "=" + d.list(d.value)
}

func (d detail) failingRow() string {
	switch {
	case len(d.Parts) == 0:
		return ""
	case d.ByColumn || d.Partial:
		return "Failing row contains " + d.list(d.column) + " = " + d.list(d.shortValue) + "."
	}
	return "Failing row contains " + d.list(d.shortValue) + "."
}

// list returns a text for each part, in parentheses.
func (d detail) list(text func(int) string) string {
	texts := make([]string, len(d.Parts))
	for i := range texts {
		texts[i] = text(i)
	}
	return "(" + strings.Join(texts, ", ") + ")"
}

func (d detail) column(i int) string { return d.Table.ColumnOf(d.Parts[i]).Name }

func (d detail) indexPart(i int) string {
	// The expression of an index uses no system table and no function of the session.
	o := pgsql.Options{
		Zone: d.style.Zone, Notation: d.style.Notation,
		Functions: func(string) []pgfunc.Signature { return nil },
		Effects:   func(string) []string { return nil },
	}
	o.Catalog = &pgcatalog.View{
		Catalog: d.Catalog, Caller: d.Caller, Temporary: d.Caller.Login.Temporary,
		Computed: func(_, _ string) *duck.Computed { return nil },
	}
	return pgcatalog.IndexPart(d.Table, d.Parts[i], func(def pgcatalog.Definition) string { return pgsql.Restate(def, o) })
}

func (d detail) value(i int) string {
	v := d.Values[i]
	if v.IsNull() {
		return "null"
	}
	t := datum.TypeOf(v)
	if part := d.Parts[i]; part.Expr == nil && d.Table.ColumnOf(part).Type.Kind == v.Kind() {
		c := d.Table.ColumnOf(part)
		if c.Spelling == "bpchar" && v.Kind() == datum.Text {
			return fmt.Sprintf("%-*s", int(min(c.Type.Width, maxPadding)), v.Str())
		}
		t = c.Type
	}
	return string(d.style.AppendText(nil, v, new(pgvalue.Of(t))))
}

const (
	maxPadding  = 8 << 10 // characters of a char(n)
	maxRowValue = 64      // bytes of a value in a failing row, as in PostgreSQL
)

func (d detail) shortValue(i int) string {
	text := d.value(i)
	if len(text) > maxRowValue {
		return strings.ToValidUTF8(text[:maxRowValue], "") + "..."
	}
	return text
}
