package expr

import "testing"

// TestStoredCastsKeepTheirResults evaluates casts as earlier releases stored them, and as they are
// stored now.
func TestStoredCastsKeepTheirResults(t *testing.T) {
	cents := decimalType(6, 2)
	for _, c := range []struct {
		v           Value
		to          Type
		before, now string
	}{
		{TextOf(`\x4142`), typeOf(Blob), "A42", "AB"},
		{TextOf(`\x41\x42`), typeOf(Blob), "AB", "AB"},
		{TextOf(`\x41 `), typeOf(Blob), "A ", "A "},
		{ListOf([]Value{TextOf(`\x4142`)}), listType(typeOf(Blob)), "[A42]", "[AB]"},
		{BlobOf([]byte("[1]")), typeOf(JSON), `"[1]"`, "[1]"},
		{FloatOf(Double, 0.575), cents, "0.57", "0.58"},
		{FloatOf(Double, -1.005), cents, "-1.00", "-1.01"},
		{FloatOf(Double, 1234567.89), decimalType(38, 18), "1234567.889999999868600320", "1234567.890000000000000000"},
		{FloatOf(Real, float64(float32(0.1))), decimalType(38, 10), "0.1000000015", "0.1000000000"},
	} {
		fields := []Field{{"x", TypeOf(c.v)}}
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
			if got, err := p.Eval(Values{c.v}); err != nil || got.String() != stored.want {
				t.Errorf("%#v of %s is %s, %v; want %s", stored.n, c.v, got, err, stored.want)
			}
		}
	}
}

func TestStoredSquareRootStaysNaN(t *testing.T) {
	n := Call{Name: "sqrt", Args: []Node{Literal{Value: IntOf(Integer, -1)}}}
	p, err := Compile(n, nil)
	if err != nil {
		t.Fatal(err)
	}
	for i, stored := range []Node{n, p.ToStore(n)} {
		p, err := CompileStored(stored, nil)
		if err != nil {
			t.Fatal(err)
		}
		if v, err := p.Eval(Values(nil)); (err != nil) != (i == 1) {
			t.Errorf("%#v is %s, %v", stored, v, err)
		}
	}
}

// TestBlobLiteralsReadBack prints bytes whose usual text would be taken for the hex format.
func TestBlobLiteralsReadBack(t *testing.T) {
	if got, want := SQL(Literal{Value: BlobOf([]byte("\x00AB"))}), `CAST('\x00\x41\x42' AS BLOB)`; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}
