package forward

import (
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/cespare/xxhash/v2"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/drafting"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/postgres/pgdriver"
	"kalamlog.dev/kalam/query/session"
	"kalamlog.dev/kalam/query/session/setting"
	"kalamlog.dev/kalam/query/write/scratch"
)

// maxJournalBytes bounds the statements and parameters of a journal.
const maxJournalBytes = 1 << 20

// journal has what a transaction has done since it could last move, so that it can do the same on another
// node. See "Transactions on the wrong node" in DESIGN.md.
type journal struct {
	start    *session.Handover
	settings setting.State
	drawn    drafting.Drawn
	cursors  int    // the mark at the start
	first    uint64 // the shape of the statement that may bind the transaction to a node
	imports  bool   // that is SET TRANSACTION SNAPSHOT

	entries []entry
	bytes   int
	broken  bool         // a statement cannot be repeated
	needs   log.GroupSet // that the transaction is known to need
	wanted  log.GroupSet // that its statements are predicted to need

	expected log.GroupSet // that an earlier transaction with the same first statement has needed
}

// memory is what the front keeps in session.Block.Routing.
type memory struct {
	journal *journal // of the open transaction, or nil

	// The last transaction that was on the wrong node began with failed, and needed these groups. Other
	// sessions may have told affinities something else before it runs again.
	failed uint64
	needed log.GroupSet
}

func memoryOf(b *session.Block) *memory {
	m, ok := b.Routing.(*memory)
	if !ok {
		m = new(memory)
		b.Routing = m
	}
	return m
}

// entry is a statement, and what the client has seen of it.
type entry struct {
	call    call.Call // a template for Engine.NewCall, without Params
	sql     string
	params  []byte
	task    pgdriver.Task
	notices bool // the client takes them
	seen    outcome
}

// outcome summarizes the answer to a statement. It ignores the order of rows, which may differ between nodes.
type outcome struct {
	rows     uint64 // the sum of their hashes
	messages uint64 // likewise, of the notices and the error
	count    int64
}

// digest computes an outcome.
type digest struct {
	outcome
	buffer []byte
}

func (d *digest) add(row []datum.Value) {
	d.buffer = scratch.AppendValues(d.buffer[:0], row)
	d.rows += xxhash.Sum64(d.buffer)
}

// end returns the outcome of a statement that has returned err.
func (d *digest) end(err error) outcome {
	if p := problem.As(err); p != nil {
		d.say(string(p.Code), p.Message, p.Detail)
	} else if err != nil {
		d.say(err.Error())
	}
	return d.outcome
}

func (d *digest) say(texts ...string) {
	for _, text := range texts {
		d.messages += xxhash.Sum64String(text)
	}
}

// listen returns a Call.OnNotice that adds the notices to d, and passes them to next.
func (d *digest) listen(next func(call.Notice)) func(call.Notice) {
	return func(n call.Notice) {
		d.say(n.Message, n.Detail, n.Hint)
		next(n)
	}
}

// openJournal returns the journal of the unit's transaction, which it begins anew if that can move. It
// returns nil if there is none.
func (j *routing) openJournal() *journal {
	b, r := j.Block, j.router
	tx := b.Transaction()
	if tx == nil || j.Call.Local.Front != nil || r.o.Log.Placement().Placed()|r.missing() == 0 {
		return nil
	}
	m := memoryOf(b)
	if b.Remote() == nil && tx.IsMovable() {
		m.journal = nil
		if local, word := j.Call.Local, parse.TransactionWord(j.Pieces[0]); word == "" || word == parse.SetModesWord {
			m.journal = &journal{
				start: b.Handover(), settings: local.Settings, drawn: cloneDrawn(local.Drawn), cursors: local.Cursors.Mark(),
				first: shapeOf(j.Pieces[0]), imports: word != "",
			}
			m.journal.expected = m.needed
			if m.journal.first != m.failed {
				m.journal.expected = r.affinities.of(m.journal.first)
			}
		}
	}
	return m.journal
}

func cloneDrawn(d drafting.Drawn) drafting.Drawn {
	d.Values = maps.Clone(d.Values)
	return d
}

// shapeOf returns a hash of the first names and keywords of a statement.
func shapeOf(p parse.Piece) uint64 {
	const length = 24
	var h xxhash.Digest
	h.Reset()
	words := 0
	for t := range parse.Tokens(p.Text()) {
		if t.Is("values") || words == length { // constants can be words too, such as NULL
			break
		}
		if t.Kind == parse.TokenWord || t.Kind == parse.TokenQuoted {
			_, _ = h.WriteString(t.Text) // it never fails
			words++
		}
	}
	return h.Sum64()
}

// record adds the unit, which has had an outcome.
func (n *journal) record(j *routing, seen outcome) {
	c, p := j.Call, j.Pieces[0]
	n.wanted |= j.predict().groups
	if n.broken || c.Describe || slices.Contains([]string{"prepare", "deallocate"}, p.FirstWord()) { // a rollback does not undo them
		return
	}
	e := entry{sql: strings.Clone(p.Original()), params: scratch.AppendValues(nil, c.Params), task: j.Task, notices: c.OnNotice != nil, seen: seen}
	e.call = call.Call{
		Caller: c.Caller, Local: c.Local, Now: c.Now, Namespace: c.Namespace, Postgres: c.Postgres, Timeout: c.Timeout, Quota: c.Quota,
		UserMemory: c.UserMemory, ParamTypes: slices.Clone(c.ParamTypes), LiteralStyle: c.LiteralStyle,
	}
	const overhead = 1 << 10
	n.entries, n.bytes = append(n.entries, e), n.bytes+overhead+len(e.sql)+len(e.params)
	if _, loads := j.Task.(*pgdriver.CopyFrom); loads || n.bytes > maxJournalBytes || j.predict().resets || isMutex(p) {
		n.discard()
	}
}

func (n *journal) discard() { n.entries, n.broken = nil, true }

// isMutex reports whether a statement takes locks that may protect work outside the database. A repetition
// would release them for a moment.
func isMutex(p parse.Piece) bool {
	if p.FirstWord() != "lock" {
		return p.Locks()
	}
	var last parse.Token
	for t := range parse.Tokens(p.Text()) {
		if last.Is("access") && t.Is("share") {
			return false
		}
		last = t
	}
	return true
}

// maxAffinities bounds affinities, which is emptied when it is full.
const maxAffinities = 4096

// affinities remembers which groups a transaction has needed, by journal.first. It is safe for
// concurrent use.
type affinities struct {
	mu     sync.Mutex
	groups map[uint64]log.GroupSet
}

func (a *affinities) of(first uint64) log.GroupSet {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.groups[first]
}

func (a *affinities) set(first uint64, groups log.GroupSet) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.groups == nil || len(a.groups) == maxAffinities {
		a.groups = map[uint64]log.GroupSet{}
	}
	a.groups[first] = groups
}
