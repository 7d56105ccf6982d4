package parse

import (
	"fmt"
	"testing"

	"kalamlog.dev/kalam/internal/sql/expr"
)

func TestTemplateOf(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ sql, want string }{
		{"SELECT a FROM t WHERE a = 5 AND b LIKE'it''s%'", "SELECT a FROM t WHERE a =  $1  AND b LIKE $2  [5 it's%]"},
		{"SELECT a FROM t WHERE a=$2 AND b >= 1.50 AND c BETWEEN 1 AND 2", "SELECT a FROM t WHERE a=$2 AND b >=  $3  AND c BETWEEN  $4  AND  $5  [1.50 1 2]"},
		{"SELECT a FROM t WHERE a IN (1, 'x') AND f(3, 'y') = -4", "SELECT a FROM t WHERE a IN ( $1 ,  $2 ) AND f(3, 'y') = -4 [1 x]"},
		{"SELECT 1 AS n FROM t WHERE a > CAST(b AS DECIMAL(10,2)) AND c = DATE '2020-01-01'", ""},
		{"SELECT a FROM t WHERE a = 5abc", ""},
		{"SELECT a FROM t WHERE a = 0x1F", ""},
		{"SELECT a FROM t WHERE a = E'\\n'", ""},
		{"SELECT a FROM t WHERE a = 'open", ""},
		{"SELECT a FROM t", ""},
	} {
		got, ok := TemplateOf(c.sql)
		if text := fmt.Sprint(got.Text, " ", got.Literals); ok != (c.want != "") || ok && text != c.want {
			t.Errorf("%s\n  gives %s\n  want  %s", c.sql, text, c.want)
		}
	}
}

// TestTemplateMeansTheSame puts the literals back into a template and compares it with the original
// query.
func TestTemplateMeansTheSame(t *testing.T) {
	t.Parallel()
	for _, sql := range []string{
		"SELECT a FROM t WHERE a = 5 AND b = '5' AND c <> 2147483648 AND d < 1e3 OR e >= 0.5",
		"SELECT a FROM t WHERE a IN (1, 22222222222, 'x''y') AND b NOT LIKE '%x_' AND c IS NOT NULL",
		"SELECT a FROM t WHERE a BETWEEN 1 AND 5 AND b ILIKE 'A%' AND (c = 'x' OR d = 1 + 2)",
		"SELECT a FROM t WHERE a = '2020-01-01'::date AND b = 99999999999999999999999999",
	} {
		whole, err := Batch(sql)
		if err != nil {
			t.Fatal(err)
		}
		template, ok := TemplateOf(sql)
		if !ok {
			t.Errorf("%s has no template", sql)
			continue
		}
		parsed, err := Batch(template.Text)
		if err != nil {
			t.Fatalf("%s: %v", template.Text, err)
		}
		bound, err := expr.Bind(PlainQuery(parsed[0].Text).Where, template.Literals)
		if err != nil {
			t.Fatal(err)
		}
		if got, want := expr.SQL(bound), expr.SQL(PlainQuery(whole[0].Text).Where); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}
