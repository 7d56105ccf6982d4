package admission

import (
	"context"
	"math"
	"sync"
	"time"

	"kalamlog.dev/kalam/internal/system/clock"
)

// Debt is the background work that a table's writes have caused and that remains to be done.
type Debt struct {
	Cause
	// Ratio is that work relative to the amount at which writers begin to be slowed.
	Ratio float64
}

const (
	// At a ratio of 1, a table accepts fullRate bytes per second. Each further unit halves that rate
	// halvings times, so the debt settles where the writers are as fast as the background work.
	fullRate = 256 << 20
	halvings = 6

	debtLifetime = 100 * time.Millisecond // of a measurement
	// A lane saves up this much time, so that short delays need no timer.
	burst = 10 * time.Millisecond
)

// rate returns the bytes per second that a table with this debt accepts in each lane.
func (d Debt) rate() float64 { return fullRate * math.Exp2(-halvings*(d.Ratio-1)) }

// Throttle slows the writers of tables whose background work is behind. The rate applies to all
// writers of a table together, and they take turns. It is safe for concurrent use.
type Throttle[Table comparable] struct {
	measure func(Table) Debt
	monitor *Monitor

	mu       sync.Mutex
	measured time.Time
	debts    map[Table]Debt
	slowed   map[Table]*slowedTable
}

type slowedTable struct {
	writers int // guarded by Throttle.mu
	lanes   [lanes]struct {
		turn *Gate     // has one holder
		paid time.Time // until when the rate has been used; guarded by turn
	}
}

// NewThrottle returns a Throttle that calls measure for the largest debt of a table, at most ten times
// per second. The monitor may be nil.
func NewThrottle[Table comparable](m *Monitor, measure func(Table) Debt) *Throttle[Table] {
	return &Throttle[Table]{measure: measure, monitor: m, debts: map[Table]Debt{}, slowed: map[Table]*slowedTable{}}
}

// Wait returns when a write of the given size may proceed. The errors are those of Gate.Acquire.
func (t *Throttle[Table]) Wait(ctx context.Context, table Table, bytes int) error {
	debt := t.debt(table)
	if debt.Ratio <= 1 {
		return nil
	}
	s := t.join(table)
	defer t.leave(s)
	i, units := classify(bytes)
	lane := &s.lanes[i]
	lane.turn.setCause(debt.Cause)
	if err := lane.turn.Acquire(ctx, units); err != nil {
		return err
	}
	defer lane.turn.Release(units)
	if earliest := now().Add(-burst); lane.paid.Before(earliest) {
		lane.paid = earliest
	}
	return t.pay(ctx, table, &lane.paid, float64(units))
}

// pay waits until the table's rate, which changes meanwhile, has allowed for the units.
func (t *Throttle[Table]) pay(ctx context.Context, table Table, paid *time.Time, units float64) error {
	var wait *Wait
	for debt := t.debt(table); debt.Ratio > 1 && units > 0; debt = t.debt(table) {
		step := min(units/debt.rate(), debtLifetime.Seconds())
		units = math.Floor(units - step*debt.rate() + 0.5)
		*paid = paid.Add(time.Duration(step * float64(time.Second)))
		pause := paid.Sub(now())
		if pause <= 0 {
			continue
		}
		if wait == nil {
			wait = t.monitor.Begin(ctx, debt.Cause)
			defer lend(ctx)()
		}
		if !clock.Sleep(ctx, pause) {
			return wait.Refuse(ctx)
		}
	}
	if wait != nil {
		wait.End()
	}
	return nil
}

func (t *Throttle[Table]) debt(table Table) Debt {
	t.mu.Lock()
	if at := now(); at.Sub(t.measured) >= debtLifetime {
		t.measured = at
		t.expireLocked()
	}
	debt, ok := t.debts[table]
	t.mu.Unlock()
	if ok {
		return debt
	}
	debt = t.measure(table) // without the lock, which the writers of all tables need
	t.mu.Lock()
	defer t.mu.Unlock()
	t.debts[table] = debt
	return debt
}

func (t *Throttle[Table]) expireLocked() {
	for table, s := range t.slowed {
		if s.writers == 0 && t.debts[table].Ratio <= 1 {
			delete(t.slowed, table)
		}
	}
	clear(t.debts)
}

func (t *Throttle[Table]) join(table Table) *slowedTable {
	t.mu.Lock()
	defer t.mu.Unlock()
	s := t.slowed[table]
	if s == nil {
		s = &slowedTable{}
		for i := range s.lanes {
			s.lanes[i].turn = NewGate(GateOptions{Monitor: t.monitor})
		}
		t.slowed[table] = s
	}
	s.writers++
	return s
}

func (t *Throttle[Table]) leave(s *slowedTable) {
	t.mu.Lock()
	defer t.mu.Unlock()
	s.writers--
}
