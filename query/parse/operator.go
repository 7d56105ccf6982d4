package parse

import (
	"cmp"
	"math/big"
	"slices"
	"strings"

	pg "github.com/pganalyze/pg_query_go/v6"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/builtin"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/internal/sql/funckind"
	"kalamlog.dev/kalam/internal/sql/textsearch"
)

// operator translates A_Expr, the grammar's node for operators, IN, LIKE, BETWEEN, IS DISTINCT FROM
// and NULLIF.
func (t *translator) operator(e *pg.A_Expr) (expr.Node, error) {
	switch e.Kind {
	case pg.A_Expr_Kind_AEXPR_IN:
		return t.in(e)
	case pg.A_Expr_Kind_AEXPR_BETWEEN, pg.A_Expr_Kind_AEXPR_NOT_BETWEEN:
		return t.between(e)
	case pg.A_Expr_Kind_AEXPR_SIMILAR:
		return t.similar(e)
	case pg.A_Expr_Kind_AEXPR_OP:
		if e.Lexpr == nil {
			return t.prefix(e)
		}
		if op, ok := jsonbOperator(e.Name[0].GetString_().GetSval()); ok {
			sides, err := t.nodes([]*pg.Node{e.Lexpr, e.Rexpr})
			return expr.Call{Name: op.Function, Args: sides}, err
		}
	default:
	}
	op, err := t.operatorName(e)
	if err != nil {
		return nil, err
	}
	sides, err := t.nodes([]*pg.Node{e.Lexpr, e.Rexpr})
	if err != nil {
		return nil, err
	}
	switch {
	case e.Kind == pg.A_Expr_Kind_AEXPR_NULLIF:
		return expr.Call{Name: "nullif", Args: sides}, nil
	case op == "@@":
		return expr.Call{Name: textsearch.MatchFunction, Args: sides}, nil
	case op == "&&":
		return expr.Call{Name: "list_has_any", Args: sides}, nil
	case op == "@>":
		return expr.Call{Name: "list_has_all", Args: sides}, nil
	case op == "<@":
		return expr.Call{Name: "list_has_all", Args: []expr.Node{sides[1], sides[0]}}, nil
	case op == "~", op == "~*":
		return regexpMatch(op, sides), nil
	case op == "!~", op == "!~*":
		return expr.Unary{Op: "NOT", X: regexpMatch(op, sides)}, nil
	}
	return expr.Binary{Op: op, L: sides[0], R: sides[1]}, nil
}

// regexpMatch translates ~, which matches anywhere in a text, and ~*, which also ignores case.
func regexpMatch(op string, sides []expr.Node) expr.Node {
	if strings.HasSuffix(op, "*") {
		sides = append(sides, expr.Literal{Value: datum.TextOf("i")})
	}
	return expr.Call{Name: "regexp_matches", Args: sides}
}

// operatorName returns the name of a binary operator in package expr.
func (t *translator) operatorName(e *pg.A_Expr) (string, error) {
	path := names(e.Name)
	symbol := cmp.Or(t.replaced(int(e.Location)), path[len(path)-1])
	switch e.Kind {
	case pg.A_Expr_Kind_AEXPR_DISTINCT:
		return "IS DISTINCT FROM", nil
	case pg.A_Expr_Kind_AEXPR_NOT_DISTINCT:
		return "IS NOT DISTINCT FROM", nil
	case pg.A_Expr_Kind_AEXPR_NULLIF:
		return symbol, nil
	case pg.A_Expr_Kind_AEXPR_OP, pg.A_Expr_Kind_AEXPR_LIKE, pg.A_Expr_Kind_AEXPR_ILIKE:
		return t.symbol(e, symbol)
	case pg.A_Expr_Kind_AEXPR_OP_ANY, pg.A_Expr_Kind_AEXPR_OP_ALL:
		return t.quantified(e, symbol)
	default:
		return "", t.unsupported(e.Location, "operator %s of this kind is not supported here", symbol)
	}
}

// pattern returns word or its negation: the grammar gives LIKE the symbol ~~ and NOT LIKE the
// symbol !~~.
func pattern(word, symbol string) string {
	if strings.HasPrefix(symbol, "!") {
		return "NOT " + word
	}
	return word
}

func (t *translator) symbol(e *pg.A_Expr, symbol string) (string, error) {
	switch symbol {
	case "!=":
		return "<>", nil
	case "==":
		return "=", nil
	case "~~", "!~~":
		return pattern("LIKE", symbol), nil
	case "~~*", "!~~*":
		return pattern("ILIKE", symbol), nil
	case "+", "-", "*", "/", "//", "%", "||", "=", "<>", "<", "<=", ">", ">=", "->", "->>", "&", "|", "<<", ">>", "~", "!~", "~*", "!~*", "&&", "@>", "<@", "@@":
		return symbol, nil
	}
	return "", t.unknownOperator(e, symbol)
}

