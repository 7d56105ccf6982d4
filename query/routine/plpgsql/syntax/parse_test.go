package syntax

import (
	"strings"
	"testing"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/pgvalue"
	"kalamlog.dev/kalam/query/parse"
)

type builtinTypes struct{}

func (builtinTypes) Named(text string) (pgvalue.Type, error) {
	return pgvalue.Named(strings.TrimSpace(text)), nil
}

func (builtinTypes) Row(_, _ string) (pgvalue.Type, error) {
	return pgvalue.RowOf([]pgvalue.Column{{Name: "f"}}), nil
}

const sample = `#variable_conflict error
<<top>> DECLARE a CONSTANT int4 NOT NULL := 1; b ALIAS FOR $1; r t%ROWTYPE; s t.f%TYPE; d refcursor;
  c NO SCROLL CURSOR (x int4, y text) FOR SELECT x;
BEGIN
  DECLARE r record; BEGIN SELECT 1 INTO STRICT top.r; r.f[a::int4].g := 2; EXCEPTION WHEN others THEN GET STACKED DIAGNOSTICS r.f = MESSAGE_TEXT; RAISE; END;
  FOR i IN REVERSE 2..1 LOOP CASE i WHEN 1 THEN EXIT; ELSE RETURN NEXT i; END CASE; END LOOP;
  FOR q IN c(y := '', x := 1) LOOP FOREACH s, b IN ARRAY q.f LOOP END LOOP; END LOOP;
  OPEN d FOR EXECUTE '' USING a; FETCH d INTO s, r.f; CLOSE d; RAISE NOTICE '%', a USING HINT = b; RETURN QUERY SELECT;
END top`

var sampleHeader = Header{Name: "f", Set: true, Params: []Param{{Names: []string{"p", "$1"}, In: true}}}

func TestShadowedTargets(t *testing.T) {
	f, err := Parse(sampleHeader, sample, builtinTypes{})
	if err != nil {
		t.Fatal(err)
	}
	outer := f.Body[0].Action.(*Block)
	inner := outer.Body[0].Action.(*Block)
	if got := inner.Body[0].Action.(*Execute).Into[0]; got.Variable != outer.Variables[1] {
		t.Errorf("top.r is %+v", got.Variable)
	}
	if got := inner.Body[1].Action.(*Assign).Target; got.Variable != inner.Variables[0] || len(got.Steps) != 3 || inner.Body[1].Line != 5 {
		t.Errorf("the assignment has the target %+v, in line %d", got, inner.Body[1].Line)
	}
}

// FuzzParse checks that no body ends the process, which a fault in pg_query would.
func FuzzParse(f *testing.F) {
	for t := range parse.Tokens(sample) {
		f.Add(sample[:t.Start])
		f.Add(sample[:t.Start] + sample[t.End:])
		f.Add(sample[:t.Start] + " r " + sample[t.End:])
	}
	for _, depth := range []int{300, 2000, 20_000} {
		f.Add(strings.Repeat("BEGIN ", depth) + strings.Repeat("END; ", depth))
		f.Add("BEGIN PERFORM " + strings.Repeat("1+(", depth) + "1" + strings.Repeat(")", depth) + "; END")
	}
	f.Fuzz(func(t *testing.T, body string) {
		if _, err := Parse(sampleHeader, body, builtinTypes{}); err != nil && problem.As(err) == nil {
			t.Error(err)
		}
	})
}
