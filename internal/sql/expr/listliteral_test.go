package expr

import (
	"testing"

	"kalamlog.dev/kalam/internal/sql/datum"
)

// TestStoredListsKeepTheirType checks that only an expression of an earlier release takes the type
// of a list from its first element.
func TestStoredListsKeepTheirType(t *testing.T) {
	list := datum.ListOf([]datum.Value{datum.DecimalOf(0, 5, 1), datum.DecimalOf(0, 90071992547409930, 1)})
	n := Cast{X: Literal{Value: list}, Type: datum.TypeOfKind(datum.JSON)}
	p, err := Compile(n, nil)
	if err != nil {
		t.Fatal(err)
	}
	nested := Cast{X: Literal{Value: datum.ListOf([]datum.Value{datum.ListOf(nil), datum.ListOf([]datum.Value{datum.ListOf(nil)})})}, Type: n.Type}
	for want, stored := range map[string]Node{
		"[0.5,9007199254740992.0]": n, "[0.5,9007199254740993.0]": p.ToStore(n), "[[],[[]]]": nested,
	} {
		p, err := CompileStored(stored, nil)
		if err != nil {
			t.Fatal(err)
		}
		if got, err := p.Eval(datum.Values(nil)); err != nil || got.String() != want {
			t.Errorf("got %s, %v; want %s", got, err, want)
		}
	}
}
