package cow

// IntMap is a [Map] with integer keys.
type IntMap[K ~uint32 | ~uint64, V any] struct{ tree intTree }

// Clone returns a copy that may be changed.
func (m IntMap[K, V]) Clone() IntMap[K, V] { return IntMap[K, V]{m.tree.clone()} }

// Len returns the number of keys.
func (m *IntMap[K, V]) Len() int { return m.tree.len() }

// Get returns the value of a key.
func (m *IntMap[K, V]) Get(key K) (V, bool) { return typed[V](m.tree.get(uint64(key))) }

// Set adds or replaces the value of a key.
func (m *IntMap[K, V]) Set(key K, value V) { m.tree.set(uint64(key), value) }

// Delete removes a key, and returns its value.
func (m *IntMap[K, V]) Delete(key K) (V, bool) { return typed[V](m.tree.delete(uint64(key))) }

// Ascend calls yield for the entries from a key on, until it returns false.
func (m *IntMap[K, V]) Ascend(from K, yield func(K, V) bool) {
	m.tree.ascend(uint64(from), func(key uint64, stored any) bool {
		value, _ := stored.(V)
		return yield(K(key), value)
	})
}

// Scan is like Ascend for all entries.
func (m *IntMap[K, V]) Scan(yield func(K, V) bool) { m.Ascend(0, yield) }

// Keys returns the keys in order.
func (m *IntMap[K, V]) Keys() []K { return keys(m.Scan, m.Len()) }

// Values returns the values in the order of their keys.
func (m *IntMap[K, V]) Values() []V { return values(m.Scan, m.Len()) }
