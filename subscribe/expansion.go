package subscribe

import (
	"kalamlog.dev/kalam/internal/format/size"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/query/parse"
)

// maxExpansion is the number of bytes by which a live query may grow when its parameters, claims or
// aliases are expanded. Fingerprints and GROUP BY need the expanded text before the compilation
// budget applies.
const maxExpansion = 32 << 20

var errExpansion = problem.New(problem.TooExpensive, "the live query repeats more than %s of parameters, claims or aliases", size.Bytes(maxExpansion)).
	WithHint("use a large value only once")

// checkExpansion returns an error if the values in the bound query s are much larger than r.
func checkExpansion(r *Request, s *parse.Relational) error {
	room := maxExpansion + len(r.SQL)
	for _, v := range r.Params {
		room += v.Size()
	}
	mapParts(s, func(n expr.Node) expr.Node {
		if l, ok := n.(expr.Literal); ok && room >= 0 {
			room -= l.Value.Size() - datum.Value{}.Size()
		}
		return n
	})
	if room < 0 {
		return errExpansion
	}
	return nil
}

// repetition is the size of the expressions that have replaced aliases and the numbers of items.
type repetition struct{ bytes int }

func (r *repetition) add(item expr.Node) error {
	expr.Rewrite(item, func(n expr.Node) expr.Node {
		l, _ := n.(expr.Literal) // other nodes count as much as a NULL
		r.bytes += l.Value.Size()
		return n
	})
	if r.bytes > maxExpansion {
		return errExpansion
	}
	return nil
}
