package expr

import (
	"encoding/binary"

	"kalamlog.dev/kalam/internal/sql/datum"
)

// The first byte of each encoded node.
const (
	tagNil byte = iota
	tagLiteral
	tagColumn
	tagParam
	tagUnary
	tagBinary
	tagIn
	tagBetween
	tagCase
	tagCast
	tagCall
	tagArray
)

// Encode returns the binary form of n: a version byte, then the tree in prefix order. Equal trees
// have equal bytes.
func Encode(n Node) []byte { return appendNode([]byte{nodeVersion}, n) }

func appendString(dst []byte, s string) []byte {
	return append(binary.AppendUvarint(dst, uint64(len(s))), s...)
}

func appendFlag(dst []byte, b bool) []byte {
	if b {
		return append(dst, 1)
	}
	return append(dst, 0)
}

func appendNodes(dst []byte, ns []Node) []byte {
	dst = binary.AppendUvarint(dst, uint64(len(ns)))
	for _, n := range ns {
		dst = appendNode(dst, n)
	}
	return dst
}

func appendNode(dst []byte, n Node) []byte {
	switch n := n.(type) {
	case nil:
		return append(dst, tagNil)
	case Literal:
		return datum.AppendValue(append(dst, tagLiteral), n.Value)
	case Column:
		return appendString(append(dst, tagColumn), n.Name)
	case Param:
		return binary.AppendUvarint(append(dst, tagParam), uint64(n.Number))
	case Unary:
		return appendNode(appendString(append(dst, tagUnary), n.Op), n.X)
	case Binary:
		return appendNode(appendNode(appendString(append(dst, tagBinary), n.Op), n.L), n.R)
	case In:
		return appendNodes(appendNode(appendFlag(append(dst, tagIn), n.Not), n.X), n.List)
	case Between:
		dst = appendNode(appendFlag(append(dst, tagBetween), n.Not), n.X)
		return appendNode(appendNode(dst, n.Low), n.High)
	case Case:
		return appendCase(dst, n)
	case Cast:
		return appendNode(datum.AppendType(appendFlag(append(dst, tagCast), n.Try), n.Type), n.X)
	case Call:
		return appendNodes(appendString(append(dst, tagCall), n.Name), n.Args)
	case Array:
		return appendNodes(append(dst, tagArray), n.Elems)
	}
	panic("expr: encoding of a foreign node")
}

func appendCase(dst []byte, n Case) []byte {
	dst = appendNode(append(dst, tagCase), n.Operand)
	dst = binary.AppendUvarint(dst, uint64(len(n.Whens)))
	for _, w := range n.Whens {
		dst = appendNode(appendNode(dst, w.Cond), w.Then)
	}
	return appendNode(dst, n.Else)
}

// Decode reads a node that Encode wrote. The error wraps ErrMalformed. No input makes it panic or
// allocate without bound.
func Decode(src []byte) (Node, error) {
	d := nodeDecoder{datum.NewDecoder(src)}
	if d.Byte() != nodeVersion {
		d.FailWith(datum.ErrUnknown)
		return nil, d.Err()
	}
	n := d.node(0)
	if !d.AtEnd() {
		d.Fail()
	}
	if d.Err() != nil {
		return nil, d.Err()
	}
	return n, nil
}

type nodeDecoder struct{ datum.Decoder }

func (d *nodeDecoder) flag() bool {
	b := d.Byte()
	if b > 1 {
		d.Fail()
	}
	return b == 1
}

func (d *nodeDecoder) nodes(depth int) []Node {
	n := d.Count()
	ns := make([]Node, 0, min(n, 64))
	for range n {
		ns = append(ns, d.node(depth))
		if d.Err() != nil {
			return nil
		}
	}
	return ns
}

// node reads a node. It fails for tagNil.
func (d *nodeDecoder) node(depth int) Node {
	n := d.optional(depth)
	if n == nil {
		d.Fail()
	}
	return n
}

// optional reads a node, or returns nil for tagNil.
func (d *nodeDecoder) optional(depth int) Node {
	if depth > datum.MaxDepth {
		d.Fail()
	}
	depth++
	switch d.Byte() {
	case tagNil:
		return nil
	case tagLiteral:
		return Literal{Value: d.Value(depth)}
	case tagColumn:
		return Column{Name: d.Text()}
	case tagParam:
		return Param{Number: d.number()}
	case tagUnary:
		return Unary{Op: d.Text(), X: d.node(depth)}
	case tagBinary:
		return Binary{Op: d.Text(), L: d.node(depth), R: d.node(depth)}
	case tagIn:
		return In{Not: d.flag(), X: d.node(depth), List: d.nodes(depth)}
	case tagBetween:
		return Between{Not: d.flag(), X: d.node(depth), Low: d.node(depth), High: d.node(depth)}
	case tagCase:
		return d.caseNode(depth)
	case tagCast:
		return Cast{Try: d.flag(), Type: d.Type(), X: d.node(depth)}
	case tagCall:
		return Call{Name: d.Text(), Args: d.nodes(depth)}
	case tagArray:
		return Array{Elems: d.nodes(depth)}
	}
	d.FailWith(datum.ErrUnknown)
	return nil
}

func (d *nodeDecoder) number() int {
	n := d.Uvarint()
	if n == 0 || n > 1<<16 {
		d.Fail()
	}
	return int(n)
}

func (d *nodeDecoder) caseNode(depth int) Node {
	c := Case{Operand: d.optional(depth)}
	n := d.Count()
	for range n {
		w := When{Cond: d.node(depth), Then: d.node(depth)}
		if d.Err() != nil {
			return nil
		}
		c.Whens = append(c.Whens, w)
	}
	c.Else = d.optional(depth)
	return c
}

// Size returns about how many bytes Encode makes of a tree, which may be nil, without making them.
func Size(n Node) int {
	switch n := n.(type) {
	case Literal:
		return 2 + int(datum.CostOf(n.Value).Steps/datum.StepsToPass)
	case Column:
		return 2 + len(n.Name)
	case Unary:
		return 2 + Size(n.X)
	case Binary:
		return 2 + Size(n.L) + Size(n.R)
	case In:
		return Size(n.X) + sizeOfAll(n.List)
	case Between:
		return 2 + Size(n.X) + Size(n.Low) + Size(n.High)
	case Case:
		size := 2 + Size(n.Operand) + Size(n.Else)
		for _, w := range n.Whens {
			size += Size(w.Cond) + Size(w.Then)
		}
		return size
	case Cast:
		return 2 + Size(n.X)
	case Call:
		return len(n.Name) + sizeOfAll(n.Args)
	case Array:
		return sizeOfAll(n.Elems)
	}
	return 0
}

func sizeOfAll(ns []Node) int {
	size := 2
	for _, n := range ns {
		size += Size(n)
	}
	return size
}

// nodeVersion is the first byte of an encoded node.
const nodeVersion = 1