func (t *translator) prefix(e *pg.A_Expr) (expr.Node, error) {
	path := names(e.Name)
	symbol := path[len(path)-1]
	x, err := t.node(e.Rexpr)
	if err != nil {
		return nil, err
	}
	switch symbol {
	case "+", "~":
		return expr.Unary{Op: symbol, X: x}, nil
	case "-":
		if l, ok := x.(expr.Literal); ok {
			if v, ok := negate(l.Value); ok {
				return expr.Literal{Value: v}, nil
			}
		}
		return expr.Unary{Op: "-", X: x}, nil
	}
	return nil, t.unknownOperator(e, symbol)
}

// unknownOperator returns the error for an operator that package expr does not support. A SELECT
// may support it.
func (t *translator) unknownOperator(e *pg.A_Expr, symbol string) error {
	p := problem.New(problem.UnknownFunction, "operator %s does not exist", near(symbol)).WithReason(problem.UnknownOperator).At(t.at(e.Location))
	if builtin.FunctionKindOf(symbol) != "" {
		return p.Because(&funckind.SelectOnly{What: "operator " + symbol, Kind: funckind.Plain})
	}
	return p
}

// negate returns the negative of a numeric literal.
func negate(v datum.Value) (datum.Value, bool) {
	switch k := v.Kind(); {
	case k == datum.Integer || k == datum.BigInt:
		return bigLiteral(-v.Int()), true
	case k == datum.Double:
		return datum.FloatOf(datum.Double, -v.Float()), true
	case k == datum.Decimal:
		hi, lo, scale := v.DecimalParts()
		u := new(big.Int).Add(new(big.Int).Lsh(new(big.Int).SetUint64(hi), 64), new(big.Int).SetUint64(lo))
		if scale == 0 && u.Cmp(new(big.Int).Lsh(big.NewInt(1), 63)) == 0 {
			return datum.IntOf(datum.BigInt, -1<<63), true
		}
		lo, borrow := -lo, uint64(0)
		if lo != 0 {
			borrow = 1
		}
		return datum.DecimalOf(-hi-borrow, lo, scale), true
	}
	return v, false
}

func (t *translator) in(e *pg.A_Expr) (expr.Node, error) {
	x, err := t.node(e.Lexpr)
	if err != nil {
		return nil, err
	}
	list, err := t.nodes(e.Rexpr.GetList().GetItems())
	if err != nil {
		return nil, err
	}
	return expr.In{X: x, List: list, Not: names(e.Name)[0] == "<>"}, nil
}

func (t *translator) between(e *pg.A_Expr) (expr.Node, error) {
	x, err := t.node(e.Lexpr)
	if err != nil {
		return nil, err
	}
	bounds, err := t.nodes(e.Rexpr.GetList().GetItems())
	if err != nil {
		return nil, err
	}
	not := e.Kind == pg.A_Expr_Kind_AEXPR_NOT_BETWEEN
	return expr.Between{X: x, Low: bounds[0], High: bounds[1], Not: not}, nil
}

// similar translates SIMILAR TO, which the grammar turns into similar_to_escape(pattern). The
// pattern is a regular expression, as in DuckDB.
func (t *translator) similar(e *pg.A_Expr) (expr.Node, error) {
	args := e.Rexpr.GetFuncCall().GetArgs()
	if len(args) != 1 {
		return nil, t.unsupported(e.Location, "SIMILAR TO with ESCAPE is not supported")
	}
	sides, err := t.nodes([]*pg.Node{e.Lexpr, args[0]})
	if err != nil {
		return nil, err
	}
	match := expr.Call{Name: "regexp_full_match", Args: sides}
	if strings.HasPrefix(names(e.Name)[0], "!") {
		return expr.Unary{Op: "NOT", X: match}, nil
	}
	return match, nil
}

// quantified returns the name of a comparison with ANY or ALL elements of a list.
func (t *translator) quantified(e *pg.A_Expr, symbol string) (string, error) {
	op, err := t.symbol(e, symbol)
	switch {
	case err != nil:
		return "", err
	case !slices.Contains([]string{"=", "<>", "<", "<=", ">", ">="}, op):
		return "", t.unsupported(e.Location, "ANY and ALL need a comparison before them")
	case e.Kind == pg.A_Expr_Kind_AEXPR_OP_ALL:
		return op + " ALL", nil
	}
	return op + " ANY", nil
}
