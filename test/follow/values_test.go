package follow

import (
	"fmt"
	"maps"
	"slices"
	"strings"
)

// valueOfType has an expression for each type of column, in which # stands for an integer.
var valueOfType = map[string]string{
	"integer":                     "#",
	"bigint":                      "# * 5000000000",
	"numeric(12,2)":               "# / 4.0",
	"numeric(16,2)":               "# * 10000000.25",
	"double precision":            "# / 8.0",
	"boolean":                     "# % 2 = 0",
	"text":                        "'it''s ä' || #",
	"character varying(20)":       "'v' || #",
	"character varying(40)":       "md5(#::text)",
	"date":                        "date '2020-01-01' + #",
	"timestamp without time zone": "timestamp '2020-01-01' + # * interval '61.5 s'",
	"timestamp with time zone":    "timestamptz '2020-01-01' + # * interval '1 hour'",
	"uuid":                        "md5(#::text)",
	"jsonb":                       "jsonb_build_object('k', #)",
	"integer[]":                   "ARRAY[#, NULL]",
}

var plainTypes = slices.Sorted(maps.Keys(valueOfType))

// valueOf returns an expression for a value of a column that is not NULL. It is derived from k, an
// expression for a small integer that is not negative.
func valueOf(c column, k string) string {
	expression := valueOfType[c.Type]
	if c.Enum {
		expression = fmt.Sprintf("(enum_range(NULL::%s))[1 + # %% cardinality(enum_range(NULL::%[1]s))]", c.Type)
	}
	return "(" + strings.ReplaceAll(expression, "#", k) + ")::" + c.Type
}

// value returns an expression for a column of t that is derived from the expression id.
func (w *writer) value(t table, c column, id string) string {
	k := fmt.Sprintf("(abs(%s) %% 9973 + %d)::int", id, w.random.IntN(1000))
	switch {
	case c.Name == "id":
		return id
	case c.Name == "owner":
		return k + " % 20"
	case c.Name == "n" && c.Type == "bigint":
		return fmt.Sprintf("%s %% 1000 + %[1]s %% 7 / 6 * 5000000000", k)
	case c.Name == "n":
		return k + " % 1000"
	case c.Name == "part" && len(t.Partitions) > 0:
		return strings.TrimPrefix(pick(w.random, t.Partitions...), "part_")
	case c.Name == "body":
		rarity := 4
		if t.Name == "large" {
			rarity = 200
		}
		return fmt.Sprintf("repeat(md5(%s::text), CASE WHEN %[1]s %% %d = 0 THEN 80 ELSE 1 END)", k, rarity) // 80 is out of line
	case c.NotNull:
		return valueOf(c, k)
	}
	return fmt.Sprintf("CASE WHEN %s %% 9 > 0 THEN %s END", k, valueOf(c, k))
}
