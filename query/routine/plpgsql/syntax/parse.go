package syntax

import (
	"cmp"
	"errors"
	"strings"

	pg "github.com/pganalyze/pg_query_go/v6"
	"github.com/pganalyze/pg_query_go/v6/parser"
	"github.com/tidwall/gjson"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/pgvalue"
	"kalamlog.dev/kalam/internal/sql/sqlquote"
	"kalamlog.dev/kalam/query/parse"
)

// These limits bound the time of pg_query, which cannot be interrupted, and the depth of the tree.
const (
	maxBodyBytes = 4 << 20
	maxVariables = 2000
	maxNesting   = 200
)

// failure is the panic with which the functions of this package report an error to Parse.
type failure struct{ error }

func invalid(state, format string, args ...any) failure {
	return failure{problem.New(problem.SyntaxError, format, args...).WithState(state)}
}

func unexpected(t parse.Token) failure {
	if t.Kind == parse.TokenEnd {
		return invalid("42601", "syntax error at end of input")
	}
	return invalid("42601", "syntax error at or near %q", t.Text)
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(failure{err})
	}
	return v
}

// Parse parses a body in PL/pgSQL.
func Parse(h Header, body string, types Types) (f *Function, err error) {
	if len(body) > maxBodyBytes {
		return nil, problem.New(problem.TooExpensive, "the body of a routine can have at most %d MiB", maxBodyBytes>>20)
	}
	defer func() {
		value := recover()
		if failed, ok := value.(failure); ok {
			f, err = nil, failed.error
		} else if value != nil {
			panic(value)
		}
	}()
	f = &Function{Header: h}
	f.Found = f.add(Variable{Name: "found", Type: pgvalue.Builtin(pgvalue.Bool)})
	scope := f.declareParams(&Scope{name: "found", label: h.Name, variable: f.Found})
	s := stubber{text: must(hideAsOf(body)), types: types, seen: scope}
	f.Conflict = s.options()
	tree := must(parseStub(h, s.stub(h)))
	c := converter{Function: f, types: types, scope: scope, sections: s.sections}
	f.Body = c.function(tree)
	return f, nil
}

// ParseSQL splits a body in SQL into its statements.
func ParseSQL(h Header, body string) (*Function, error) {
	pieces, err := parse.SplitVerbatim(body)
	if err != nil {
		return nil, err
	}
	f := &Function{Header: h, Conflict: "use_column"}
	scope := f.declareParams(nil)
	for i, p := range pieces {
		source := Source{Static: scope.statement(p.Text())}
		s := Statement{Line: i + 1, Action: &Execute{Source: source, Discards: true}}
		if i == len(pieces)-1 && !h.Void {
			s.Action = &Result{source}
		}
		f.Body = append(f.Body, s)
	}
	return f, nil
}

func (f *Function) add(v Variable) *Variable {
	v.Slot = len(f.Variables)
	f.Variables = append(f.Variables, &v)
	return &v
}

func (f *Function) declareParams(s *Scope) *Scope {
	for _, p := range f.Params {
		v := f.add(Variable{Name: p.Names[0], Type: p.Type})
		for _, name := range p.Names {
			s = s.with(f.Name, name, v)
		}
		if p.In {
			f.Inputs = append(f.Inputs, v)
		}
		if p.Out {
			f.Outputs = append(f.Outputs, v)
		}
	}
	return s
}

// parserStates has the SQLSTATEs of pg_query's errors, which have only a message.
var parserStates = [][2]string{
	{"is declared CONSTANT", "22005"},
	{"must have a default value", "22004"},
	{"unrecognized exception condition", "42704"},
	{"does not exist", "42704"},
	{"in a non-SETOF function", "42804"},
	{"must be of type cursor", "42804"},
	{"must be a simple variable", "42804"},
	{"loop variable of loop over rows", "42804"},
	{"cannot return multiple rows", "0A000"},
}

func parseStub(h Header, stub string) (gjson.Result, error) {
	returns := "void"
	if h.Set {
		returns = "SETOF int"
	}
	tree, err := pg.ParsePlPgSqlToJSON("CREATE FUNCTION " + sqlquote.Ident(h.Name) + "() RETURNS " + returns + " LANGUAGE plpgsql AS " + sqlquote.String(stub))
	e, ok := errors.AsType[*parser.Error](err)
	if !ok {
		return gjson.Get(tree, "0.PLpgSQL_function"), err
	}
	p := problem.New(problem.SyntaxError, "%s", e.Message)
	p.Context = e.Context
	for _, s := range parserStates {
		if strings.Contains(e.Message, s[0]) {
			p.State = cmp.Or(p.State, s[1])
		}
	}
	return gjson.Result{}, p
}
