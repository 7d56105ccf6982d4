package session

import (
	"cmp"
	"context"
	"maps"
	"math"
	"math/rand/v2"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/pgvalue"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/materializer/lock"
	"kalamlog.dev/kalam/materializer/rights"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/postgres/pgcatalog"
	"kalamlog.dev/kalam/query/session/activity"
	"kalamlog.dev/kalam/query/session/notify"
	"kalamlog.dev/kalam/query/session/setting"
)

// backend is the part of a session that other sessions can see.
type backend struct {
	pid     uint32
	visible atomic.Pointer[visibleSettings]

	mu             sync.Mutex
	caller         identity.Caller
	address        string
	interrupt      func(fatal error) // nil without a connection
	started, asked int64             // microseconds
	statement      []byte
	active         atomic.Bool
	answered       atomic.Int64 // microseconds
	waits          atomic.Int32 // for locks
}

// visibleSettings is an immutable copy of a session's settings.
type visibleSettings struct {
	setting.Values
	reported map[string]string
}

// backends has the sessions of this node by their process IDs.
type backends struct{ sync.Map }

// newProcessID returns a random ID, so that it is unlikely to name a session of another node.
func newProcessID() uint32 { return 1 + rand.Uint32N(math.MaxInt32) }

// add gives s an unused ID.
func (b *backends) add(s *Session) {
	for taken := true; taken; {
		s.pid = newProcessID()
		_, taken = b.LoadOrStore(s.pid, s)
	}
}

// Connect registers the connection of a session. interrupt must not block. It cancels the running
// statement and, if fatal is not nil, ends the connection with that error.
func (s *Session) Connect(caller identity.Caller, address string, interrupt func(fatal error)) {
	s.backend.mu.Lock()
	s.caller, s.address, s.interrupt, s.started = caller, address, interrupt, clock.Micros(s.manager.Clock)
	s.backend.mu.Unlock()
	s.block.cancel = func() { interrupt(nil) }
	s.block.local.Listener = s.manager.Writes.Bus.NewListener()
	s.copySettings()
}

// Listener returns the channels of the connection. Only the goroutine that sends its requests may use it.
func (s *Session) Listener() *notify.Listener { return s.block.local.Listener }

// ShowingWaits returns a context whose waits for locks appear in pg_stat_activity.
func (b *backend) ShowingWaits(ctx context.Context) context.Context {
	return lock.WithCounter(ctx, &b.waits)
}

// ProcessID returns the result of pg_backend_pid.
func (b *backend) ProcessID() uint32 { return b.pid }

// Style returns the settings on which the formats of values depend.
func (b *backend) Style() pgvalue.Style { return b.visible.Load().Style() }

// CopiesInSteps reports whether kalam.copy_atomic is off.
func (b *backend) CopiesInSteps() bool { return b.visible.Load().CopyInSteps }

// Sends reports whether client_min_messages admits a "notice" or a "warning".
func (b *backend) Sends(level string) bool { return b.visible.Load().Sends(level) }

// Reported returns the settings whose changes PostgreSQL's protocol reports. The map is immutable.
func (b *backend) Reported() map[string]string { return b.visible.Load().reported }

