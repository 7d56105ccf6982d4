package schema

import (
	"fmt"
	"maps"
	"math/big"
	"reflect"
	"slices"
	"strconv"

	"github.com/santhosh-tekuri/jsonschema/v6"
)

// jsonComparer finds out whether whatever is valid for a writer is valid for a reader. Where that
// cannot be told, as of two conditions, it takes what is not equal for incompatible.
type jsonComparer struct {
	faults []string
	open   map[[2]*jsonschema.Schema]bool // pairs that are being compared: schemas may contain themselves
	steps  int
}

// maxSteps bounds the comparisons: alternatives of alternatives multiply.
const maxSteps = 100_000

func jsonReads(reader, writer *jsonschema.Schema) []string {
	c := jsonComparer{open: map[[2]*jsonschema.Schema]bool{}}
	c.compare(reader, writer, "#")
	if c.steps > maxSteps {
		return []string{"the schemas are too complex to compare"}
	}
	return c.faults
}

func (c *jsonComparer) fault(at, format string, args ...any) {
	c.faults = append(c.faults, at+": "+fmt.Sprintf(format, args...))
}

// accepts reports whether a reader takes all that a writer writes, without noting faults.
func (c *jsonComparer) accepts(r, w *jsonschema.Schema) bool {
	before := len(c.faults)
	c.compare(r, w, "")
	ok := len(c.faults) == before
	c.faults = c.faults[:before]
	return ok
}

// behind follows references.
func behind(s *jsonschema.Schema) *jsonschema.Schema {
	for range 100 {
		if s == nil || s.Ref == nil {
			break
		}
		s = s.Ref
	}
	return s
}

// anything reports whether a schema, which may be missing, lets everything through.
func anything(s *jsonschema.Schema) bool {
	if s == nil {
		return true
	}
	if s.Bool != nil {
		return *s.Bool
	}
	return s.Ref == nil && s.Types == nil && s.Enum == nil && s.Const == nil && s.Not == nil && s.If == nil && len(s.AllOf)+len(s.AnyOf)+len(s.OneOf) == 0 &&
		len(s.Required)+len(s.Properties)+len(s.PatternProperties) == 0 && s.AdditionalProperties == nil && s.Items == nil && s.Items2020 == nil &&
		len(s.PrefixItems) == 0 && s.Minimum == nil && s.Maximum == nil && s.ExclusiveMinimum == nil && s.ExclusiveMaximum == nil && s.MultipleOf == nil &&
		s.MinLength == nil && s.MaxLength == nil && s.Pattern == nil && s.MinItems == nil && s.MaxItems == nil && !s.UniqueItems &&
		s.MinProperties == nil && s.MaxProperties == nil && s.PropertyNames == nil && s.Contains == nil &&
		len(s.Dependencies)+len(s.DependentRequired)+len(s.DependentSchemas) == 0
}

func (c *jsonComparer) compare(r, w *jsonschema.Schema, at string) {
	if c.steps++; c.steps > maxSteps {
		return
	}
	r, w = behind(r), behind(w)
	pair := [2]*jsonschema.Schema{r, w}
	if r == w || anything(r) || c.open[pair] || w != nil && w.Bool != nil && !*w.Bool {
		return
	}
	if r.Bool != nil {
		c.fault(at, "nothing is allowed any more")
		return
	}
	if w == nil {
		w = new(jsonschema.Schema)
	}
	c.open[pair] = true
	defer delete(c.open, pair)
	if c.alternatives(r, w, at) {
		return
	}
	c.types(r, w, at)
	c.values(r, w, at)
	c.bounds(r, w, at)
	if mayBe(w, "object") {
		c.object(r, w, at)
		c.patterns(r, w, at)
		c.dependencies(r, w, at)
		c.compare(r.PropertyNames, w.PropertyNames, at+"/propertyNames")
	}
	if mayBe(w, "array") {
		c.array(r, w, at)
		c.contains(r, w, at)
	}
	c.conditions(r, w, at)
}

// mayBe reports whether a schema lets values of a type through.
func mayBe(s *jsonschema.Schema, kind string) bool {
	return s.Types == nil || slices.Contains(s.Types.ToStrings(), kind)
}

// alternatives compares schemas that consist of others, and reports whether that was all there is to
// compare.
func (c *jsonComparer) alternatives(r, w *jsonschema.Schema, at string) bool {
	for _, part := range r.AllOf {
		c.compare(part, w, at+"/allOf")
	}
	if parts := slices.Concat(w.AnyOf, w.OneOf); len(parts) > 0 {
		for i, part := range parts { // whichever was written has to be read
			c.compare(r, part, at+"/"+strconv.Itoa(i))
		}
		return true
	}
	if parts := slices.Concat(r.AnyOf, r.OneOf); len(parts) > 0 {
		if !slices.ContainsFunc(parts, func(part *jsonschema.Schema) bool { return c.accepts(part, w) }) {
			c.fault(at, "none of the alternatives takes what was allowed")
		}
	}
	// what fulfils all parts of the writer's fulfils each
	return slices.ContainsFunc(w.AllOf, func(part *jsonschema.Schema) bool { return c.accepts(r, part) })
}

func (c *jsonComparer) types(r, w *jsonschema.Schema, at string) {
	if r.Types == nil {
		return
	}
	takes := r.Types.ToStrings()
	if w.Types == nil && w.Enum == nil && w.Const == nil {
		c.fault(at, "any type was allowed, and now %v", takes)
		return
	}
	if w.Types == nil {
		return // the values are compared
	}
	for _, kind := range w.Types.ToStrings() {
		if !slices.Contains(takes, kind) && (kind != "integer" || !slices.Contains(takes, "number")) {
			c.fault(at, "the type %s is not allowed any more", kind)
		}
	}
}

