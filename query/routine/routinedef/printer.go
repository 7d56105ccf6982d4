package routinedef

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"kalamlog.dev/kalam/internal/sql/pgvalue"
	"kalamlog.dev/kalam/internal/sql/sqlquote"
	"kalamlog.dev/kalam/materializer/catalog"
)

// Printer prints a routine as pg_get_functiondef and its relatives do.
type Printer struct {
	*Routine
	Catalog *catalog.Catalog
	Ident   func(name string) string
	// BuiltinName returns the SQL name of a type that is built in.
	BuiltinName func(pgvalue.Type) string
	// TypeName returns the SQL name of a type that is not built in.
	TypeName func(namespace, name string) string
}

// Printer returns a Printer that quotes and qualifies all names.
func (r *Routine) Printer(c *catalog.Catalog) Printer {
	return Printer{r, c, sqlquote.Ident, pgvalue.Type.String, qualified}
}

// SQL returns the statement that creates r.
func (r *Routine) SQL(c *catalog.Catalog) string {
	return r.Printer(c).Create(qualified(r.Namespace, r.Name))
}

func qualified(namespace, name string) string {
	return sqlquote.Ident(namespace) + "." + sqlquote.Ident(name)
}

// Type returns the name of a type of the routine.
func (p Printer) Type(t Type) string {
	name := t.Builtin
	if name == "" {
		namespace, own, _ := p.Catalog.Used(p.Uses[t.Use])
		name = p.TypeName(namespace, own)
	} else if known := pgvalue.Named(name); known.OID != 0 {
		name = p.BuiltinName(known)
	}
	return name + when(t.List, "[]")
}

// InputTypes returns the types that identify the routine.
func (p Printer) InputTypes(separator string) string {
	var all []string
	for _, param := range p.Inputs() {
		all = append(all, p.Type(param.Type))
	}
	return strings.Join(all, separator)
}

// Arguments returns the parameter list.
func (p Printer) Arguments(defaults bool) string {
	var all []string
	for _, param := range p.Params {
		if param.Mode != Table {
			all = append(all, p.param(param)+when(defaults && param.Default != "", " DEFAULT "+param.Default))
		}
	}
	return strings.Join(all, ", ")
}

func (p Printer) param(param Param) string {
	mode := map[Mode]string{In: when(p.Procedure, "IN "), Out: "OUT ", InOut: "INOUT ", Variadic: "VARIADIC ", Table: ""}[param.Mode]
	if param.Name != "" {
		mode += p.Ident(param.Name) + " "
	}
	return mode + p.Type(param.Type)
}

// Returns returns what follows RETURNS, or "" for a procedure.
func (p Printer) Returns() string {
	var columns []string
	for _, param := range p.Params {
		if param.Mode == Table {
			columns = append(columns, p.param(param))
		}
	}
	if columns != nil {
		return "TABLE(" + strings.Join(columns, ", ") + ")"
	}
	return when(!p.Procedure, when(p.Set, "SETOF ")+p.Type(p.Result))
}

// Create returns the statement that creates the routine under an SQL name.
func (p Printer) Create(name string) string {
	lines := []string{
		"CREATE OR REPLACE " + strings.ToUpper(p.Noun()) + " " + name + "(" + p.Arguments(true) + ")",
		when(!p.Procedure, " RETURNS "+p.Returns()), " LANGUAGE " + p.Language, p.attributes(),
	}
	for _, s := range p.Settings {
		lines = append(lines, " SET "+p.Ident(s.Name)+" TO "+s.literals())
	}
	lines = append(lines, cmp.Or(p.AtomicBody(), "AS "+dollarQuoted(p.Noun(), p.Body)))
	return strings.Join(slices.DeleteFunc(lines, func(line string) bool { return line == "" }), "\n")
}

func (d *Definition) attributes() string {
	return strings.ToUpper(when(d.Volatility != Volatile, " "+string(d.Volatility))+when(d.Parallel != "", " PARALLEL "+d.Parallel)) +
		when(d.Strict, " STRICT") + when(d.Definer, " SECURITY DEFINER") + when(d.Leakproof, " LEAKPROOF") +
		when(d.Cost != 0, fmt.Sprint(" COST ", d.Cost)) + when(d.Rows != 0, fmt.Sprint(" ROWS ", d.Rows))
}

// AtomicBody returns the body as BEGIN ATOMIC, or "" if it was given as a string.
func (d *Definition) AtomicBody() string { return when(d.Atomic, "BEGIN ATOMIC\n"+d.Body+"END") }

var pathElement = regexp.MustCompile(`"((?:[^"]|"")*)"|([^,\s]+)`)

// literals returns the value as it follows SET name TO.
func (s Setting) literals() string {
	if s.Name != "search_path" || s.Value == "" {
		return sqlquote.String(s.Value)
	}
	all := s.Path()
	for i, name := range all {
		all[i] = sqlquote.String(name)
	}
	return strings.Join(all, ", ")
}

// Path returns the schemas in a value of search_path.
func (s Setting) Path() (all []string) {
	for _, m := range pathElement.FindAllStringSubmatch(s.Value, -1) {
		all = append(all, strings.ReplaceAll(m[1], `""`, `"`)+strings.ToLower(m[2]))
	}
	return all
}

func dollarQuoted(tag, text string) string {
	for n := 0; ; n = 2*n + 1 {
		if quote := "$" + tag + strings.Repeat("x", n); !strings.Contains(text, quote) {
			return quote + "$" + text + quote + "$"
		}
	}
}

func when(condition bool, text string) string {
	if condition {
		return text
	}
	return ""
}
