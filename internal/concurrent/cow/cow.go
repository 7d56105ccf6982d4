// Package cow implements a sorted copy-on-write map. Copying takes constant time, because the copy
// and the original share all unmodified data.
package cow

import (
	"cmp"

	"github.com/tidwall/btree"
)

// Map is a sorted map. The zero value is empty and ready to use. Once several goroutines use a Map
// it must not be changed any more; reading and cloning it is then safe.
//
// The tree holds values of any type, because the compiler generates all methods of each kind of tree
// again in every package that uses the catalog.
type Map[K cmp.Ordered, V any] struct{ tree btree.Map[K, any] }

// Clone returns a copy that may be changed. btree's Copy writes to its receiver. Here this is m, a
// copy that nobody else uses, and not the original.
func (m Map[K, V]) Clone() Map[K, V] { return Map[K, V]{*m.tree.Copy()} }

// Len returns the number of keys.
func (m *Map[K, V]) Len() int { return m.tree.Len() }

// Get returns the value of a key.
func (m *Map[K, V]) Get(key K) (V, bool) {
	stored, ok := m.tree.Get(key)
	value, _ := stored.(V)
	return value, ok
}

// Set adds or replaces the value of a key.
func (m *Map[K, V]) Set(key K, value V) { m.tree.Set(key, value) }

// Delete removes a key, and returns its value.
func (m *Map[K, V]) Delete(key K) (V, bool) {
	stored, ok := m.tree.Delete(key)
	value, _ := stored.(V)
	return value, ok
}

// Ascend calls yield for the entries from a key on, until it returns false.
func (m *Map[K, V]) Ascend(from K, yield func(K, V) bool) {
	m.tree.Ascend(from, func(key K, stored any) bool {
		value, _ := stored.(V)
		return yield(key, value)
	})
}

// Scan is like Ascend for all entries.
func (m *Map[K, V]) Scan(yield func(K, V) bool) {
	first, _, _ := m.tree.Min()
	m.Ascend(first, yield)
}

// Keys returns the keys in order.
func (m *Map[K, V]) Keys() []K { return m.tree.Keys() }

// Values returns the values in the order of their keys.
func (m *Map[K, V]) Values() []V {
	values := make([]V, 0, m.Len())
	for _, value := range m.Scan {
		values = append(values, value)
	}
	return values
}
