package spill

import (
	"maps"
	"slices"

	"kalamlog.dev/kalam/materializer/storage"
)

// Map is a map that moves to a File as it grows. With a nil File it stays in memory. The zero value is
// empty.
type Map struct {
	recent map[string]string
	bytes  int
	older  Tree
}

// IsZero reports whether Set was never called.
func (m *Map) IsZero() bool { return m.recent == nil }

// Get returns the value of key, or "".
func (m *Map) Get(f *File, key string) string {
	if value, ok := m.recent[key]; ok || len(m.older.runs) == 0 {
		return value
	}
	return string(m.older.Get(f, []byte(key)))
}

// Set replaces the value of key.
func (m *Map) Set(f *File, key, value string) {
	const perEntry = 64
	if m.recent == nil {
		m.recent = map[string]string{}
	}
	m.recent[key] = value
	m.bytes += len(key) + len(value) + perEntry
	if f == nil || m.bytes < f.BufferBytes() {
		return
	}
	entries := make([]storage.Entry, 0, len(m.recent))
	for _, key := range slices.Sorted(maps.Keys(m.recent)) {
		entries = append(entries, storage.Entry{Key: []byte(key), Value: []byte(m.recent[key])})
	}
	m.older.Add(f, entries)
	m.bytes = 0
	clear(m.recent)
}
