package schema

import (
	"fmt"
	"strings"

	"github.com/santhosh-tekuri/jsonschema/v6"
)

// rootURL is where a JSON Schema without $id is, so that relative names of others lead somewhere.
const rootURL = "registry:///schema.json"

// maxParts is how many objects a JSON Schema may consist of: the time to compile it grows with their
// square.
const maxParts = 10_000

func (s *Schema) parseJSON(imports []Import) error {
	doc, err := jsonschema.UnmarshalJSON(strings.NewReader(s.Text))
	if err != nil {
		return err
	}
	doc = canonicalNumbers(doc) // the values of enum and const are compared by their spelling
	if strings.Count(s.Text, "{") > maxParts {
		return fmt.Errorf("it has more than %d parts", maxParts)
	}
	c := jsonschema.NewCompiler()
	c.DefaultDraft(jsonschema.Draft7)
	c.UseLoader(importLoader(imports))
	c.UseRegexpEngine(func(text string) (jsonschema.Regexp, error) { return pattern(text), nil })
	if err = c.AddResource(rootURL, doc); err != nil {
		return err
	}
	if s.json, err = c.Compile(rootURL); err != nil {
		return err
	}
	s.Text = compact(s.Text)
	s.Identity, err = sortedJSON(s.Text)
	return err
}

// importLoader finds what a $ref names among the imports, and nowhere else: no file and no host.
type importLoader []Import

// Load implements jsonschema.URLLoader.
func (l importLoader) Load(url string) (any, error) {
	for _, i := range l {
		if url == i.Name || strings.HasSuffix(url, "/"+strings.TrimPrefix(i.Name, "/")) {
			return jsonschema.UnmarshalJSON(strings.NewReader(i.Text))
		}
	}
	return nil, fmt.Errorf("%s is not among the references", strings.TrimPrefix(url, "registry:///"))
}

// pattern is a regular expression that is compared, never matched: the dialect is JavaScript's, and
// Go's expressions lack some of it.
type pattern string

// MatchString implements jsonschema.Regexp.
func (pattern) MatchString(string) bool { return true }

// String implements jsonschema.Regexp.
func (p pattern) String() string { return string(p) }
