// Package baretree provides a B-tree field that does not slow down the build.
//
// The compiler generates all methods of an instantiated generic type again in each package that can
// reach the type through its imports, even through unexported fields. For a btree.Map in the catalog
// or the materializer, that takes longer than compiling most packages themselves.
package baretree

import (
	"cmp"

	"github.com/tidwall/btree"
)

// Tree is a btree.Map without its methods. The zero value is empty.
type Tree[K cmp.Ordered, V any] btree.Map[K, V]

// Of returns t with its methods.
func Of[K cmp.Ordered, V any](t *Tree[K, V]) *btree.Map[K, V] { return (*btree.Map[K, V])(t) }

// Copy returns a tree that shares its nodes with t until either is changed. It writes to t.
func Copy[K cmp.Ordered, V any](t *Tree[K, V]) Tree[K, V] { return Tree[K, V](*Of(t).Copy()) }
