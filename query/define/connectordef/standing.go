package connectordef

import (
	"cmp"
	"fmt"
	"strings"

	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/query/call/result"
)

// TablePrefix begins the name of the Item that describes a table of a subscription.
const TablePrefix = "table/"

// Standing is the part of such a description that says whether the table follows its source.
type Standing struct {
	Local log.TableID `json:"local"`
	// Copied is the Epoch at its last copy. It is 0 while the table needs one, which is also all that release 0.4 reads.
	Copied uint64 `json:"copied"`
	Stale  string `json:"stale,omitempty"` // why it needs a further copy
	Fault  *Fault `json:"fault,omitempty"`
	Lapsed bool   `json:"lapsed,omitempty"` // it has had a Fault since its last copy
}

// Fault is why a table has stopped.
type Fault struct {
	Message string `json:"message"`
	Hint    string `json:"hint"`
	Epoch   uint64 `json:"epoch"` // a later one tries again
}

// Outdated returns the mark for the readers of the table.
func (s *Standing) Outdated() catalog.Outdated {
	switch {
	case s.Lapsed:
		return catalog.Faulted
	case s.Copied == 0:
		return catalog.Copying
	}
	return ""
}

// FollowedTable is what the system tables show of a description.
type FollowedTable struct {
	Standing
	Schema string `json:"schema"`
	Name   string `json:"name"`
}

// FollowedTables returns the tables of all subscriptions by their IDs in Kalam.
func FollowedTables(v *materializer.View) (map[log.TableID]*FollowedTable, error) {
	all := map[log.TableID]*FollowedTable{}
	for item, err := range Items(v) {
		if err == nil && (!strings.HasPrefix(item.Name, TablePrefix) || v.Catalog().Objects().ByID(item.Connector) == nil) {
			continue
		}
		t := new(FollowedTable)
		if err := cmp.Or(err, item.Read(v, t)); err != nil {
			return nil, err
		}
		all[t.Local] = t
	}
	return all, nil
}

// CompletePosition returns the WAL position before which a subscription has all that its publications have, or "".
func (c *Connector) CompletePosition(v *materializer.View) (string, error) {
	var at struct{ Complete uint64 }
	if c.Kind != catalog.SubscriptionObject {
		return "", nil
	}
	if err := c.PositionItem().Read(v, &at); err != nil || at.Complete == 0 {
		return "", err
	}
	return fmt.Sprintf("%X/%X", at.Complete>>32, uint32(at.Complete)), nil
}

// VerifyColumns are those of ALTER SUBSCRIPTION ... VERIFY.
var VerifyColumns = []result.Column{
	{Name: "table", Type: "TEXT"},
	{Name: "result", Type: "TEXT"},
	{Name: "rows", Type: "BIGINT"},
	{Name: "source_rows", Type: "BIGINT"},
	{Name: "checksum", Type: "TEXT"},
	{Name: "source_checksum", Type: "TEXT"},
	{Name: "position", Type: "TEXT"},
	{Name: "error", Type: "TEXT"},
}
