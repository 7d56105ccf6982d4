package materializer

import (
	"context"
	"errors"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/materializer/large"
	"kalamlog.dev/kalam/materializer/storage"
)

// CheckErasable returns an error if the storage backend does not support EraseStore.
func (m *Materializer) CheckErasable() error {
	_, err := m.eraser()
	return err
}

// EraseStore removes all deleted and replaced data from the files of this node's state stores. It
// first waits for the current large transactions, whose chunks are copies of rows.
func (m *Materializer) EraseStore(ctx context.Context) error {
	if _, err := m.board.Await(ctx, func(*large.Record) bool { return true }); err != nil {
		return err
	}
	defer m.leases.limit(eraseGrace)()
	for _, g := range m.groups() {
		e, err := g.eraser()
		if err == nil {
			err = errors.Join(g.releaseEarlier(), e.Erase(ctx))
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (m *groupState) eraser() (storage.Eraser, error) {
	m.mu.RLock() // the state of a group that is not served may still have old rows in its files
	backend, err := m.backend, m.readableLocked()
	m.mu.RUnlock()
	e, ok := backend.(storage.Eraser)
	if err == nil && !ok {
		err = problem.New(problem.Unsupported, "the storage backend cannot erase deleted rows from its files").
			WithHint(`PURGE requires storage.backend = "pebble" on every node`)
	}
	return e, err
}
