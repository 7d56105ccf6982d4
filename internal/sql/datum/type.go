package datum

import (
	"strconv"
	"strings"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/numeric"
	"kalamlog.dev/kalam/internal/sql/suggest"
)

// plainScale is the scale of a NUMERIC column that was declared without digits.
const plainScale = 10

// Type is an SQL type. The zero Type is the type of NULL. Use Equal to compare types.
type Type struct {
	Kind      Kind  `json:"kind"`
	Precision uint8 `json:"precision,omitempty"` // of Decimal, 1 to 38
	Scale     uint8 `json:"scale,omitempty"`     // of Decimal, 0 to Precision
	Elem      *Type `json:"elem,omitempty"`      // of List
	Enum      *Enum `json:"enum,omitempty"`      // of Text, if it is an enum

	// Width is the limit that a column was declared with: the number of characters of a Text, or 1
	// + the number of digits in the seconds of a time or timestamp. 0 means no limit. A Decimal
	// that was declared without digits has the Width 1, which means that it keeps its digits. Only
	// CastInput, AssignValue, Declared and Equal use Width; expressions ignore it.
	Width uint32 `json:"width,omitempty"`
	// Alias, like Width, applies only to the values that are written to a column.
	Alias *Alias `json:"alias,omitempty"`
}

// String returns the type in SQL, such as DECIMAL(10,2) or TEXT[], without Width. An enum is TEXT.
func (t Type) String() string {
	switch {
	case t.Kind == Decimal:
		return "DECIMAL(" + strconv.Itoa(int(t.Precision)) + "," + strconv.Itoa(int(t.Scale)) + ")"
	case t.Kind == List && t.Elem == nil:
		return "NULL[]"
	case t.Kind == List:
		return t.Elem.String() + "[]"
	}
	return t.Kind.String()
}

// Equal reports whether t and o are the same type, including their widths and element types.
func (t Type) Equal(o Type) bool {
	if t.Kind != o.Kind || t.Precision != o.Precision || t.Scale != o.Scale || t.Width != o.Width || !t.Enum.Is(o.Enum) || !t.Alias.Is(o.Alias) {
		return false
	}
	if t.Elem == nil || o.Elem == nil {
		return t.Elem == o.Elem
	}
	return t.Elem.Equal(*o.Elem)
}

// Shown returns the type of a column of a result: t, or Text if t is the type of a NULL that has no
// other, as in PostgreSQL.
func (t Type) Shown() Type {
	if t.Kind == Null {
		return TypeOfKind(Text)
	}
	return t
}

// Plain returns t without widths and aliases, which is the type that expressions use.
func (t Type) Plain() Type {
	t.Width, t.Alias = 0, nil
	if t.Elem != nil {
		elem := t.Elem.Plain()
		t.Elem = &elem
	}
	return t
}

// Declared returns the SQL that declares a column of type t. It is String with widths and enums.
func (t Type) Declared() string {
	switch {
	case t.Alias != nil:
		return t.Alias.SQL()
	case t.Kind == List && t.Elem != nil:
		return t.Elem.Declared() + "[]"
	case t.Enum != nil:
		return t.Enum.SQL()
	case t.Width == 0, t.Kind == Decimal && t.Scale > plainScale:
		return t.String()
	case t.Kind == Text:
		return "VARCHAR(" + strconv.Itoa(int(t.Width)) + ")"
	case t.Kind == Decimal:
		return "NUMERIC"
	}
	return t.String() + "(" + strconv.Itoa(int(t.Width-1)) + ")"
}

// Microseconds is the spelling of a column whose time was declared with six digits, which need no Width.
const Microseconds = "(6)"

// maxWidth is the greatest n of VARCHAR(n), as in PostgreSQL.
const maxWidth = 10_485_760

// WithWidth returns the type of a column that is declared with one number in parentheses, such as
// VARCHAR(n) or TIMESTAMP(p). It returns t unchanged if t takes no such number, or if n is at least
// the number of digits that a time has. The error is a *problem.Error InvalidDefinition.
func (t Type) WithWidth(n int) (Type, error) {
	switch {
	case t.Kind == List && t.Elem != nil:
		elem, err := t.Elem.WithWidth(n)
		t.Elem = &elem
		return t, err
	case t.Kind == Text && (n < 1 || n > maxWidth):
		return t, problem.New(problem.InvalidDefinition, "the length of a text must lie between 1 and %d", maxWidth)
	case t.Kind == Text:
		t.Width = uint32(n)
	case (t.Kind.IsTimestamp() || t.Kind == Time) && n >= 0 && n < 6:
		t.Width = uint32(n) + 1
	}
	return t, nil
}

