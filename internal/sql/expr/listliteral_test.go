package expr

import "testing"

// TestStoredListsKeepTheirType checks that only an expression of an earlier release takes the type
// of a list from its first element.
func TestStoredListsKeepTheirType(t *testing.T) {
	list := ListOf([]Value{DecimalOf(0, 5, 1), DecimalOf(0, 90071992547409930, 1)})
	n := Cast{X: Literal{Value: list}, Type: typeOf(JSON)}
	p, err := Compile(n, nil)
	if err != nil {
		t.Fatal(err)
	}
	nested := Cast{X: Literal{Value: ListOf([]Value{ListOf(nil), ListOf([]Value{ListOf(nil)})})}, Type: n.Type}
	for want, stored := range map[string]Node{
		"[0.5,9007199254740992.0]": n, "[0.5,9007199254740993.0]": p.ToStore(n), "[[],[[]]]": nested,
	} {
		p, err := CompileStored(stored, nil)
		if err != nil {
			t.Fatal(err)
		}
		if got, err := p.Eval(Values(nil)); err != nil || got.String() != want {
			t.Errorf("got %s, %v; want %s", got, err, want)
		}
	}
}
