package duckerror

import (
	"regexp"
	"slices"
	"strings"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/suggest"
	"kalamlog.dev/kalam/query/duck"
)

// phrase maps a DuckDB error message to a Kalam error. In message and hint, $1 expands to the first
// capture group of match. What message quotes first is the Subject of the error.
type phrase struct {
	match         *regexp.Regexp
	code          problem.Code
	message, hint string
}

const notComparable = `$1 and $2 cannot be compared`

// phrases are tried in order.
var phrases = []phrase{
	{
		regexp.MustCompile(`^Ambiguous reference to (?:column name|table) "(.+?)" \(use: ["'](.+?)["'] or ["'](.+?)["']`), problem.Ambiguous,
		`column "$1" is ambiguous`, `write $2 or $3`,
	},
	{regexp.MustCompile(`^Column "(.+)" does not exist on (left|right) side of join`), problem.UnknownColumn, `column "$1" does not exist on the $2 side of the join`, ""},
	{
		regexp.MustCompile(`^column "?(.+?)"? must appear in the GROUP BY clause`), problem.Grouping,
		`column "$1" must appear in GROUP BY or within an aggregate`, `add it to GROUP BY, or use any_value($1) if any will do`,
	},
	{regexp.MustCompile(`^WHERE clause cannot contain aggregates`), problem.Grouping, `WHERE cannot contain aggregates`, `HAVING is for conditions over groups`},
	{regexp.MustCompile(`^(\S.*) clause cannot contain aggregates`), problem.Grouping, `$1 cannot contain aggregates`, ""},
	{
		regexp.MustCompile(`^(\S.*) clause cannot contain window functions`), problem.Grouping, `$1 cannot contain window functions`,
		`QUALIFY is for conditions over them`,
	},
	{regexp.MustCompile(`^(aggregate function calls cannot .*)`), problem.Grouping, `$1`, ""},
	{
		regexp.MustCompile(`^(GROUP|ORDER)(?: BY)? term out of range - should be between 1 and (\d+)`), problem.UnknownColumn,
		`the number in $1 BY names no column of the select list`, `that has $2`,
	},
	{regexp.MustCompile(`(?s)^Could not convert string '(.*)' to "?([^\s."]+\.[^\s"]+)`), problem.InvalidValue, `invalid input value for enum $2: "$1"`, ""},
	{regexp.MustCompile(`^Could not convert string ['"](there is no (?:square root|logarithm) of [a-z ]+)['"]`), problem.OutOfRange, `$1`, ""},
	{
		regexp.MustCompile(`(?s)^Could not convert string ['"](.*)['"] to (\w+(?:\(\d+,\d+\))?)`), problem.InvalidValue, `"$1" is not a valid $2`, "",
	},
	{
		regexp.MustCompile(`^Type \S+ with value (.+) can't be cast because the value is out of range for the destination type (\S+)`), problem.OutOfRange,
		`$1 is out of the range of $2`, "",
	},
	{regexp.MustCompile(`(?s)^(".*" is not a valid (?:DATE|TIMESTAMP|TIMESTAMPTZ): the year comes first and needs four digits)`), problem.InvalidValue, `$1`, `write it as YYYY-MM-DD`},
	{regexp.MustCompile(`(?s)^invalid date field format: "(.*?)"|^date field value out of range: "(.*?)"`), problem.InvalidValue, `"$1$2" is not a valid DATE`, `write it as YYYY-MM-DD`},
	{
		regexp.MustCompile(`(?s)^(?:invalid )?timestamp field (?:format|value out of range): "(.*?)"`), problem.InvalidValue,
		`"$1" is not a valid TIMESTAMP`, `write it as YYYY-MM-DD HH:MM:SS[.ffffff]`,
	},
	{regexp.MustCompile(`(?s)^(?:invalid )?time field (?:format|value out of range): "(.*?)"`), problem.InvalidValue, `"$1" is not a valid TIME`, `write it as HH:MM:SS[.ffffff]`},
	{
		regexp.MustCompile(`^Cannot compare values of type (.+) and (?:type )?(.+?)(?: in .*)? - an explicit cast is required`), problem.TypeMismatch,
		notComparable, `cast one of them: CAST(... AS $2)`,
	},
	{
		regexp.MustCompile(`^Cannot extract field '(.+?)' from expression "(.+?)" because it is not`), problem.UnknownColumn,
		`column "$2" has no field "$1"`, `if $2 is meant to be a table, it is not part of this query`,
	},
	{regexp.MustCompile(`^Chained comparisons are not supported`), problem.SyntaxError, `a comparison cannot be compared again`, `join conditions with AND and OR, not with && and ||`},
	{regexp.MustCompile(`^SELECT clause without selection list`), problem.SyntaxError, `SELECT does not say what to select`, `SELECT * takes all columns`},
	{regexp.MustCompile(`^Subquery returns (\d+) columns - expected (\d+)`), problem.SyntaxError, `a subquery here gives $1 columns and should give $2`, ""},
	{regexp.MustCompile(`^Overflow in (\w+) of (\S+) \((.+)\)`), problem.OutOfRange, `$3 is out of the range of $2`, ""},
	{
		regexp.MustCompile(`^Cannot (?:combine types|mix values of type) (?:of )?(.+) and (.+?)(?: in .*)? - an explicit cast is required`), problem.TypeMismatch,
		`$1 and $2 cannot be combined`, `cast one of them: CAST(... AS $2)`,
	},
	{
		regexp.MustCompile(`^More than one row returned by a subquery`), problem.Cardinality,
		`a subquery that stands for a value returned more than one row`, `narrow it, or compare with IN`,
	},
	{regexp.MustCompile(`specifier "(.*)" not recognized`), problem.InvalidValue, `"$1" is no part of a date or time`, `year, month, week, day, hour, minute and second are`},
	{regexp.MustCompile(`^Set operations can only apply`), problem.SyntaxError, `the queries of UNION, INTERSECT and EXCEPT must have the same number of columns`, ""},
	{regexp.MustCompile(`^errhint NOT IMPLEMENTED`), problem.SyntaxError, `LIMIT takes one number`, `write LIMIT 10 OFFSET 5`},
	{regexp.MustCompile(`^LIMIT/OFFSET cannot be negative`), problem.InvalidValue, `LIMIT and OFFSET cannot be negative`, ""},
	{
		regexp.MustCompile(`(?i)^(?:failed to (?:allocate|offload|pin)|could not allocate|Out of Memory)`), problem.OutOfMemory,
		`the query needs more memory than there is`, `narrow it; limits.query_memory and limits.query_spill bound what all queries take together`,
	},
	{regexp.MustCompile(`(?i)^Type with name "?(.+?)"? does not exist`), problem.UnknownType, `type "$1" does not exist`, ""},
}