// AsColumn returns the type of a column that is declared as t without parentheses. This is t itself
// except for NUMERIC, which in PostgreSQL holds any number. Here it has 38 digits, 10 of them after
// the point, and refuses numbers that need more.
func (t Type) AsColumn() Type {
	switch {
	case t.Kind == List && t.Elem != nil:
		return ListType(t.Elem.AsColumn())
	case t.Kind == Decimal:
		return Type{Kind: Decimal, Precision: numeric.MaxPrecision, Scale: plainScale, Width: 1}
	}
	return t
}

// Valid reports whether a column can have type t.
func (t Type) Valid() bool {
	if t.Kind == Decimal {
		return t.Precision >= 1 && t.Precision <= numeric.MaxPrecision && t.Scale <= t.Precision && t.Elem == nil
	}
	if t.Kind == List {
		return t.Elem != nil && t.Precision == 0 && t.Scale == 0 && t.Elem.Valid()
	}
	isColumn := t.Kind > Null && t.Kind < TinyInt && entries[t.Kind].name != ""
	return isColumn && t.Precision == 0 && t.Scale == 0 && t.Elem == nil
}

// TypeOfKind returns the type of a kind that has no parameters.
func TypeOfKind(k Kind) Type { return Type{Kind: k} }

// DecimalType returns DECIMAL(precision, scale).
func DecimalType(precision, scale uint8) Type {
	return Type{Kind: Decimal, Precision: precision, Scale: scale}
}

// ListType returns the type of a list of elem.
func ListType(elem Type) Type { return Type{Kind: List, Elem: &elem} }

// maxTypeDepth bounds the nesting of lists in the text of a type.
const maxTypeDepth = 16

// ParseType parses the SQL name of a type: a name that PostgreSQL or DuckDB knows, in upper or
// lower case, with parameters and [] suffixes. FLOAT without a width is DOUBLE, as in PostgreSQL.
// The length of a VARCHAR is ignored: WithWidth sets it. The error is a *problem.Error
// (Unsupported, TypeMismatch, InvalidDefinition).
func ParseType(s string) (Type, error) {
	name := strings.ToLower(strings.Join(strings.Fields(s), " "))
	depth := 0
	for strings.HasSuffix(name, "[]") {
		name = strings.TrimSpace(strings.TrimSuffix(name, "[]"))
		if depth++; depth > maxTypeDepth {
			return Type{}, problem.New(problem.Unsupported, "lists nest at most %d deep", maxTypeDepth)
		}
	}
	if before, ok := strings.CutSuffix(name, " array"); ok {
		name, depth = before, depth+1
	}
	t, err := parseScalarType(name)
	for ; err == nil && depth > 0; depth-- {
		t = ListType(t)
	}
	return t, err
}

func parseScalarType(name string) (Type, error) {
	base, args, err := splitTypeArgs(name)
	if err != nil {
		return Type{}, err
	}
	base = strings.TrimPrefix(base, "pg_catalog.")
	k, ok := kindOfName(base)
	switch {
	case !ok:
		return Type{}, unknownType(base)
	case k == Decimal:
		return parseDecimalType(name, args)
	case base == "float" && len(args) == 1 && args[0] >= 1 && args[0] <= 24:
		k = Real
	}
	return TypeOfKind(k), nil
}

// splitTypeArgs splits "decimal(10, 2)" into "decimal" and [10 2]. Words after the closing
// parenthesis become part of the name, as in "timestamp(6) with time zone".
func splitTypeArgs(name string) (string, []int, error) {
	open := strings.IndexByte(name, '(')
	if open < 0 {
		return name, nil, nil
	}
	end := strings.IndexByte(name, ')')
	if end < open {
		return "", nil, problem.New(problem.InvalidDefinition, "type %q is not well formed", problem.Shorten(name))
	}
	var args []int
	for part := range strings.SplitSeq(name[open+1:end], ",") {
		n, err := strconv.Atoi(strings.TrimSpace(part))
		if err != nil {
			return "", nil, problem.New(problem.InvalidDefinition, "type %q is not well formed", problem.Shorten(name))
		}
		args = append(args, n)
	}
	return strings.TrimSpace(strings.TrimSpace(name[:open]) + name[end+1:]), args, nil
}

