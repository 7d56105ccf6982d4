package materializer

import "kalamlog.dev/kalam/materializer/catalog"

// NoteFetch records that a Kafka consumer has a position in t, if an added primary key could replace t.
func (m *Materializer) NoteFetch(t *catalog.Table) {
	if (t.Derived != nil || t.HasHiddenKey()) && !m.WasFetched(t) {
		m.fetched.Store(t.ID, true)
	}
}

// WasFetched reports whether NoteFetch has recorded t since this node started.
func (m *Materializer) WasFetched(t *catalog.Table) bool {
	_, ok := m.fetched.Load(t.ID)
	return ok
}
