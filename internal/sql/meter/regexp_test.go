package meter

import (
	"regexp"
	"testing"
)

func TestTracerFindsTheMatchesOfPackageRegexp(t *testing.T) {
	for _, source := range []string{`a*b|a`, `a+?`, `^a`, `(?m)^b$`, `\bä?\w*`, `(a|ab)(c|bcd)?`, `x*`, `(?i)B.`, `(?s).$`, `[^a]+`} {
		p, err := NewRegexp(DefaultBudget(), source)
		if err != nil {
			t.Fatal(err)
		}
		for _, s := range []string{"", "a", "aaab", "abcd", "c\nb\n", " äb ba"} {
			want := -1
			if m := regexp.MustCompile(source).FindStringIndex(s); m != nil {
				want = m[1]
			}
			tr := tracer{prog: p.prog, text: s, budget: DefaultBudget(), seen: make([]uint32, len(p.prog.Inst))}
			if got := tr.search(0); got != want {
				t.Errorf("%q in %q ends at %d, want %d", source, s, got, want)
			}
		}
	}
}
