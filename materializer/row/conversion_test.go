package row

import (
	"reflect"
	"slices"
	"testing"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
)

type namedTable string

func (n namedTable) QualifiedName() string { return string(n) }

// converting appends a version in which the column a becomes an INTEGER. using is nil for no Conversion.
func converting(versions []*Schema, using expr.Node, partial bool) []*Schema {
	s := versions[len(versions)-1].Next()
	id := s.Columns[0].ID + 1
	s.Columns[0] = Column{ID: id, Name: "a", Type: datum.TypeOfKind(datum.Integer), Replaces: 1}
	if using != nil {
		s.Conversion = &Conversion{Column: id, Expr: expr.Encode(using), Partial: partial}
	}
	return append(slices.Clip(versions), s)
}

func TestConversions(t *testing.T) {
	first := []*Schema{{Version: 1, Columns: []Column{{ID: 1, Name: "a", Type: datum.TypeOfKind(datum.Text)}}}}
	cast := expr.Cast{X: expr.Column{Name: "a"}, Type: datum.TypeOfKind(datum.Integer)}
	orZero := expr.Call{Name: "coalesce", Args: []expr.Node{expr.Column{Name: "a"}, expr.Literal{Value: datum.IntOf(datum.Integer, 0)}}}
	total, partial, lost := converting(first, cast, false), converting(first, cast, true), converting(first, nil, false)
	for _, c := range []struct {
		name              string
		versions          []*Schema
		stored, want      string
		unknown, rejected bool
		gaps              []Gap
	}{
		{"converted", total, "7", "7", false, false, nil},
		{"twice", converting(total, orZero, false), "7", "7", false, false, nil},
		{"accepted", partial, "7", "7", false, false, []Gap{{Version: 2}}},
		{"rejected", partial, "abc", "NULL", true, true, []Gap{{Version: 2}}},
		{"rejected, then replaced", converting(partial, orZero, false), "abc", "0", true, true, []Gap{{Version: 2, Derived: true}}},
		{"lost", lost, "7", "NULL", true, false, []Gap{{Version: 2}}},
		{"lost, then cast", converting(lost, cast, false), "7", "NULL", true, false, []Gap{{Version: 2}}},
		{"lost, then replaced", converting(lost, orZero, false), "7", "0", true, false, []Gap{{Version: 2, Derived: true}}},
		{"converted, then lost", converting(total, nil, false), "7", "NULL", true, false, []Gap{{Version: 3}}},
	} {
		raw, err := Encode(nil, first[0], []datum.Value{datum.TextOf(c.stored)})
		if err != nil {
			t.Fatal(err)
		}
		decoder := NewDecoder(c.versions)
		r, err := decoder.Decode(namedTable("t"), raw)
		if err != nil {
			t.Fatal(err)
		}
		if got := r.Column(0).String(); got != c.want || r.Unknown(0) != c.unknown || r.HasUnknown() != c.unknown {
			t.Errorf("%s: the value is %s, unknown: %t", c.name, got, r.Unknown(0))
		}
		if err := r.CheckConversions(); (err != nil) != c.rejected {
			t.Errorf("%s: CheckConversions returns %v", c.name, err)
		}
		if got := Gaps(c.versions, c.versions[len(c.versions)-1].Columns[0].ID); !reflect.DeepEqual(got, c.gaps) {
			t.Errorf("%s: the gaps are %v, want %v", c.name, got, c.gaps)
		}
	}
}