func parseDecimalType(name string, args []int) (Type, error) {
	switch {
	case len(args) == 0:
		return DecimalType(18, 3), nil
	case len(args) == 1:
		args = append(args, 0)
	}
	if len(args) != 2 || args[0] < 1 || args[0] > numeric.MaxPrecision || args[1] < 0 || args[1] > args[0] {
		return Type{}, problem.New(problem.InvalidDefinition, "type %q is out of range", problem.Shorten(name)).
			WithHint("DECIMAL(p,s) takes p from 1 to %d and s from 0 to p", numeric.MaxPrecision)
	}
	return DecimalType(uint8(args[0]), uint8(args[1])), nil
}

func unknownType(base string) error {
	p := problem.New(problem.UnknownType, "type %q does not exist", problem.Shorten(base))
	switch base {
	case "tinyint", "int1", "utinyint":
		return p.WithHint("use SMALLINT")
	case "usmallint", "uint16":
		return p.WithHint("use INTEGER")
	case "uinteger", "uint32":
		return p.WithHint("use BIGINT")
	case "hugeint", "uhugeint", "ubigint", "int128", "uint64":
		return p.WithHint("use DECIMAL(38,0)")
	case "serial", "bigserial", "smallserial":
		return p.WithHint("only a new column can be SERIAL: use INTEGER or BIGINT")
	case "timetz", "time with time zone":
		return p.WithHint("use TIME, or TIMESTAMPTZ")
	case "enum", "set":
		return p.WithHint("create the type first: CREATE TYPE name AS ENUM ('a', 'b')")
	case "money", "smallmoney":
		return p.WithHint("use DECIMAL(18,2)")
	case "mediumint", "unsigned":
		return p.WithHint("use INTEGER or BIGINT")
	case "mediumtext", "longtext", "tinytext", "clob", "xml", "nchar":
		return p.WithHint("use TEXT")
	case "inet", "cidr", "macaddr":
		return p.WithHint("only a column can have this type in Kalam's dialect: use TEXT")
	case "mediumblob", "longblob", "tinyblob", "image":
		return p.WithHint("use BLOB")
	}
	if near := suggest.Closest(base, TypeNames()); near != "" {
		return p.WithHint("did you mean %s?", strings.ToUpper(near))
	}
	var names []string
	for _, k := range ScalarKinds() {
		if names = append(names, k.String()); k == Decimal {
			names[len(names)-1] += "(p,s)"
		}
	}
	return p.WithHint("types are %s and lists of these", strings.Join(names, ", "))
}

// CommonDecimal returns the type that holds two decimal types. It drops fractional digits if needed.
func CommonDecimal(a, b Type) Type {
	whole := max(a.Precision-a.Scale, b.Precision-b.Scale)
	scale := min(max(a.Scale, b.Scale), numeric.MaxPrecision-whole)
	return DecimalType(whole+scale, scale)
}

// IsKnown reports whether this release has the kinds of t and of its elements.
func (t Type) IsKnown() bool { return t.Kind.isKnown() && (t.Elem == nil || t.Elem.IsKnown()) }

// IsRich reports whether t is JSONB, INTERVAL, an enum, or a list of one of these. Such values are
// stored as text, but do not sort like it. They need feature.Transactions.
func (t Type) IsRich() bool {
	t = t.Base()
	return t.Enum != nil || t.Kind.HasSortKey()
}

// WireName returns the name that clients get for a type of a result. They treat JSONB as JSON.
func WireName(sqlType string) string {
	if rest, ok := strings.CutPrefix(sqlType, "JSONB"); ok {
		return "JSON" + rest
	}
	return sqlType
}

// InDuckDB returns the SQL for t in DuckDB.
func (t Type) InDuckDB() string {
	if e := t.BaseEnum(); e != nil {
		t = t.WithEnum(&Enum{Name: e.DuckName()})
	}
	return t.Plain().Declared()
}
