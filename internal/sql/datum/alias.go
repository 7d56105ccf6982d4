package datum

import (
	"fmt"
	"slices"
	"strings"

	"kalamlog.dev/kalam/internal/sql/sqlquote"
)

// Alias is the type with which a column was declared, if its values are held in another one: a domain,
// a composite type, or a built-in type of PostgreSQL such as inet or numeric(65,30). It is immutable.
type Alias struct {
	Namespace string       `json:"namespace,omitempty"` // empty for a built-in type
	Name      string       `json:"name"`
	Modifiers []int        `json:"modifiers,omitempty"`
	Fields    []AliasField `json:"fields,omitempty"` // of a composite type
	Domain    bool         `json:"domain,omitempty"`
	Base      *Alias       `json:"base,omitempty"` // of a domain, if its base type has an alias
}

// AliasField is a field of a composite type.
type AliasField struct {
	Name string `json:"name"`
	Type Type   `json:"type"`
}

// Normalize validates a text for a column whose type has an Alias, and returns its canonical form.
// Package pgvalue sets it while it is initialized. Apply calls it, so its results must not change.
var Normalize func(text string, t Type) (Value, error)

// SQL returns the quoted name with its modifiers.
func (a *Alias) SQL() string {
	if a.Namespace != "" {
		return sqlquote.Qualified(a.Namespace, a.Name)
	}
	if len(a.Modifiers) == 0 {
		return strings.ToUpper(a.Name)
	}
	if a.Name == "interval" {
		return strings.ToUpper(a.Name + IntervalModifier(a.Modifiers[0]).Suffix())
	}
	return strings.ToUpper(a.Name) + strings.NewReplacer("[", "(", " ", ",", "]", ")").Replace(fmt.Sprint(a.Modifiers))
}

// Is reports whether a and o, which may be nil, name the same type.
func (a *Alias) Is(o *Alias) bool {
	return a == o || a != nil && o != nil && a.Namespace == o.Namespace && a.Name == o.Name && slices.Equal(a.Modifiers, o.Modifiers)
}

// Domains returns the domain of t, followed by those on which it is based.
func (t Type) Domains() (all []*Alias) {
	for a := t.Alias; a != nil && a.Domain; a = a.Base {
		all = append(all, a)
	}
	return all
}

// WithoutDomain returns the base type of a domain, and other types unchanged.
func (t Type) WithoutDomain() Type {
	for t.Alias != nil && t.Alias.Domain {
		t.Alias = t.Alias.Base
	}
	return t
}

// IgnoresCase reports whether t is citext or a domain over it.
func (t Type) IgnoresCase() bool { return t.WithoutDomain().Alias.Is(&Alias{Name: "citext"}) }

// HasAlias reports whether t or its elements have an Alias.
func (t Type) HasAlias() bool { return t.Alias != nil || t.Elem != nil && t.Elem.HasAlias() }

// Map returns a copy of t in which f has replaced t and all types within it. f may modify the Alias.
func (t Type) Map(f func(Type) Type) Type {
	if t.Alias == nil {
		if t.Elem != nil {
			t.Elem = new(t.Elem.Map(f))
		}
		return f(t)
	}
	own := *t.Alias
	if own.Domain {
		t.Alias = own.Base
		t = t.Map(f)
		own.Base = t.Alias
	}
	own.Fields = slices.Clone(own.Fields)
	for i, field := range own.Fields {
		own.Fields[i].Type = field.Type.Map(f)
	}
	t.Alias = &own
	return f(t)
}

// Contains reports whether t or a type within it satisfies a test.
func (t Type) Contains(test func(Type) bool) (found bool) {
	t.Map(func(t Type) Type {
		found = found || test(t)
		return t
	})
	return found
}

// Mentions reports whether t or a type within it is the user-defined type with a name.
func (t Type) Mentions(namespace, name string) bool {
	return t.Contains(func(t Type) bool {
		return t.Enum.Is(&Enum{Namespace: namespace, Name: name}) || t.Alias.Is(&Alias{Namespace: namespace, Name: name})
	})
}

// Format returns the alias that determines the canonical texts of t or of its elements, or nil.
func (t Type) Format() *Alias {
	if t = t.Base().WithoutDomain(); t.Kind != Text || t.Alias == nil || t.Alias.Is(&Alias{Name: "varchar"}) || t.Alias.Is(&Alias{Name: "bpchar"}) {
		return nil
	}
	return t.Alias
}