// Record notes the start of a statement. It omits the text of those that can contain secrets.
func (b *backend) Record(piece parse.Piece, now int64) {
	const longest = 1024
	text := piece.Text()
	switch word := piece.FirstWord(); word {
	case "select", "with", "insert", "update", "delete", "merge", "begin", "commit":
	case "create", "alter", "execute", "explain", "purge":
		text = strings.ToUpper(word)
	default: // for example DO, or a misspelled ALTER
		if lower := strings.ToLower(text); strings.Contains(lower, "password") || strings.Contains(lower, "secret") {
			text = strings.ToUpper(word)
		}
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	b.statement, b.asked = append(b.statement[:0], text[:min(len(text), longest)]...), now
}

// Client returns the address of the connection, if there is one, and the text that Record has noted.
func (b *backend) Client() (address netip.AddrPort, statement string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	address, _ = netip.ParseAddrPort(b.address) // the zero value is not valid
	return address, strings.ToValidUTF8(string(b.statement), "")
}

// ListSubscription shows a subscription of a connection as its running statement until done is called.
func (s *Session) ListSubscription(sql string) (done func()) {
	pieces, err := parse.SplitVerbatim(sql)
	if err != nil || len(pieces) == 0 { // the subscription fails too
		return func() {}
	}
	client := activity.Client{Owner: activity.OwnerOf(&s.caller), Interface: "postgres", Address: s.caller.Login.Address, ProcessID: s.pid}
	return s.manager.Activity.List(client, pieces, s.block.cancel)
}

// controls reports whether the caller may see and interrupt s, whose backend is locked.
func controls(c *call.Call, s *Session) bool {
	return s == Of(c.Local) || activity.OwnerOf(&s.caller).Allows(&c.Caller)
}

func isSuperuser(all *rights.Rights, name string) bool {
	role := all.Role(name)
	return role != nil && role.Superuser
}

// Signal interrupts a connection or a running request of this node, and reports whether it exists.
func (m *Manager) Signal(c *call.Call, all *rights.Rights, pid int64, fatal error) (bool, error) {
	if c.Local.Front != nil {
		return c.Local.Front.Signal(&c.Caller, pid, fatal)
	}
	found, _ := m.backends.Load(uint32(pid))
	s, _ := found.(*Session)
	var interrupt func(error)
	var allowed bool
	signals := c.Caller.Login.Scope == nil && all.HasStandard(&c.Caller, rights.SignalBackend)
	if s != nil {
		s.backend.mu.Lock()
		interrupt, allowed = s.interrupt, controls(c, s) || signals && !isSuperuser(all, s.caller.SignedIn().Name)
		s.backend.mu.Unlock()
	}
	if interrupt == nil {
		return m.Activity.Kill(&c.Caller, func(r activity.Running) bool { return int64(r.ProcessID) == pid }), nil
	}
	if !allowed {
		return false, problem.New(problem.Forbidden, "only administrators can interrupt the sessions of other users")
	}
	if interrupt(fatal); s == Of(c.Local) {
		return true, cmp.Or[error](fatal, problem.New(problem.Cancelled, "canceling statement due to user request"))
	}
	return true, nil
}

// ActivityRows returns the rows of pg_stat_activity: the connections, and the running statements of the
// other interfaces.
func (m *Manager) ActivityRows(c *call.Call) []map[string]string {
	if c.Local.Front != nil {
		return c.Local.Front.Rows(&c.Caller, "pg_stat_activity")
	}
	rows := map[uint32]map[string]string{}
	for _, found := range m.backends.Range {
		s, _ := found.(*Session)
		s.backend.mu.Lock()
		if s.interrupt != nil && controls(c, s) {
			rows[s.pid] = s.row(s.Status(), s.block.began.Load())
		}
		s.backend.mu.Unlock()
	}
	for _, r := range m.Activity.Running(&c.Caller) {
		row, started := rows[r.ProcessID], datum.IntOf(datum.TimestampTZ, r.Started.UnixMicro()).String()
		if row == nil {
			row = activityRow(r.ProcessID, r.Owner.Name, r.Interface, started)
			rows[r.ProcessID] = row
			if r.Address != "" {
				row["client_addr"] = r.Address
			}
		}
		row["state"], row["query"], row["query_start"] = "active", r.Text(), started
		row["xact_start"], row["state_change"] = cmp.Or(row["xact_start"], started), started
		row["query_id"] = strconv.FormatInt(int64(r.Piece.ShapeID()), 10)
	}
	return slices.Collect(maps.Values(rows))
}

// activityRow returns the columns of pg_stat_activity that do not depend on the statement.
func activityRow(pid uint32, user, application, started string) map[string]string {
	return map[string]string{
		"datid": strconv.Itoa(pgcatalog.DatabaseOID), "datname": pgcatalog.Database, "pid": strconv.Itoa(int(pid)), "backend_type": "client backend",
		"usename": user, "usesysid": strconv.Itoa(int(pgcatalog.RoleOID(user))), "application_name": application, "backend_start": started,
	}
}

// row describes a backend that is locked.
func (b *backend) row(status Status, began int64) map[string]string {
	row := activityRow(b.pid, b.caller.Name, b.visible.Load().ApplicationName, datum.IntOf(datum.TimestampTZ, b.started).String())
	row["query"] = strings.ToValidUTF8(string(b.statement), "")
	row["state"] = [...]string{Idle: "idle", InTransaction: "idle in transaction", Failed: "idle in transaction (aborted)"}[status]
	if b.active.Load() {
		row["state"] = "active"
	}
	for column, micros := range map[string]int64{"query_start": b.asked, "xact_start": began, "state_change": max(b.started, b.asked, b.answered.Load())} {
		if micros != 0 {
			row[column] = datum.IntOf(datum.TimestampTZ, micros).String()
		}
	}
	if b.waits.Load() > 0 {
		row["wait_event_type"] = "Lock"
	}
	if host, port, err := net.SplitHostPort(b.address); err == nil {
		row["client_addr"], row["client_port"] = host, port
	}
	return row
}
