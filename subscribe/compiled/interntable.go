package compiled

import (
	"runtime"
	"sync"
	"weak"
)

// internTable returns the same value for equal keys. It retains a value only while the value is
// referenced elsewhere.
type internTable[K comparable, V any] struct {
	mu     sync.Mutex
	values map[K]weak.Pointer[V]
}

// get returns the value of k, calling create if there is none. Concurrent callers may each call
// create, but all of them get the same value.
func (s *internTable[K, V]) get(k K, create func() (*V, error)) (*V, error) {
	if v := s.lookup(k); v != nil {
		return v, nil
	}
	v, err := create()
	if err != nil {
		return nil, err
	}
	return s.put(k, v), nil
}

// lookup returns the value of k, or nil.
func (s *internTable[K, V]) lookup(k K) *V {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.values[k].Value()
}

// put adds v unless k already has a value, and returns the value of k.
func (s *internTable[K, V]) put(k K, v *V) *V {
	s.mu.Lock()
	defer s.mu.Unlock()
	if existing := s.values[k].Value(); existing != nil {
		return existing
	}
	if s.values == nil {
		s.values = make(map[K]weak.Pointer[V])
	}
	s.values[k] = weak.Make(v)
	// The owner of s may reference v, so a cleanup that referenced s would keep both for ever.
	table := weak.Make(s)
	runtime.AddCleanup(v, func(k K) {
		if s := table.Value(); s != nil {
			s.remove(k)
		}
	}, k)
	return v
}

// remove removes k, unless it has a new value.
func (s *internTable[K, V]) remove(k K) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.values[k].Value() == nil {
		delete(s.values, k)
	}
}
