package sqltree

import (
	"fmt"
	"testing"
)

func TestComparedLiteralsBecomeParameters(t *testing.T) {
	condition := Fill("a = $1 AND b IN (1, NULL, $2) AND c LIKE 'x%' ESCAPE '!' AND (d, e) > (2, f + 3)", String.With("it's"), Param.With("2"))
	got := Built(condition, "").Template
	const want = "a = $3 AND b IN ($4, NULL, $2) AND c LIKE $5 ESCAPE '!' AND d >= $6 AND (d > $7 OR e > f + 3)"
	if got.Text != want || got.Params != 2 || fmt.Sprint(got.Literals) != "[it's 1 x% 2 2]" {
		t.Errorf("the template is %v", got)
	}
}

func TestCallsIgnoresStringsAndNames(t *testing.T) {
	for n, want := range map[*Node]bool{
		Fill("abs(1 + random())"): true, Opaque.With("1 + random()"): true,
		String.With("random()"): false, Name.With("random"): false, Opaque.With("'random()' || random"): false,
	} {
		if n.Calls("random") != want {
			t.Errorf("Calls is not %t for %s", want, n)
		}
	}
}
