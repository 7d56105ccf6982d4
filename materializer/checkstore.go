package materializer

import (
	"context"
	"errors"
	"fmt"

	"kalamlog.dev/kalam/materializer/storage"
)

// CheckStore reads everything that the state stores hold, also what no row needs any more. Damage
// is storage.ErrDamaged.
func (m *Materializer) CheckStore(ctx context.Context) error {
	var errs []error
	for _, g := range m.groups() {
		errs = append(errs, g.checkStore(ctx))
	}
	return errors.Join(errs...)
}

func (m *groupState) checkStore(ctx context.Context) error {
	m.mu.RLock()
	backend := m.backend
	m.mu.RUnlock()
	if backend == nil {
		return storage.ErrClosed
	}
	c, ok := backend.(storage.Checker)
	if !ok {
		return nil
	}
	if err := c.Check(ctx); err != nil {
		return fmt.Errorf("check state store: %w", err)
	}
	return nil
}
