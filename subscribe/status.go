package subscribe

import (
	"fmt"

	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/livequery"
	"kalamlog.dev/kalam/materializer/storage"
)

// Status describes a stored live query.
type Status struct {
	ID        string
	Table     string // qualified name; empty: the table was dropped
	Owner     string
	Named     bool          // kept when its subscriber disconnects
	Connected bool          // a subscriber is connected to this node
	Position  *log.Position // nil: its subscriber has not received all initial rows
	Behind    int64         // changes of the table after Position; negative: unknown
}

// Statuses returns the stored live queries, ordered by ID.
func (r *Registry) Statuses() ([]Status, error) {
	if r.store == nil {
		return nil, nil
	}
	view, err := r.options.Materializer.View()
	if err != nil {
		return nil, fmt.Errorf("open view: %w", err)
	}
	defer view.Close()
	var all []Status
	for row, err := range view.Scan(r.store.table, 0, storage.Range{}) {
		if err != nil {
			return nil, fmt.Errorf("read stored live queries: %w", err)
		}
		q, err := newStoredQuery(row)
		if err != nil {
			return nil, err
		}
		all = append(all, r.status(q))
	}
	return all, nil
}

func (r *Registry) status(q *storedQuery) Status {
	s := Status{ID: livequery.Name(q.key), Owner: q.owner, Named: q.options.Named, Position: q.position, Behind: -1}
	if sub := r.find(q.key); sub != nil {
		s.Connected = true
		if sent, _ := sub.sent(); !sent.IsZero() && q.options.Ack != AckClient {
			s.Position = &sent
		}
	}
	t, err := r.tableOf(q)
	if err != nil {
		return s // the table was dropped
	}
	s.Table = t.QualifiedName()
	if s.Position == nil {
		return s
	}
	if ends, err := r.endsAt(t, *s.Position); err == nil {
		s.Behind = 0
		for i, end := range ends {
			s.Behind += int64(r.options.Log.End(log.Partition{Table: t.ID, ID: log.PartitionID(i)}) - end)
		}
	}
	return s
}
