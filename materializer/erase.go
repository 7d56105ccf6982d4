package materializer

import (
	"context"
	"errors"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/materializer/storage"
)

// CheckErasable returns an error if the storage backend does not support EraseStore.
func (m *Materializer) CheckErasable() error {
	_, err := m.groups[0].eraser()
	return err
}

// EraseStore removes all deleted and replaced data from the files of this node's state stores.
func (m *Materializer) EraseStore(ctx context.Context) error {
	for _, g := range m.groups {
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
	backend, _, err := m.now()
	e, ok := backend.(storage.Eraser)
	if err == nil && !ok {
		err = problem.New(problem.Unsupported, "the storage backend cannot erase deleted rows from its files").
			WithHint(`PURGE requires storage.backend = "pebble" on every node`)
	}
	return e, err
}
