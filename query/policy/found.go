package policy

import (
	"crypto/sha256"
	"encoding/binary"
	"hash/maphash"
	"iter"
	"maps"
	"slices"

	"kalamlog.dev/kalam/internal/sql/datum"
)

// found is the result of a subquery: the number of rows for each tuple without NULL (but see
// firstRow). A copy must call fork before it calls add.
type found struct {
	base   *counts // shared with earlier versions if recent is not nil
	recent counts  // added to base

	size     int // tuples with a positive count
	negative int // tuples with a negative count
	nulls    int // rows in which a value is NULL
	rows     int // including nulls
	bytes    int // approximate memory

	// These are sums of hashes of the tuples. digest is the same on all nodes. A user could choose
	// values that make it collide, so only secret decides whether two results are equal.
	digest, secret uint64
}

// counts maps the keyOf a tuple to a number of rows other than 0.
type counts map[string]int

func (c counts) add(key string, rows int) {
	if n := c[key] + rows; n != 0 {
		c[key] = n
	} else {
		delete(c, key)
	}
}

// tupleBytes is the approximate size of an entry of counts, without its key.
const tupleBytes = 56

var secretSeed = maphash.MakeSeed()

// keyOf encodes a tuple. All integers become BIGINT.
func keyOf(tuple []datum.Value) string {
	key := make([]byte, 0, 64)
	for _, v := range tuple {
		if v.Kind().IsInteger() {
			v = datum.IntOf(datum.BigInt, v.Int())
		}
		key = datum.AppendValue(key, datum.Canonical(v))
	}
	return string(key)
}

// appendTuple appends the values of a key to tuple.
func appendTuple(tuple []datum.Value, key string) ([]datum.Value, error) {
	for rest := []byte(key); len(rest) > 0; {
		v, n, err := datum.DecodeValue(rest)
		if err != nil {
			return nil, err
		}
		tuple, rest = append(tuple, v), rest[n:]
	}
	return tuple, nil
}

func newFound() found { return found{base: &counts{}} }

// maxRecent is the number of changed tuples from which fork copies the whole result.
const maxRecent = 1024

// fork makes f independent of the result that it was copied from.
func (f *found) fork() {
	changed := f.recent
	f.recent = counts{}
	if len(changed) <= min(maxRecent, f.size) {
		maps.Copy(f.recent, changed)
		return
	}
	f.base = new(maps.Clone(*f.base))
	for key, rows := range changed {
		f.base.add(key, rows)
	}
}

func (f *found) count(key string) int { return (*f.base)[key] + f.recent[key] }

// add adds one row with a tuple if rows is 1, and removes one if it is -1.
func (f *found) add(key string, rows int) {
	before := f.count(key)
	if f.recent != nil {
		f.recent.add(key, rows)
	} else {
		f.base.add(key, rows)
	}
	f.rows += rows
	switch min(before, before+rows) {
	case -1:
		f.negative -= rows
	case 0:
		sum := sha256.Sum256([]byte(key))
		f.size += rows
		f.bytes += rows * (len(key) + tupleBytes)
		f.digest += uint64(rows) * binary.BigEndian.Uint64(sum[:])
		f.secret += uint64(rows) * maphash.Bytes(secretSeed, sum[:])
	}
}

// isValid reports whether all removed rows were also added.
func (f *found) isValid() bool { return f.negative == 0 && f.nulls >= 0 }

// same reports whether f and g produce the same condition.
func (f *found) same(g *found) bool {
	return (f.nulls > 0) == (g.nulls > 0) && f.size == g.size && f.secret == g.secret
}

// keys yields the keys of the tuples, in no particular order.
func (f *found) keys() iter.Seq[string] {
	return func(yield func(string) bool) {
		for key, rows := range *f.base {
			if rows+f.recent[key] > 0 && !yield(key) {
				return
			}
		}
		for key, rows := range f.recent {
			if rows > 0 && (*f.base)[key] == 0 && !yield(key) {
				return
			}
		}
	}
}

// sorted returns the tuples in ascending order.
func (f *found) sorted() ([][]datum.Value, error) {
	tuples := make([][]datum.Value, 0, f.size)
	for key := range f.keys() {
		tuple, err := appendTuple(nil, key)
		if err != nil {
			return nil, err
		}
		tuples = append(tuples, tuple)
	}
	slices.SortFunc(tuples, func(a, b []datum.Value) int { return slices.CompareFunc(a, b, datum.Compare) })
	return tuples, nil
}
