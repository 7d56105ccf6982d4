package pgfunc

import (
	"cmp"
	"encoding/hex"
	"math"
	"regexp"
	"strconv"
	"strings"
	"time"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/pgvalue"
	"kalamlog.dev/kalam/query/parse/sqltree"
)

const maxDimensions = 6

func exprOf(oid uint32, n *sqltree.Node) Expr { return Expr{Node: n, Type: pgvalue.Builtin(oid)} }

func textLiteral(text string) Expr {
	return Expr{Node: sqltree.String.With(text), Type: pgvalue.Builtin(pgvalue.Text), Constant: &text}
}

// castAs applies Kalam's own cast.
func castAs(n *sqltree.Node, t pgvalue.Type) Expr {
	return Expr{Node: sqltree.Cast.With(t.Held.Plain().Declared(), n), Type: t}
}

func (x Expr) plain() *sqltree.Node { return cmp.Or(x.Bare, x.Node) }

// isSimple reports whether x is a column or a literal. A name or value with a parenthesis does not
// count, because stored definitions were translated that way.
func (x Expr) isSimple() bool {
	return !x.Node.Contains(func(n *sqltree.Node) bool {
		return n.Is(sqltree.Call) || len(n.Args) > 0 && !n.Is(sqltree.Path) || strings.ContainsRune(n.Text, '(')
	})
}

// integer returns the value of an integer constant.
func (x Expr) integer() (int, bool) {
	if x.Constant == nil {
		return 0, false
	}
	n, err := strconv.Atoi(*x.Constant)
	return n, err == nil
}

// current returns x with the type that another use of the same parameter has determined meanwhile.
func (x Expr) current() Expr {
	if x.Param != nil && x.Type.OID == pgvalue.Unknown {
		return Parameter(x.Bare, x.Param)
	}
	return x
}

// Number translates a numeric literal, which may have a sign.
func Number(text string) (Expr, error) {
	base, oid := 10, uint32(pgvalue.Numeric)
	if text = strings.ReplaceAll(text, "_", ""); strings.ContainsAny(text, "xXoObB") {
		base = 0
	}
	if n, err := strconv.ParseInt(text, base, 64); err == nil {
		if text, oid = strconv.FormatInt(n, 10), pgvalue.Int8; n == int64(int32(n)) {
			oid = pgvalue.Int4
		}
	}
	x, err := (&Env{Zone: time.UTC}).parseLiteral(text, pgvalue.Builtin(oid))
	if err != nil && base == 10 { // it has too many digits, and fails later unless it is converted to a float
		x, err = fitNumeric(sqltree.String.With(text), pgvalue.Builtin(oid), "exact"), nil
		x.Constant = &text
	}
	return x, err
}

// Unrounded converts a text to the numeric t, which has no declared scale. If t cannot hold the number, it fails
// unless package digits bypasses the cast.
func Unrounded(text *sqltree.Node, t pgvalue.Type) Expr { return implied(fitNumeric(text, t, "exact")) }

// longLiteral translates a number that no DECIMAL holds.
func longLiteral(v datum.Value) Expr {
	x := Unrounded(sqltree.String.With(v.OwnText()), pgvalue.Builtin(pgvalue.Numeric))
	x.Constant = new(v.OwnText())
	return x
}

// Parameter translates a parameter such as $1, which becomes Bare. Its type may still be unknown.
func Parameter(name *sqltree.Node, t *pgvalue.Type) Expr {
	x := castAs(name, t.Packed())
	x.Type.Domain = nil
	if baseOf(*t).OID == pgvalue.Numeric {
		x = fitNumeric(name, withBase(*t, numericOf(maxDigits, inputScale, true)), "exact")
	}
	x.Bare, x.Param = name, t
	return x
}

// convertLiteral gives a type to a value that has none.
func (e *Env) convertLiteral(x Expr, to pgvalue.Type) (Expr, error) {
	reader := e
	if s := e.LiteralStyle; s != nil {
		reader = &Env{Zone: s.Zone, Notation: s.Notation, Functions: e.Functions}
	}
	fixes := e.Clock != nil && x.Constant != nil && isRelative(*x.Constant, to)
	if fixes {
		*x.Constant = atTime(*x.Constant, to, e.Clock().In(cmp.Or(reader.Zone, time.UTC)))
	}
	y, err := reader.castFromText(x, to)
	if fixes && y.Constant != nil {
		*x.Constant = *y.Constant
	}
	if e.OnInstant != nil && x.Constant != nil && y.Constant != nil && baseOf(to).Subtype().OID == pgvalue.TimestampTZ {
		e.OnInstant(x.Constant, *y.Constant)
	}
	if e.OnTime != nil && x.Constant != nil && y.Constant != nil && needsSettings(*x.Constant, to) {
		e.OnTime(x.Constant, *y.Constant)
	}
	return y, err
}

// needsSettings reports whether the settings of a session can affect the value of a literal.
func needsSettings(text string, t pgvalue.Type) bool {
	t = baseOf(t).Subtype()
	return oneOf(t, pgvalue.Date, pgvalue.Timestamp, pgvalue.TimestampTZ, pgvalue.TimeTZ) ||
		t.OID == pgvalue.Interval && strings.Contains(text, "-")
}