// A query can imitate the error of a function with error(), so only harmless codes and classes of
// SQLSTATEs are accepted.
var (
	functionErrors = []problem.Code{
		problem.InvalidValue, problem.OutOfRange, problem.TypeMismatch, problem.TooExpensive, problem.Unsupported,
		problem.DivisionByZero, problem.InvalidParameter, problem.Cardinality,
	}
	functionState = regexp.MustCompile(`^((0A|21|22|39|3D|3F|42|54)[0-9A-Z]{3}|23502|23514)?$`)
	raisedState   = regexp.MustCompile(`^[0-9A-Z]{5}$`) // any user can RAISE any of them
)

// reword returns the Kalam error that replaces a DuckDB message, or nil if there is no translation.
func reword(message string) *problem.Error {
	if own, ok := strings.CutPrefix(message, duck.OwnError); ok {
		code, text, _ := strings.Cut(own, ": ")
		code, state, _ := strings.Cut(code, " ")
		isRaised := problem.Code(code) == problem.Raised && raisedState.MatchString(state)
		if isRaised || slices.Contains(functionErrors, problem.Code(code)) && functionState.MatchString(state) {
			return problem.New(problem.Code(code), "%s", text).WithState(state)
		}
	}
	for _, w := range phrases {
		m := w.match.FindStringSubmatchIndex(message)
		if m == nil {
			continue
		}
		fill := func(template string) string { return string(w.match.ExpandString(nil, template, message, m)) }
		p := problem.New(w.code, "%s", fill(w.message)).About(fill(nameIn(w.message, 1)))
		if w.message == notComparable && fill("$2") == "TEXT" {
			p.Reason, p.Subject = problem.ComparedWithText, fill("$1")
		}
		if w.code == problem.Ambiguous && message[m[4]:m[5]] == message[m[6]:m[7]] {
			return p.WithHint("each table needs a name of its own: FROM t AS a, t AS b")
		}
		if w.code == problem.UnknownType {
			return p.WithHint("%s", meantType(message[m[2]:m[3]]))
		}
		if w.code == problem.TypeMismatch && isDay(message[m[2]:m[3]]) && strings.Contains(message[m[4]:m[5]], "INTEGER") {
			return p.WithHint("a day is written in quotes: '2024-01-31'")
		}
		return p.WithHint("%s", fill(w.hint))
	}
	return nil
}

