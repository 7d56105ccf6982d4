package schema

import (
	"maps"
	"regexp"
	"slices"

	"github.com/santhosh-tekuri/jsonschema/v6"
)

// conditions compares the keywords that apply a subschema to the whole value.
func (c *jsonComparer) conditions(r, w *jsonschema.Schema, at string) {
	if r.Not != nil && (w.Not == nil || !c.accepts(w.Not, r.Not)) {
		c.fault(at, `"not" excludes more values`)
	}
	if r.If == nil {
		return
	}
	if w.If == nil || !c.accepts(r.If, w.If) || !c.accepts(w.If, r.If) {
		c.fault(at, `the condition of "if" differs`)
		return
	}
	c.compare(r.Then, w.Then, at+"/then")
	c.compare(r.Else, w.Else, at+"/else")
}

// contains compares what some items of an array must match.
func (c *jsonComparer) contains(r, w *jsonschema.Schema, at string) {
	if r.Contains != nil && (w.Contains == nil || !c.accepts(r.Contains, w.Contains)) {
		c.fault(at, `"contains" is stricter`)
	}
}

// dependencies compares what the presence of a property requires, in the keywords of all drafts.
func (c *jsonComparer) dependencies(r, w *jsonschema.Schema, at string) {
	at += "/dependencies/"
	required, schemas := dependenciesOf(r)
	wasRequired, writtenSchemas := dependenciesOf(w)
	for _, name := range slices.Sorted(maps.Keys(required)) {
		for _, other := range required[name] {
			if !slices.Contains(wasRequired[name], other) && !slices.Contains(w.Required, other) {
				c.fault(at+name, "the property now requires %s", other)
			}
		}
	}
	for _, name := range slices.Sorted(maps.Keys(schemas)) {
		c.compare(schemas[name], writtenSchemas[name], at+name)
	}
}

func dependenciesOf(s *jsonschema.Schema) (map[string][]string, map[string]*jsonschema.Schema) {
	required, schemas := map[string][]string{}, map[string]*jsonschema.Schema{}
	maps.Copy(required, s.DependentRequired)
	maps.Copy(schemas, s.DependentSchemas)
	for name, dependency := range s.Dependencies {
		switch dependency := dependency.(type) {
		case []string:
			required[name] = dependency
		case *jsonschema.Schema:
			schemas[name] = dependency
		}
	}
	return required, schemas
}

// patterns compares patternProperties. Patterns are paired by their text. The properties of a pattern
// that only one schema has are additional properties for the other.
func (c *jsonComparer) patterns(r, w *jsonschema.Schema, at string) {
	for _, text := range patternsOf(r) {
		written, ok := w.PatternProperties[pattern(text)]
		if !ok {
			written = others(w.AdditionalProperties)
		}
		c.compare(r.PatternProperties[pattern(text)], written, at+"/patternProperties/"+text)
	}
	for _, text := range patternsOf(w) {
		if _, ok := r.PatternProperties[pattern(text)]; !ok {
			c.compare(others(r.AdditionalProperties), w.PatternProperties[pattern(text)], at+"/patternProperties/"+text)
		}
	}
}

func patternsOf(s *jsonschema.Schema) (all []string) {
	for p := range s.PatternProperties {
		all = append(all, p.String())
	}
	slices.Sort(all)
	return all
}

// undeclared returns the schema of a property that s does not list: that of the first pattern that
// matches its name, or that of additional properties. A pattern that Go cannot compile matches.
func (c *jsonComparer) undeclared(s *jsonschema.Schema, name string) *jsonschema.Schema {
	for _, text := range patternsOf(s) {
		if c.steps++; c.steps > maxSteps {
			break
		}
		if matches, err := regexp.MatchString(text, name); matches || err != nil {
			return s.PatternProperties[pattern(text)]
		}
	}
	return others(s.AdditionalProperties)
}
