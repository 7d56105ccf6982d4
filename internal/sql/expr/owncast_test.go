package expr

import (
	"testing"

	"kalamlog.dev/kalam/internal/sql/datum"
)

// TestStoredCastsKeepTheirResults evaluates casts as earlier releases stored them, and as they are
// stored now.
func TestStoredCastsKeepTheirResults(t *testing.T) {
	cents := datum.DecimalType(6, 2)
	for _, c := range []struct {
		v           datum.Value
		to          datum.Type
		before, now string
	}{
		{datum.TextOf(`\x4142`), datum.TypeOfKind(datum.Blob), "A42", "AB"},
		{datum.TextOf(`\x41\x42`), datum.TypeOfKind(datum.Blob), "AB", "AB"},
		{datum.TextOf(`\x41 `), datum.TypeOfKind(datum.Blob), "A ", "A "},
		{datum.ListOf([]datum.Value{datum.TextOf(`\x4142`)}), datum.ListType(datum.TypeOfKind(datum.Blob)), "[A42]", "[AB]"},
		{datum.BlobOf([]byte("[1]")), datum.TypeOfKind(datum.JSON), `"[1]"`, "[1]"},
		{datum.FloatOf(datum.Double, 0.575), cents, "0.57", "0.58"},
		{datum.FloatOf(datum.Double, -1.005), cents, "-1.00", "-1.01"},
		{datum.FloatOf(datum.Double, 1234567.89), datum.DecimalType(38, 18), "1234567.889999999868600320", "1234567.890000000000000000"},
		{datum.FloatOf(datum.Real, float64(float32(0.1))), datum.DecimalType(38, 10), "0.1000000015", "0.1000000000"},
	} {
		fields := []datum.Field{{Name: "x", Type: datum.TypeOf(c.v)}}
		n := Cast{X: Column{Name: "x"}, Type: c.to}
		p, err := Compile(n, fields)
		if err != nil {
			t.Fatal(err)
		}
		for _, stored := range []struct {
			n    Node
			want string
		}{{n, c.before}, {Call{Name: asCompiled, Args: []Node{n}}, c.before}, {p.ToStore(n), c.now}} {
			decoded, err := Decode(Encode(stored.n))
			if err != nil {
				t.Fatal(err)
			}
			p, err := CompileStored(decoded, fields)
			if err != nil {
				t.Fatal(err)
			}
			if got, err := p.Eval(datum.Values{c.v}); err != nil || got.String() != stored.want {
				t.Errorf("%#v of %s is %s, %v; want %s", stored.n, c.v, got, err, stored.want)
			}
		}
	}
}

func TestStoredSquareRootStaysNaN(t *testing.T) {
	n := Call{Name: "sqrt", Args: []Node{Literal{Value: datum.IntOf(datum.Integer, -1)}}}
	p, err := Compile(n, nil)
	if err != nil {
		t.Fatal(err)
	}
	for i, stored := range []Node{n, p.ToStore(n)} {
		p, err := CompileStored(stored, nil)
		if err != nil {
			t.Fatal(err)
		}
		if v, err := p.Eval(datum.Values(nil)); (err != nil) != (i == 1) {
			t.Errorf("%#v is %s, %v", stored, v, err)
		}
	}
}

// TestBlobLiteralsReadBack prints bytes whose usual text would be taken for the hex format.
func TestBlobLiteralsReadBack(t *testing.T) {
	if got, want := SQL(Literal{Value: datum.BlobOf([]byte("\x00AB"))}), `CAST('\x00\x41\x42' AS BLOB)`; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}