func isDay(typeName string) bool {
	return typeName == "DATE" || strings.HasPrefix(typeName, "TIMESTAMP")
}

// meantType returns the hint for a type that does not exist.
func meantType(name string) string {
	if near := suggest.Closest(name, datum.TypeNames()); near != "" {
		return "did you mean " + strings.ToUpper(near) + "?"
	}
	return ""
}

// noFunction returns the error for a function or operator that does not accept the given argument
// types.
func noFunction(message, candidates string) *problem.Error {
	call := strings.TrimSuffix(strings.TrimPrefix(message, "No function matches the given name and argument types '"), "'")
	return notTaking(call, candidates)
}

// noChoice returns the error for a call that DuckDB considers ambiguous, usually because its
// arguments are strings.
func noChoice(message, candidates string) *problem.Error {
	_, rest, _ := strings.Cut(message, `function call "`)
	call, _, _ := strings.Cut(rest, `". In order`)
	return notTaking(call, candidates)
}

func notTaking(call, candidates string) *problem.Error {
	name, arguments, _ := strings.Cut(strings.TrimSuffix(call, ")"), "(")
	return wrongArguments(name, arguments, candidates).WithReason(problem.WrongArguments).About(arguments)
}

func wrongArguments(name, arguments, candidates string) *problem.Error {
	if name == "+" && strings.Contains(arguments, "TEXT") {
		return problem.New(problem.UnknownFunction, "operator does not exist: %s", strings.ReplaceAll(arguments, ", ", " + ")).
			WithHint("|| joins texts; to add numbers cast the text: CAST(... AS INTEGER)")
	}
	if name == "date_sub" && strings.HasSuffix(arguments, "INTERVAL") {
		return problem.New(problem.UnknownFunction, "function date_sub does not take (%s)", arguments).WithHint("write time - INTERVAL 1 DAY")
	}
	if isOperator(name) {
		operands := strings.Join(strings.Split(arguments, ", "), " "+name+" ")
		return problem.New(problem.UnknownFunction, "operator does not exist: %s", operands).WithHint("cast an operand: CAST(... AS ...)")
	}
	p := problem.New(problem.UnknownFunction, "function %s does not take (%s)", name, arguments)
	var takes []string
	for line := range strings.SplitSeq(candidates, "\n") {
		if _, list, ok := strings.Cut(strings.TrimSpace(line), name+"("); ok && len(takes) < 3 {
			list, _, _ = strings.Cut(list, ")")
			takes = append(takes, "("+parameterTypes(list)+")")
		}
	}
	if len(takes) == 0 {
		return p
	}
	return p.WithHint("it takes %s", strings.Join(takes, " or "))
}

// parameterTypes removes from a signature the parameter names and the slash that follows
// positional-only parameters.
func parameterTypes(signature string) string {
	var types []string
	for p := range strings.SplitSeq(signature, ", ") {
		if name, t, named := strings.Cut(p, " "); named && name == strings.ToLower(name) {
			p = t
		}
		if p != "/" {
			types = append(types, p)
		}
	}
	return strings.Join(types, ", ")
}

func isOperator(name string) bool { return strings.Trim(name, operatorLetters) == "" }

const operatorLetters = "+-*/<>=~!@#%^&|?"

// filePath matches the paths of data files.
var filePath = regexp.MustCompile(`["']?(?:[\w.-]*/)+[^\s"']*\.parquet["']?`)

// clean replaces DuckDB's type names in a message with Kalam's, and removes the names of data files
// and internal views.
func clean(m string) string {
	m = filePath.ReplaceAllString(m, "a data file")
	return engineWords.Replace(m)
}

var engineWords = strings.NewReplacer(
	duck.Catalog+"."+duck.Internal+".", "", "STRING_LITERAL", "TEXT", "INTEGER_LITERAL", "INTEGER", "VARCHAR", "TEXT",
	"INT128", "HUGEINT", "INT16", "SMALLINT", "INT32", "INTEGER", "INT64", "BIGINT", "INT8", "TINYINT", "to BOOL when", "to BOOLEAN when", "FLOAT", "REAL",
	"TIMESTAMP WITH TIME ZONE", "TIMESTAMPTZ", "Values list \"", "table \"",
)
