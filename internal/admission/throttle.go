package admission

import (
	"context"
	"maps"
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

	// A measurement is repeated after debtLifetime if the debt is considerable or remeasuredUnits
	// have been written, and otherwise after longestLifetime.
	debtLifetime    = 100 * time.Millisecond
	longestLifetime = 5 * time.Second
	remeasuredUnits = 1 << 20
	considerable    = 0.5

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

	mu     sync.Mutex
	tables map[Table]*account
	swept  time.Time // when unused accounts were last removed
}

// account is the state of a table that has been written recently. Throttle.mu guards it.
type account struct {
	debt     Debt
	measured time.Time
	written  int64        // units since then
	lanes    *[lanes]lane // nil until the table is slowed
}

type lane struct {
	turn *Gate     // has one holder
	paid time.Time // until when the rate has been used; guarded by turn
}

// NewThrottle returns a Throttle that calls measure for the largest debt of a table, at most ten times
// per second. The monitor may be nil.
func NewThrottle[Table comparable](m *Monitor, measure func(Table) Debt) *Throttle[Table] {
	return &Throttle[Table]{measure: measure, monitor: m, tables: map[Table]*account{}}
}

// Wait returns when a write of the given size may proceed. The errors are those of Gate.Acquire.
func (t *Throttle[Table]) Wait(ctx context.Context, table Table, bytes int) error {
	i, units := classify(bytes)
	debt := t.debt(table, units)
	if debt.Ratio <= 1 {
		return nil
	}
	l := &t.lanesOf(table)[i]
	l.turn.setCause(debt.Cause)
	return waitPatiently(ctx, func(ctx context.Context) error {
		if err := l.turn.Acquire(ctx, units); err != nil {
			return err
		}
		defer l.turn.Release(units)
		if earliest := now().Add(-burst); l.paid.Before(earliest) {
			l.paid = earliest
		}
		return t.pay(ctx, table, &l.paid, float64(units))
	})
}

// pay waits until the table's rate, which changes meanwhile, has allowed for the units.
func (t *Throttle[Table]) pay(ctx context.Context, table Table, paid *time.Time, units float64) error {
	var wait *Wait
	for debt := t.debt(table, 0); debt.Ratio > 1 && units > 0; debt = t.debt(table, 0) {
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

// debt returns the debt of a table to which the units are about to be written.
func (t *Throttle[Table]) debt(table Table, units int64) Debt {
	at := now()
	t.mu.Lock()
	a := t.accountLocked(table, at)
	a.written += units
	debt, age := a.debt, at.Sub(a.measured)
	due := age >= longestLifetime || age >= debtLifetime && (debt.Ratio >= considerable || a.written >= remeasuredUnits)
	if due {
		a.measured, a.written = at, 0
	}
	t.mu.Unlock()
	if !due {
		return debt
	}
	debt = t.measure(table) // without the lock, which the writers of all tables need
	t.mu.Lock()
	defer t.mu.Unlock()
	a.debt = debt
	return debt
}

func (t *Throttle[Table]) accountLocked(table Table, at time.Time) *account {
	if at.Sub(t.swept) >= longestLifetime {
		t.swept = at
		maps.DeleteFunc(t.tables, func(_ Table, a *account) bool { return at.Sub(a.measured) >= longestLifetime })
	}
	a := t.tables[table]
	if a == nil {
		a = &account{}
		t.tables[table] = a
	}
	return a
}

func (t *Throttle[Table]) lanesOf(table Table) *[lanes]lane {
	t.mu.Lock()
	defer t.mu.Unlock()
	a := t.accountLocked(table, now())
	if a.lanes == nil {
		a.lanes = new([lanes]lane)
		for i := range a.lanes {
			a.lanes[i].turn = NewGate(GateOptions{Lends: true, Monitor: t.monitor})
		}
	}
	return a.lanes
}
