package datum

import (
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/sqlquote"
)

// Limits of an enum.
const (
	maxLabels     = 1000
	maxLabelBytes = 63
)

// Enum is an enumerated type. Its values have the kind Text, so only code that validates or sorts
// them needs the type. It is immutable.
//
// An Enum whose Labels are nil is an unresolved name, and may lack Namespace. Compile resolves it
// against the types of the fields, so a stored expression needs no change when a label is added.
type Enum struct {
	Namespace string    `json:"namespace"`
	Name      string    `json:"name"`
	Labels    []string  `json:"labels"` // in sort order
	Ranks     []float64 `json:"ranks"`  // ascending; a label keeps its rank when others are added

	RenamedFrom string `json:"renamed_from,omitempty"` // its previous qualified name

	Position int `json:"-"` // of an unresolved name in its statement
}

// NewEnum returns an enum with the given labels.
func NewEnum(namespace, name string, labels []string) (e *Enum, err error) {
	e = &Enum{Namespace: namespace, Name: name, Labels: []string{}}
	for i := 0; i < len(labels) && err == nil; i++ {
		e, err = e.WithLabel(labels[i], i)
	}
	return e, err
}

// WithLabel returns a copy of e that has a new label at index i.
func (e *Enum) WithLabel(label string, i int) (*Enum, error) {
	rank := 1.0
	switch n := len(e.Labels); {
	case slices.Contains(e.Labels, label):
		return nil, problem.New(problem.DuplicateObject, "enum label %q already exists", label)
	case len(label) > maxLabelBytes:
		return nil, problem.New(problem.InvalidDefinition, "enum label %q is longer than %d bytes", problem.Shorten(label), maxLabelBytes)
	case n == maxLabels:
		return nil, problem.New(problem.InvalidDefinition, "an enum can have at most %d labels", maxLabels)
	case n == 0:
	case i == n:
		rank = e.Ranks[n-1] + 1
	case i == 0:
		rank = e.Ranks[0] - 1
	default:
		rank = (e.Ranks[i-1] + e.Ranks[i]) / 2
	}
	if slices.Contains(e.Ranks, rank) {
		return nil, problem.New(problem.InvalidDefinition, "too many labels have been inserted at this position of enum %s", e)
	}
	next := *e
	next.Labels, next.Ranks = slices.Insert(slices.Clone(e.Labels), i, label), slices.Insert(slices.Clone(e.Ranks), i, rank)
	return &next, nil
}

// String returns the name for messages.
func (e *Enum) String() string { return strings.TrimPrefix(e.Namespace+"."+e.Name, ".") }

// SQL returns the quoted name.
func (e *Enum) SQL() string { return sqlquote.Qualified(e.Namespace, e.Name) }

// DuckName returns the name of the type in DuckDB, where each set of labels is a separate type.
func (e *Enum) DuckName() string {
	sum := sha256.Sum256(appendEnum(nil, e))
	return fmt.Sprintf("%s#%x", e, sum[:12])
}

// Is reports whether e and o, which may be nil, are versions of the same type.
func (e *Enum) Is(o *Enum) bool {
	return e == o || e != nil && o != nil && e.Name == o.Name && e.Namespace == o.Namespace
}

// HoldsAs reports whether t has the same values as old, apart from widths, aliases and a renamed enum.
func (t Type) HoldsAs(old Type) bool {
	if e, o := t.BaseEnum(), old.BaseEnum(); e != nil && o != nil && e.RenamedFrom == o.String() && slices.Equal(e.Labels, o.Labels) && slices.Equal(e.Ranks, o.Ranks) {
		t = t.WithEnum(o)
	}
	return t.Plain().Equal(old.Plain())
}

// Unknown returns the error for a name that cannot be resolved.
func (e *Enum) Unknown() *problem.Error { return problem.As(unknownType(e.String())).At(e.Position) }

func (e *Enum) check(label Value) (Value, error) {
	if !slices.Contains(e.Labels, label.str) {
		return Value{}, problem.New(problem.InvalidValue, "invalid input value for enum %s: %q", e, problem.Shorten(label.str))
	}
	return label, nil
}

// BaseEnum returns the enum of t or of its innermost elements, or nil.
func (t Type) BaseEnum() *Enum { return t.Base().Enum }

// Base returns the type of the innermost elements of a list, or t if it is not a list.
func (t Type) Base() Type {
	for t.Elem != nil {
		t = *t.Elem
	}
	return t
}

// WithEnum returns t with e as the type of its innermost elements. If e is nil, that type is TEXT.
func (t Type) WithEnum(e *Enum) Type {
	if t.Elem != nil {
		return ListType(t.Elem.WithEnum(e))
	}
	return Type{Kind: Text, Enum: e}
}

// Ranked returns a value for which Compare gives the order of v in type t. It replaces the labels of
// an enum by their ranks.
func (t Type) Ranked(v Value) Value {
	switch {
	case v.kind == Text && t.Enum != nil:
		if i := slices.Index(t.Enum.Labels, v.str); i >= 0 {
			return FloatOf(Double, t.Enum.Ranks[i])
		}
		return FloatOf(Double, maxLabels+1) // it was added after t was read
	case v.kind == List && t.BaseEnum() != nil:
		ranks := make([]Value, len(*v.list))
		for i, e := range *v.list {
			ranks[i] = t.Elem.Ranked(e)
		}
		return ListOf(ranks)
	}
	return v
}

// Comparer returns the function that orders the values of type t.
func (t Type) Comparer() func(a, b Value) int {
	if t.BaseEnum() == nil {
		return Compare
	}
	return func(a, b Value) int { return Compare(t.Ranked(a), t.Ranked(b)) }
}

// enumTag takes the place of the kind in the encoding of an enum type.
const enumTag Kind = 199

// appendEnum encodes the name and the labels of e as values. The labels are NULL if e is unresolved.
func appendEnum(dst []byte, e *Enum) []byte {
	dst = AppendValue(AppendValue(dst, TextOf(e.Namespace)), TextOf(e.Name))
	if e.Labels == nil {
		return AppendValue(dst, Value{})
	}
	labels := make([]Value, len(e.Labels))
	for i, label := range e.Labels {
		labels[i] = TextOf(label)
	}
	return AppendValue(dst, ListOf(labels))
}

func (d *Decoder) enum() Type {
	text := func(v Value) string {
		if v.kind != Text {
			d.Fail()
		}
		return v.str
	}
	e := &Enum{Namespace: text(d.Value(0)), Name: text(d.Value(0))}
	if labels := d.Value(0); labels.kind == List {
		e.Labels = []string{}
		for i, label := range *labels.list {
			e.Labels, e.Ranks = append(e.Labels, text(label)), append(e.Ranks, float64(i+1))
		}
	} else if labels.kind != Null {
		d.Fail()
	}
	return Type{Kind: Text, Enum: e}
}

// IsBuiltinType reports whether Kalam or DuckDB has a type of this name, so that no enum can have it.
func IsBuiltinType(name string) bool {
	name = strings.ToLower(name)
	_, ok := kindOfName(name)
	return ok || slices.Contains(strings.Fields(`array bignum bigserial bit bitstring enum geometry hugeint int1 int128 integral list
		map null oid row serial smallserial struct time_ns timestamp_ms timestamp_ns timestamp_s timestamptz_ns timetz tinyint tuple
		ubigint uhugeint uint128 uint16 uint32 uint64 uint8 uinteger union usmallint utinyint varbit variant varint`), name)
}
