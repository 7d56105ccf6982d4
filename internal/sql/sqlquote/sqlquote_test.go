package sqlquote

import "testing"

func TestQuoting(t *testing.T) {
	for _, c := range []struct{ text, ident, literal string }{
		{"", `""`, `''`},
		{`it's "x"\`, `"it's ""x""\"`, `'it''s "x"\'`},
		{`""`, `""""""`, `'""'`},
	} {
		if Ident(c.text) != c.ident || String(c.text) != c.literal {
			t.Errorf("%s is quoted as %s and %s", c.text, Ident(c.text), String(c.text))
		}
		if Unquote(c.ident) != c.text || Unquote(c.literal) != c.text {
			t.Errorf("%s is unquoted as %s and %s", c.text, Unquote(c.ident), Unquote(c.literal))
		}
	}
	for _, text := range []string{"", `"`, `'a"`, "aba"} {
		if got := Unquote(text); got != text {
			t.Errorf("Unquote(%s) = %s", text, got)
		}
	}
}
