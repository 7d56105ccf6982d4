package syntax

import (
	"slices"
	"strings"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/pgvalue"
	"kalamlog.dev/kalam/internal/sql/sqlquote"
	"kalamlog.dev/kalam/query/parse"
)

const (
	// sectionMarker is the message of a RAISE that begins each block with declarations.
	sectionMarker = "kalam:declare"
	// nextMarker follows RETURN NEXT. With it, a variable or nothing is an expression too.
	nextMarker = "ALL"
)

// declaration is an item of a DECLARE section.
type declaration struct {
	Variable
	typeName, value string // value is the default, or the query of a cursor
	alias           []string
	isCursor        bool
	noScroll        bool
	args            []declaration
}

// stubber reads the declarations of a body, and writes the text for pg_query with the same lines.
type stubber struct {
	text  string
	types Types
	token parse.Token

	out      strings.Builder
	copied   int
	seen     *Scope // all declarations so far, including those of blocks that have ended
	count    int
	sections [][]declaration
}

func (s *stubber) next() (passed parse.Token) {
	passed, s.token = s.token, parse.TokenAt(s.text, s.token.End)
	return passed
}

func (s *stubber) accept(words ...string) bool {
	ok := slices.ContainsFunc(words, s.token.Is) || slices.ContainsFunc(words, s.token.IsSymbol)
	if ok {
		s.next()
	}
	return ok
}

func (s *stubber) expect(words ...string) {
	if !s.accept(words...) {
		panic(unexpected(s.token))
	}
}

// until returns the text before the next token that passes a test, which becomes the current one.
func (s *stubber) until(test func(parse.Token) bool) string {
	if s.token.Kind == parse.TokenEnd || test(s.token) {
		panic(unexpected(s.token))
	}
	start := s.token.Start
	s.token = find(s.text, start, test)
	return s.text[start:s.token.Start]
}

func (s *stubber) replace(start, end int, with string) {
	s.out.WriteString(s.text[s.copied:start] + " " + with + " " + strings.Repeat("\n", strings.Count(s.text[start:end], "\n")))
	s.copied = end
}

// options reads the options that begin with #, and returns variable_conflict.
func (s *stubber) options() (conflict string) {
	for s.next(); s.accept("#"); {
		if s.accept("variable_conflict") {
			conflict = s.token.Name()
			s.expect("error", "use_variable", "use_column")
		} else {
			s.expect("print_strict_params", "option")
			s.expect("on", "off", "dump")
		}
	}
	return conflict
}

// stub returns the body within a block that declares the parameters.
func (s *stubber) stub(h Header) string {
	if !s.token.Is("declare") && !s.token.Is("begin") && !s.token.IsSymbol("<") {
		panic(unexpected(s.token))
	}
	s.out.WriteString("<<" + sqlquote.Ident(h.Name) + ">> DECLARE ")
	for _, p := range h.Params {
		s.out.WriteString(sqlquote.Ident(p.Names[0]) + " " + placeholder(p.Type) + "; ")
		for _, alias := range p.Names[1:] {
			s.out.WriteString(sqlquote.Ident(alias) + " ALIAS FOR " + sqlquote.Ident(p.Names[0]) + "; ")
		}
	}
	s.replace(0, s.token.Start, "BEGIN")
	var last parse.Token
	for begins := true; s.token.Kind != parse.TokenEnd; {
		if begins && s.accept("declare") {
			s.section()
		} else if begins && s.accept("return") && s.token.Is("next") {
			s.replace(s.token.End, s.token.End, nextMarker)
		}
		last = s.next()
		begins = symbols(";>")(last) || slices.ContainsFunc([]string{"begin", "then", "else", "loop"}, last.Is)
	}
	if s.out.WriteString(s.text[s.copied:] + "\n"); !last.IsSymbol(";") {
		s.out.WriteString(";")
	}
	return s.out.String() + "END"
}

// placeholder returns a type that pg_query treats like t.
func placeholder(t pgvalue.Type) string {
	switch {
	case t.IsRow():
		return "record"
	case t.OID == pgvalue.RefCursor:
		return "refcursor"
	}
	return "int"
}