// valuesOf returns the only values that a schema allows, if it lists them.
func valuesOf(s *jsonschema.Schema) (all []any, listed bool) {
	if s.Const != nil {
		return []any{*s.Const}, true
	}
	if s.Enum != nil {
		return s.Enum.Values, true
	}
	return nil, false
}

func (c *jsonComparer) values(r, w *jsonschema.Schema, at string) {
	takes, listed := valuesOf(r)
	if !listed {
		if all, few := valuesOf(w); few && w.Types == nil {
			for _, v := range all {
				if r.Validate(v) != nil {
					c.fault(at, "the value %v is not allowed any more", v)
				}
			}
		}
		return
	}
	writes, few := valuesOf(w)
	if !few {
		c.fault(at, "the values are limited to %v", takes)
		return
	}
	for _, v := range writes {
		if !slices.ContainsFunc(takes, func(t any) bool { return reflect.DeepEqual(t, v) }) {
			c.fault(at, "the value %v is not allowed any more", v)
		}
	}
}

// bounds compares what limits a number or a length from below and from above.
func (c *jsonComparer) bounds(r, w *jsonschema.Schema, at string) {
	for _, b := range []struct {
		name  string
		r, w  *big.Rat
		lower bool
	}{
		{"minimum", r.Minimum, orElse(w.Minimum, w.ExclusiveMinimum), true},
		{"maximum", r.Maximum, orElse(w.Maximum, w.ExclusiveMaximum), false},
		{"exclusiveMinimum", r.ExclusiveMinimum, w.ExclusiveMinimum, true},
		{"exclusiveMaximum", r.ExclusiveMaximum, w.ExclusiveMaximum, false},
		{"minLength", rat(r.MinLength), rat(w.MinLength), true},
		{"maxLength", rat(r.MaxLength), rat(w.MaxLength), false},
		{"minItems", rat(r.MinItems), rat(w.MinItems), true},
		{"maxItems", rat(r.MaxItems), rat(w.MaxItems), false},
		{"minProperties", rat(r.MinProperties), rat(w.MinProperties), true},
		{"maxProperties", rat(r.MaxProperties), rat(w.MaxProperties), false},
	} {
		if b.r == nil {
			continue
		}
		if b.w == nil || b.lower && b.w.Cmp(b.r) < 0 || !b.lower && b.w.Cmp(b.r) > 0 {
			c.fault(at, "%s is stricter", b.name)
		}
	}
	if r.MultipleOf != nil && (w.MultipleOf == nil || !new(big.Rat).Quo(w.MultipleOf, r.MultipleOf).IsInt()) {
		c.fault(at, "multipleOf is stricter")
	}
	if r.Pattern != nil && (w.Pattern == nil || w.Pattern.String() != r.Pattern.String()) {
		c.fault(at, "the pattern differs")
	}
	if r.UniqueItems && !w.UniqueItems {
		c.fault(at, "items have to be unique")
	}
}

func orElse(a, b *big.Rat) *big.Rat {
	if a == nil {
		return b
	}
	return a
}

func rat(n *int) *big.Rat {
	if n == nil {
		return nil
	}
	return big.NewRat(int64(*n), 1)
}

// others returns the schema of what is not named, be it properties or items.
func others(v any) *jsonschema.Schema {
	switch v := v.(type) {
	case bool:
		return &jsonschema.Schema{Bool: &v}
	case *jsonschema.Schema:
		return v
	}
	return nil
}

func (c *jsonComparer) object(r, w *jsonschema.Schema, at string) {
	at += "/properties/"
	for _, name := range slices.Sorted(maps.Keys(r.Properties)) {
		if w.Properties[name] == nil {
			c.added(r.Properties[name], c.undeclared(w, name), at+name)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(w.Properties)) {
		if property := r.Properties[name]; property != nil {
			c.compare(property, w.Properties[name], at+name)
		} else if !c.accepts(c.undeclared(r, name), w.Properties[name]) {
			c.fault(at+name, "the property was removed, and additional properties do not allow its values")
		}
	}
	for _, name := range r.Required {
		if property := behind(r.Properties[name]); !slices.Contains(w.Required, name) && (property == nil || property.Default == nil) {
			c.fault(at+name, "the property is required now and has no default")
		}
	}
	c.compare(others(r.AdditionalProperties), others(w.AdditionalProperties), at+"*")
}

// added compares a property that only the reader names with what a writer may have put there.
func (c *jsonComparer) added(property, written *jsonschema.Schema, at string) {
	if anything(written) && !anything(property) {
		c.fault(at, "the property was added, and others of any type were allowed before: close the schema with additionalProperties")
		return
	}
	c.compare(property, written, at)
}

func (c *jsonComparer) array(r, w *jsonschema.Schema, at string) {
	at += "/items"
	first, rest := itemsOf(r)
	written, more := itemsOf(w)
	for i := range max(len(first), len(written)) {
		c.compare(itemAt(first, rest, i), itemAt(written, more, i), at+"/"+strconv.Itoa(i))
	}
	c.compare(rest, more, at)
}

// itemsOf returns the schemas of an array's first items, and that of the others.
func itemsOf(s *jsonschema.Schema) (first []*jsonschema.Schema, rest *jsonschema.Schema) {
	if s.Items2020 != nil || len(s.PrefixItems) > 0 {
		return s.PrefixItems, s.Items2020
	}
	if list, ok := s.Items.([]*jsonschema.Schema); ok {
		return list, others(s.AdditionalItems)
	}
	return nil, others(s.Items)
}

func itemAt(first []*jsonschema.Schema, rest *jsonschema.Schema, i int) *jsonschema.Schema {
	if i < len(first) {
		return first[i]
	}
	return rest
}
