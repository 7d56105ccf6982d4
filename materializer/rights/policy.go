package rights

import (
	"encoding/json"

	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/log"
)

// Policy is a row policy, which CREATE POLICY makes. Its expressions are kept as SQL text and are
// compiled when they are used.
type Policy struct {
	Table       log.TableID     `json:"table,omitempty"`
	Name        string          `json:"name,omitempty"`
	Restrictive bool            `json:"restrictive,omitempty"` // all of these must hold, beside one that is permissive
	For         identity.Access `json:"for,omitempty"`         // Select, Insert, Update, Delete, or all four
	To          []string        `json:"to,omitempty"`          // roles; empty: everybody
	Using       string          `json:"using,omitempty"`       // about rows that exist; empty: the policy has no effect on them
	Check       string          `json:"check,omitempty"`       // about new rows; empty: Using
	Schema      string          `json:"schema,omitempty"`      // of names without one in the expressions
	Created     int64           `json:"created,omitempty"`     // when a condition was last stated, in microseconds
}

// Row returns the row of system.policies.
func (p *Policy) Row() ([]datum.Value, error) {
	roles, err := json.Marshal(p.To)
	return []datum.Value{
		datum.IntOf(datum.BigInt, int64(p.Table)), datum.TextOf(p.Name), datum.BoolOf(p.Restrictive), datum.TextOf(p.For.String()),
		datum.JSONOf(string(roles)), datum.TextOf(p.Using), datum.TextOf(p.Check), datum.TextOf(p.Schema), datum.IntOf(datum.TimestampTZ, p.Created),
	}, err
}

func policyOf(row []datum.Value) (*Policy, error) {
	access, err := identity.ParseAccess(row[3].Str())
	if err != nil {
		return nil, err
	}
	p := &Policy{
		Table: log.TableID(row[0].Int()), Name: row[1].Str(), Restrictive: isTrue(row[2]), For: access, Using: row[5].Str(),
		Check: row[6].Str(), Schema: row[7].Str(), Created: microsOf(row[8]),
	}
	return p, decode(row[4], &p.To)
}
