package main

import (
	"fmt"
	"strconv"
	"strings"
)

// value returns an expression for a column. It is NULL if the generator does not know the type.
func (g *generator) value(c column) string {
	v := g.scalar(c)
	if c.Array {
		v = "ARRAY[" + strings.Join([]string{v, g.scalar(c)}[:g.random.IntN(3)], ", ") + "]"
	}
	return "(" + v + ")::" + c.Type // the cast also shortens a text to the column's length
}

func (g *generator) scalar(c column) string {
	g.serial++
	n := g.serial
	if len(c.Labels) > 0 {
		return literal(c.Labels[g.random.IntN(len(c.Labels))])
	}
	switch c.Base {
	case "bool":
		return strconv.FormatBool(g.random.IntN(2) == 0)
	case "int2":
		return strconv.Itoa(g.random.IntN(100))
	case "int4", "int8", "oid":
		return strconv.Itoa(g.random.IntN(30000))
	case "numeric", "float4", "float8", "money":
		return fmt.Sprintf("%d.%02d", g.random.IntN(10), g.random.IntN(100))
	case "text", "varchar", "bpchar", "citext", "name":
		return g.text(c)
	case "bytea": // usually a digest, whose length is checked
		return fmt.Sprintf("sha256('%d')", n)
	case "date", "timestamp", "timestamptz", "time", "timetz":
		return fmt.Sprintf("timestamptz '2020-01-01' + interval '%d.%06d seconds'", g.random.IntN(1e8), g.random.IntN(1e6))
	case "interval":
		return fmt.Sprintf("'%d days %d seconds'", g.random.IntN(40), g.random.IntN(1e5))
	case "uuid":
		return fmt.Sprintf("md5('%d')", n)
	case "json", "jsonb":
		return fmt.Sprintf(`'{"n": %d, "list": [1.50, null, "ä"]}'`, n)
	case "inet", "cidr":
		return fmt.Sprintf("'192.0.2.%d'", n%256)
	case "ltree":
		return fmt.Sprintf("'0.%d'", n)
	case "tsvector":
		return fmt.Sprintf("'word:1 w%d:2'", n)
	case "int4range", "int8range", "numrange":
		return fmt.Sprintf("'[%d,%d)'", n, n+1)
	case "bit", "varbit":
		return "B'101'"
	}
	return "NULL"
}

// text returns a unique text. Applications keep JSON and versions in such columns, and parse them in
// migrations and triggers, so some of the values have these forms.
func (g *generator) text(c column) string {
	switch form := g.random.IntN(20); {
	case form == 0 && c.Modifier < 0: // stored out of line, so that an update does not send it
		return fmt.Sprintf("(SELECT string_agg(md5(i || '.%d'), '') FROM generate_series(1, 80) i)", g.serial)
	case form < 4:
		return literal(fmt.Sprintf("%d it's \"ä\",\n日本", g.serial))
	case form < 8:
		return fmt.Sprintf(`'{"n": %d}'`, g.serial)
	case form < 12:
		return fmt.Sprintf("'%d.0.1'", g.serial)
	default:
		return fmt.Sprintf("'w%d'", g.serial)
	}
}