// section reads the declarations before BEGIN.
func (s *stubber) section() {
	var all []declaration
	for !s.token.Is("begin") {
		if !s.accept("declare") {
			all = append(all, s.declaration())
			s.expect(";")
		}
	}
	s.sections = append(s.sections, all)
	s.replace(s.token.End, s.token.End, "RAISE '"+sectionMarker+"';")
}

func (s *stubber) named() (d declaration) {
	if d.Name = nameOf(s.token); d.Name == "" {
		panic(unexpected(s.token))
	}
	if s.count++; s.count > maxVariables {
		panic(invalid("54000", "a routine can declare at most %d variables", maxVariables))
	}
	d.Line = 1 + strings.Count(s.text[:s.next().Start], "\n")
	return d
}

func (s *stubber) declaration() declaration {
	d := s.named()
	switch {
	case s.accept("alias"):
		s.expect("for")
		if d.alias, _ = pathAt(s.until(symbols(";")), 0); d.alias == nil {
			panic(unexpected(s.token))
		}
		if v, _ := s.seen.Find(d.alias[len(d.alias)-1:]); v != nil {
			s.seen = s.seen.with("", d.Name, v)
		}
	case s.token.Is("no"), s.token.Is("scroll"), s.token.Is("cursor"):
		s.cursor(&d)
	default:
		d.Constant = s.accept("constant")
		s.typeOf(&d)
		if d.NotNull = s.accept("not"); d.NotNull {
			s.expect("null")
		}
		if s.accept(":"); s.accept("=", "default") {
			d.value = s.until(symbols(";"))
		}
	}
	return d
}

func (s *stubber) cursor(d *declaration) {
	d.isCursor, d.noScroll = true, s.accept("no")
	s.accept("scroll")
	s.expect("cursor")
	for s.accept("(", ",") {
		arg := s.named()
		s.typeOf(&arg)
		d.args = append(d.args, arg)
	}
	s.accept(")")
	s.expect("for", "is")
	d.value = s.until(symbols(";"))
}

// typeOf reads the type of d, and replaces it with a placeholder.
func (s *stubber) typeOf(d *declaration) {
	start := s.token.Start
	d.typeName = s.until(func(t parse.Token) bool {
		return symbols(";:=,)")(t) || t.Is("not") || t.Is("default") || t.Is("collate")
	})
	if s.accept("collate") && !slices.Contains([]string{"C", "POSIX", "default"}, s.next().Name()) {
		panic(failure{problem.New(problem.Unsupported, "the collation of variable %q is not supported", d.Name)})
	}
	if s.token.Kind == parse.TokenEnd {
		panic(unexpected(s.token))
	}
	t, err := resolve(d.typeName, s.seen, s.types)
	if err != nil && !strings.Contains(d.typeName, "%") { // otherwise it may name a label or a loop variable
		panic(failure{err})
	}
	s.seen = s.seen.with("", d.Name, &Variable{Type: t})
	s.replace(start, s.token.Start, placeholder(t))
}

// resolve returns the type of a declaration.
func resolve(text string, scope *Scope, types Types) (pgvalue.Type, error) {
	path, next := pathAt(text, 0)
	kind := parse.TokenAt(text, next.End)
	if path == nil || !next.IsSymbol("%") || parse.TokenAt(text, kind.End).Kind != parse.TokenEnd {
		return types.Named(text)
	}
	full := append([]string{"", ""}, path...)[len(path)-1:] // the last three parts
	switch v, fields := scope.Find(path); {
	case kind.Is("rowtype"):
		return types.Row(full[1], full[2])
	case kind.Is("type") && v != nil && len(fields) == 0:
		return v.Type, nil
	case kind.Is("type") && len(path) > 1:
		row, err := types.Row(full[0], full[1])
		if i := FieldIndex(row, full[2]); err == nil && i >= 0 {
			return row.Fields[i].Type, nil
		}
	}
	return pgvalue.Type{}, problem.New(problem.SyntaxError, "invalid type name %q", strings.TrimSpace(text))
}

// FieldIndex returns the place of a field in a row type, or -1.
func FieldIndex(t pgvalue.Type, name string) int {
	for i := range t.Fields {
		if t.Fields[i].Name == name {
			return i
		}
	}
	return -1
}
