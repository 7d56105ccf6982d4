package textsearch

import (
	"bytes"
	"encoding/binary"
	"slices"
	"unicode/utf8"
)

// The binary formats are those of PostgreSQL's protocol.

const (
	weightShift = 14

	termTag     = 1
	operatorTag = 2
)

var (
	network       = binary.BigEndian
	operatorCodes = []Operator{Not, And, Or, Phrase} // from 1
)

// AppendWire appends the binary format of v.
func (v Vector) AppendWire(out []byte) []byte {
	out = network.AppendUint32(out, uint32(len(v)))
	for _, l := range v {
		out = network.AppendUint16(append(append(out, l.Text...), 0), uint16(len(l.Positions)))
		for _, p := range l.Positions {
			out = network.AppendUint16(out, uint16(p.Weight)<<weightShift|p.At)
		}
	}
	return out
}

// AppendWire appends the binary format of q.
func (q *Query) AppendWire(out []byte) []byte {
	out = network.AppendUint32(out, uint32(q.Nodes()))
	q.walk(func(n *Query) {
		if n.Op == Term {
			out = append(append(append(out, termTag, n.weights, byte(oneIf(n.Prefix))), n.Lexeme...), 0)
			return
		}
		out = append(out, operatorTag, byte(slices.Index(operatorCodes, n.Op)+1))
		if n.Op == Phrase {
			out = network.AppendUint16(out, uint16(n.Distance))
		}
	})
	return out
}

// AppendWire appends the OID of c.
func (c *Config) AppendWire(out []byte) []byte { return network.AppendUint32(out, c.OID()) }

// ConfigOfWire reads the OID of a configuration.
func ConfigOfWire(src []byte) (_ *Config, ok bool) {
	i := slices.IndexFunc(Configs, func(c *Config) bool { return bytes.Equal(c.AppendWire(nil), src) })
	return Configs[max(i, 0)], i >= 0
}

// wireReader reads a binary format.
type wireReader struct {
	rest  []byte
	bad   bool
	nodes int // of a query that remain
}

func (r *wireReader) require(condition bool) bool {
	r.bad = r.bad || !condition
	return !r.bad
}

func (r *wireReader) number(size int) (n int) {
	for ; size > 0 && r.require(len(r.rest) > 0); size-- {
		n, r.rest = n<<8|int(r.rest[0]), r.rest[1:]
	}
	return n
}

func (r *wireReader) lexeme() string {
	text, rest, ok := bytes.Cut(r.rest, []byte{0})
	r.rest = rest
	r.require(ok && len(text) > 0 && len(text) <= maxLexeme && utf8.Valid(text))
	return string(text)
}

// VectorOfWire reads the binary format of a vector.
func VectorOfWire(src []byte) (v Vector, ok bool) {
	r := wireReader{rest: src}
	for n := r.number(4); n > 0 && !r.bad; n-- {
		l := Lexeme{Text: r.lexeme()}
		for k := r.number(2); k > 0 && !r.bad; k-- {
			p := r.number(2)
			r.require(p&maxPosition > 0)
			l.Positions = append(l.Positions, Position{uint16(p & maxPosition), Weight(p >> weightShift)})
		}
		v = append(v, l)
	}
	return v.Normalized(), r.require(len(r.rest) == 0)
}

// QueryOfWire reads the binary format of a query.
func QueryOfWire(src []byte) (q *Query, ok bool) {
	r := wireReader{rest: src}
	r.nodes = r.number(4)
	if r.nodes > 0 && r.nodes < maxNodes {
		q = r.query()
	}
	return q, r.require(len(r.rest) == 0 && r.nodes == 0)
}

func (r *wireReader) query() *Query {
	r.nodes--
	kind, code := r.number(1), r.number(1)
	if kind == termTag && code < 1<<len(weightLabels) {
		return &Query{Op: Term, weights: uint8(code), Prefix: r.number(1) != 0, Lexeme: r.lexeme()}
	}
	if !r.require(r.nodes > 0 && kind == operatorTag && code > 0 && code <= len(operatorCodes)) {
		return nil
	}
	q := &Query{Op: operatorCodes[code-1]}
	if q.Op == Phrase {
		q.Distance = r.number(2)
		r.require(q.Distance <= maxDistance)
	}
	q.Right = r.query()
	if q.Op != Not {
		q.Left = r.query()
	}
	return q
}