// parseLiteral translates a constant of a type without modifier.
func (e *Env) parseLiteral(text string, t pgvalue.Type) (Expr, error) {
	if isNow(text, t) {
		return e.convertTime(exprOf(pgvalue.TimestampTZ, sqltree.Fill("now()")), t), nil
	}
	if isRelative(text, t) {
		at := relativeDay.FindStringIndex(text)
		return e.onRelativeDay(text[at[0]:at[1]], text[:at[0]]+" "+text[at[1]:], t)
	}
	if t.IsArray() && !isVectorType(t) { // the text decides on the dimensions
		braces := strings.Count(text[:len(text)-len(strings.TrimLeft(text, "{ \t\r\n"))], "{")
		t = baseOf(t).Array()
		for range min(braces, maxDimensions) - 1 {
			t = t.Array()
		}
	}
	v, err := pgvalue.Style{Zone: e.Zone, Notation: e.Notation}.ParseText(text, t)
	if err != nil {
		return Expr{}, err
	}
	if v.IsLong() {
		return longLiteral(v), nil
	}
	if _, err := datum.WithoutOwnDigits(v); err != nil {
		return Expr{}, problem.New(problem.OutOfRange, "an element of a numeric array has more than %d digits", maxDigits)
	}
	t = typeOfLiteral(v, t)
	node := spellValue(v, baseOf(t))
	x := castAs(node, t)
	switch k := v.Kind(); {
	case k == datum.Bool, k == datum.Text && t.Held.Enum == nil, k == datum.Integer && v.Int() != math.MinInt32:
		x.Node, x.Bare = node, node
	case k.IsInteger(), k == datum.Text, k == datum.UUID, k == datum.Decimal && t.Held.Precision < narrowDigits:
		x.Bare = node
	}
	x.Constant = new(string(pgvalue.AppendText(nil, v, &t, e.Zone)))
	return x, nil
}

var relativeDay = regexp.MustCompile(`(?i)\b(?:yesterday|today|tomorrow)\b`)

func isNow(text string, t pgvalue.Type) bool {
	return categoryOf(t) == 'D' && strings.EqualFold(strings.TrimSpace(text), "now")
}

// isRelative reports whether the value of a literal depends on the current time.
func isRelative(text string, t pgvalue.Type) bool {
	return isNow(text, t) || oneOf(t, pgvalue.Date, pgvalue.Timestamp, pgvalue.TimestampTZ) && relativeDay.MatchString(text)
}

// atTime returns the text that a relative literal stands for at a time.
func atTime(text string, t pgvalue.Type, now time.Time) string {
	const timeOfDay = "15:04:05.999999-07:00"
	switch {
	case oneOf(t, pgvalue.Time, pgvalue.TimeTZ):
		return now.Format(timeOfDay)
	case isNow(text, t):
		return now.Format(time.DateOnly + " " + timeOfDay)
	}
	return relativeDay.ReplaceAllStringFunc(text, func(word string) string {
		return now.AddDate(0, 0, map[string]int{"yesterday": -1, "tomorrow": 1}[strings.ToLower(word)]).Format(time.DateOnly)
	})
}

// onRelativeDay translates a constant that has a word for its date. rest has its other fields.
func (e *Env) onRelativeDay(word, rest string, t pgvalue.Type) (Expr, error) {
	if _, err := (pgvalue.Style{Zone: e.Zone, Notation: e.Notation}).ParseText("2000-01-01 "+rest, t); err != nil {
		return Expr{}, err
	}
	day := e.convertTime(exprOf(pgvalue.TimestampTZ, sqltree.Fill("now()")), pgvalue.Builtin(pgvalue.Date))
	if days := map[string]string{"yesterday": "-", "tomorrow": "+"}[strings.ToLower(word)]; days != "" {
		day.Node = infix(day.Node, days, sqltree.Int(1))
	}
	if strings.TrimSpace(rest) == "" {
		return e.convertTime(day, t), nil
	}
	return e.castFromText(exprOf(pgvalue.Text, sqltree.Fill("(CAST($1 AS TEXT) || $2)", day.Node, sqltree.String.With(" "+rest))), t)
}

// typeOfLiteral gives t the digits and dimensions of v.
func typeOfLiteral(v datum.Value, t pgvalue.Type) pgvalue.Type {
	if v.Kind() == datum.Decimal {
		whole, fraction, _ := strings.Cut(strings.TrimLeft(v.String(), "-0"), ".")
		return numericOf(max(len(whole), 1)+len(fraction), len(fraction), false)
	}
	if v.Kind() != datum.List || isVectorType(t) {
		return t
	}
	var elements []pgvalue.Type
	for _, item := range v.List() {
		if !item.IsNull() {
			elements = append(elements, typeOfLiteral(item, baseOf(t)))
		}
	}
	if elements == nil {
		return baseOf(t).Array()
	}
	return covering(elements).Array()
}

// spellValue returns an expression that Kalam's cast converts to v.
func spellValue(v datum.Value, base pgvalue.Type) *sqltree.Node {
	switch k, text := v.Kind(), v.String(); {
	case k == datum.Null, k == datum.Bool:
		return sqltree.Constant.With(text)
	case k.IsInteger(), k == datum.Decimal && base.Held.Precision < narrowDigits:
		if text[0] == '-' {
			return sqltree.Group.Of(sqltree.Constant.With(text))
		}
		return sqltree.Constant.With(text)
	case k == datum.Blob:
		return sqltree.String.With(`\x` + hex.EncodeToString([]byte(v.Str())))
	case k == datum.List && len(v.List()) > 0:
		items := make([]*sqltree.Node, len(v.List()))
		for i, item := range v.List() {
			items[i] = spellValue(item, base)
		}
		return sqltree.Array.Of(items...)
	default:
		return sqltree.String.With(text)
	}
}
