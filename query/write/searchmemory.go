package write

import (
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/query/txbudget"
	"kalamlog.dev/kalam/query/write/returning"
)

// uncountedBytes is the memory that the rows of a search may use without an account.
const uncountedBytes = 1 << 20

// searchMemory counts the rows that a statement or a script has found, outside an interactive
// transaction. The rows that a request brings are counted with its text; see package admission.
type searchMemory struct {
	account *txbudget.Account // nil below uncountedBytes
	earlier int               // bytes of the earlier statements of a script
	current int
	pinned  bool // the script would have another result on disk
}

// endStatement records that the rows of the current statement remain until the script ends.
func (m *searchMemory) endStatement() { m.earlier, m.current = m.earlier+m.current, 0 }

// release returns all memory. m may be nil.
func (m *searchMemory) release() {
	if m == nil {
		return
	}
	if m.account != nil {
		m.account.Set(0)
	}
	m.earlier, m.current = 0, 0
}

// lacksMemory counts the rows that a search of t has found so far, and reports whether they must move to
// disk. They are only counted if that would change the result of the statement. ret may be nil.
func (s *statement) lacksMemory(t *catalog.Table, ret *returning.Clause, rows, bytes int) bool {
	if s.aside != nil || s.Interactive() != nil {
		return false
	}
	m := &s.found
	if s.Transaction != nil {
		m = s.Transaction.found
	}
	m.current = rowMemory(rows, bytes)
	if m.earlier+m.current <= uncountedBytes {
		return false
	}
	if m.account == nil {
		m.account = s.Budget.Open(&s.Caller)
	}
	if !s.counted {
		sameResult := ret == nil || s.Once.Key == "" && ret.CheckUncommitted() == nil
		m.account.Exempt = m.pinned || !sameResult || t.Topic != nil || t.IsQueue() || !s.canSpill()
		s.counted = true
	}
	return m.account.Reserve(m.earlier+m.current) != nil
}
