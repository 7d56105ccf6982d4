package prepare

import (
	"cmp"
	"context"
	"errors"
	"regexp"
	"strings"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/call/restart"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/write/privilege"
)

const (
	maxParams    = 65535
	decimalParam = "DECIMAL"
)

// modifiers matches the length or digits of a type, which do not apply to a parameter.
var modifiers = regexp.MustCompile(`\([\d, ]+\)`)

// paramTypes infers the types of the parameters that are not declared: from a cast, the column that
// is assigned, or the other operand. The default is TEXT.
func (p Preparer) paramTypes(ctx context.Context, piece parse.Piece, statement parse.Statement, declared []string) (types []string, err error) {
	if piece.Params() > maxParams {
		return nil, problem.New(problem.TooExpensive, "a statement can have at most %d parameters", maxParams)
	}
	types = append(append(types, declared...), make([]string, max(0, piece.Params()-len(declared)))...)
	in := inference{Preparer: p, known: map[string]string{"": ""}}
	if _, takes := statement.(parse.Take); privilege.Needs(statement) != 0 && !takes {
		if in.target, err = p.engine.Writes.TableOf(call.Statement{Call: p.Call, Text: piece.Text()}, statement); err != nil {
			return nil, err
		}
	}
	for _, u := range parse.ParamUses(piece) {
		if u.Number >= 1 && u.Number <= len(types) && types[u.Number-1] == "" {
			if types[u.Number-1], err = in.typeOfUse(ctx, u); err != nil {
				return nil, err
			}
		}
	}
	for i, t := range types {
		types[i] = modifiers.ReplaceAllString(strings.Replace(cmp.Or(t, datum.Text.String()), "HUGEINT", decimalParam, 1), "")
	}
	return types, nil
}

// inference finds the parameter types of one statement.
type inference struct {
	Preparer
	target *catalog.Table    // nil for a query
	known  map[string]string // types by query
}

// typeOfUse returns "" if the use has no type. The statement's own errors are reported later.
func (in inference) typeOfUse(ctx context.Context, u parse.ParamUse) (t string, err error) {
	if u.IsTarget() {
		return in.typeOfColumn(u), nil
	}
	query := strings.ReplaceAll(u.Query(), "pg_catalog.", "")
	t, known := in.known[query]
	if !known {
		if t, err = in.typeOf(ctx, query); errors.Is(err, restart.ErrCatalogChanged) {
			return "", err
		}
		in.known[query] = t
	}
	if t != "" && u.Depth > 0 {
		t += "[]"
	} else if u.Depth < 0 {
		t = strings.TrimSuffix(t, "[]")
	}
	return cmp.Or(u.Type, t), ctx.Err()
}

func (in inference) typeOfColumn(u parse.ParamUse) string {
	if in.target == nil {
		return ""
	}
	for _, c := range in.target.Schema().Columns {
		if strings.EqualFold(c.Name, u.Column) || u.Column == "" && u.Place == 0 && !c.Hidden {
			return c.Type.String()
		}
		if !c.Hidden {
			u.Place--
		}
	}
	return ""
}

// typeOf returns the type of the first column of a query without parameters.
func (p Preparer) typeOf(ctx context.Context, query string) (string, error) {
	c := *p.Call
	c.Params = nil
	columns, err := p.engine.Reads.Describe(ctx, &c, parse.Respelled(query))
	if err != nil {
		return "", err
	}
	return columns[0].Type, nil
}

// asParam converts a value to the type of a parameter. A DECIMAL keeps all its digits, and the
// statement itself converts values to types that no column can have.
func asParam(v datum.Value, name string) (datum.Value, error) {
	t, err := datum.ParseType(name)
	if err != nil || v.IsNull() {
		return v, nil //nolint:nilerr // see above
	}
	if name == decimalParam {
		whole, fraction, _ := strings.Cut(strings.TrimSpace(v.String()), ".")
		if digits := len(whole) + len(fraction); digits <= 38 && !strings.ContainsAny(whole+fraction, "eE") {
			t = datum.Type{Kind: datum.Decimal, Precision: 38, Scale: uint8(len(fraction))}
		}
	}
	return datum.Convert(v, t)
}

// samples returns a value of each type, with which a statement is planned. DuckDB folds expressions of
// NULL, which would lose their types.
func samples(types []string, preferred string) []datum.Value {
	values := make([]datum.Value, len(types))
	for i, name := range types {
		if element, ok := strings.CutSuffix(name, "[]"); ok {
			values[i] = datum.ListOf(samples([]string{element}, preferred))
			continue
		}
		if _, err := datum.ParseType(name); err != nil {
			continue
		}
		for _, text := range []string{preferred, "1", "2000-01-01", "00:00:00", "00000000-0000-0000-0000-000000000000"} {
			if v, err := asParam(datum.TextOf(text), name); err == nil {
				values[i] = v
				break
			}
		}
	}
	return values
}
