// Package cow implements sorted copy-on-write maps. Copying takes constant time, because the copy
// and the original share all unmodified data.
package cow

// Map is a sorted map with string keys. The zero value is empty and ready to use. Once several
// goroutines use a Map it must not be changed any more; reading and cloning it is then safe.
type Map[K ~string, V any] struct{ tree stringTree }

// Clone returns a copy that may be changed. Copying a tree writes to it. Here this is the tree of m,
// a copy that nobody else uses, and not the original.
func (m Map[K, V]) Clone() Map[K, V] { return Map[K, V]{m.tree.clone()} }

// Len returns the number of keys.
func (m *Map[K, V]) Len() int { return m.tree.len() }

// Get returns the value of a key.
func (m *Map[K, V]) Get(key K) (V, bool) { return typed[V](m.tree.get(string(key))) }

// Set adds or replaces the value of a key.
func (m *Map[K, V]) Set(key K, value V) { m.tree.set(string(key), value) }

// Delete removes a key, and returns its value.
func (m *Map[K, V]) Delete(key K) (V, bool) { return typed[V](m.tree.delete(string(key))) }

// Ascend calls yield for the entries from a key on, until it returns false.
func (m *Map[K, V]) Ascend(from K, yield func(K, V) bool) {
	m.tree.ascend(string(from), func(key string, stored any) bool {
		value, _ := stored.(V)
		return yield(K(key), value)
	})
}

// Scan is like Ascend for all entries.
func (m *Map[K, V]) Scan(yield func(K, V) bool) { m.Ascend("", yield) }

// Keys returns the keys in order.
func (m *Map[K, V]) Keys() []K { return keys(m.Scan, m.Len()) }

// Values returns the values in the order of their keys.
func (m *Map[K, V]) Values() []V { return values(m.Scan, m.Len()) }

func typed[V any](stored any, ok bool) (V, bool) {
	value, _ := stored.(V)
	return value, ok
}

func keys[K, V any](scan func(func(K, V) bool), n int) []K {
	all := make([]K, 0, n)
	for key := range scan {
		all = append(all, key)
	}
	return all
}

func values[K, V any](scan func(func(K, V) bool), n int) []V {
	all := make([]V, 0, n)
	for _, value := range scan {
		all = append(all, value)
	}
	return all
}
