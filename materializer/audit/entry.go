package audit

import (
	"fmt"
	"strings"
	"unicode/utf8"

	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/drafting"
	"kalamlog.dev/kalam/materializer/mutation"
)

// The actions that are no statements of SQL.
const (
	SignIn  = "SIGN IN"
	Mint    = "MINT TOKEN"
	ActFor  = "EXECUTE AS USER"
	Backup  = "BACKUP"
	Restore = "RESTORE"
	SetUp   = "SET ROOT PASSWORD"
)

// The outcomes of an action.
const (
	Done    = "done"
	Refused = "refused"
)

// Entry is a row of system.audit_log. Nothing of it may be secret.
type Entry struct {
	At      int64 // microseconds
	User    string
	Role    string // as which the user acted; it is stored before Detail
	Address string // the user's
	Action  string // such as CREATE TABLE
	Object  string // what the action was about
	Outcome string // default Done
	Detail  string
	Node    uint64
}

// By returns an entry about something that a caller has done.
func By(c *identity.Caller, action, object string) Entry {
	e := Entry{User: c.SignedIn().Name, Address: c.Login.Address, Action: action, Object: object}
	if c.Login.Assumed() {
		e.Role = c.Name
	}
	return e
}

// The longest texts of an entry, in bytes.
const (
	maxName   = 200
	maxDetail = 2000
)

// Mutation returns what adds the entry to the log.
func (e *Entry) Mutation(c *catalog.Catalog) (mutation.Mutation, error) {
	outcome := e.Outcome
	if outcome == "" {
		outcome = Done
	}
	detail := e.Detail
	if e.Role != "" {
		detail = fmt.Sprintf("as role %q: %s", e.Role, detail)
	}
	var ids drafting.IDs
	return c.TableByID(catalog.SystemAuditLog).RowMutation(mutation.Insert, []datum.Value{
		ids.ULID(), datum.IntOf(datum.TimestampTZ, e.At), textOf(e.User, maxName), textOf(e.Address, maxName), textOf(e.Action, maxName),
		textOf(e.Object, maxName), textOf(outcome, maxName), textOf(detail, maxDetail), datum.IntOf(datum.BigInt, int64(e.Node)),
	})
}

// textOf returns a text that may come from anybody, NULL if it is empty.
func textOf(s string, most int) datum.Value {
	if s == "" {
		return datum.Value{}
	}
	if len(s) > most {
		for most > 0 && !utf8.RuneStart(s[most]) {
			most--
		}
		s = s[:most] + "…"
	}
	return datum.TextOf(strings.ReplaceAll(strings.ToValidUTF8(s, "�"), "\x00", "�"))
}
