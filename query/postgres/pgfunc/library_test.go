package pgfunc

import (
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"kalamlog.dev/kalam/internal/sql/pgvalue"
	"kalamlog.dev/kalam/query/parse/sqltree"
)

func TestLibraryHasDifferentialCases(t *testing.T) {
	cases, err := os.ReadFile("../../../test/differential/testdata/functions.txt")
	if err != nil {
		t.Fatal(err)
	}
	words := regexp.MustCompile(`\w+|[-+*/<>=~!@#^&|?]+`).FindAllString(string(cases), -1)
	for _, s := range librarySignatures() {
		o := parseOverload(s)
		if !slices.Contains(words, o.name) {
			t.Errorf("functions.txt has no case for %s", s.Declaration)
		}
		for _, name := range append(o.params, o.result) {
			if pgvalue.Named(name).OID == 0 && !strings.HasPrefix(name, "any") {
				t.Errorf("%s has the unknown type %s", s.Declaration, name)
			}
		}
	}
}

// TestAllTemplatesParse translates a call of each overload. An invalid template panics.
func TestAllTemplatesParse(t *testing.T) {
	e := &Env{Zone: time.FixedZone("other", 3600)}
	e.overloads("")
	for name, all := range builtinOverloads.byName {
		for _, o := range all {
			c := Call{Name: name, Order: make([]Sort, 1)}
			for _, p := range o.params {
				if strings.HasPrefix(p, "any") {
					p = strings.Repeat("_", strings.Count(p, "anyarray")) + "int4"
				}
				c.Args = append(c.Args, Expr{Node: sqltree.Name.With("x"), Type: pgvalue.Named(p)})
			}
			var r Result
			if o.Emit == nil {
				r.Node = e.fillTemplate(o.Template, c)
			} else {
				r, _ = o.Emit(e, c)
			}
			if r.Node.Contains(func(n *sqltree.Node) bool { return n.Is(sqltree.Hole) }) {
				t.Errorf("%s is translated to %s", o.Declaration, r.Node)
			}
		}
	}
}
