package catalog

import (
	"fmt"
	"strconv"
	"strings"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/row"
)

// FenceKind says what a Fence protects. The values are stored.
type FenceKind string

// The kinds of fences.
const (
	AccessFence   FenceKind = "access"   // a change of privileges or definitions
	CommitFence   FenceKind = "commit"   // the commit of a Kafka transaction
	RevisionFence FenceKind = "revision" // a revocation; the first group has one too (see package revision)

	MigrationFence FenceKind = "migration" // a step in the commit of a migration; see package migration
)

// Fence records that the later entries of a Raft group depend on a position in another group. It is
// a row of system.cluster; see docs/internals/decisions/0015.
type Fence struct {
	Kind  FenceKind
	Group log.GroupID // the group that stores the fence
	Needs log.Part
}

// FenceMutation returns the Upsert of f, which is skipped unless it advances the stored fence.
func (c *Catalog) FenceMutation(f Fence) (mutation.Mutation, error) {
	name := fmt.Sprintf("fence/%s/%d/%d", f.Kind, f.Group, f.Needs.Group)
	index := datum.TextOf(fmt.Sprintf("%020d", f.Needs.Index)) // compared as text
	m, err := c.TableByID(SystemCluster).RowMutation(mutation.Upsert, []datum.Value{datum.TextOf(name), index})
	m.Where, m.Miss = expr.Binary{Op: "<", L: expr.Column{Name: "value"}, R: expr.Literal{Value: index}}, mutation.Skip
	return m, err
}

// FenceOf decodes a row of system.cluster, and reports whether it is a fence.
func FenceOf(r row.Row) (Fence, bool) {
	f, ok := parseFenceName(r.Column(0).Str())
	index, err := strconv.ParseUint(r.Column(1).Str(), 10, 64)
	f.Needs.Index = log.Index(index)
	return f, ok && err == nil
}

func parseFenceName(name string) (f Fence, ok bool) {
	rest, ok := strings.CutPrefix(name, "fence/")
	if !ok {
		return f, false
	}
	kind, groups, _ := strings.Cut(rest, "/")
	f.Kind = FenceKind(kind)
	_, err := fmt.Sscanf(groups, "%d/%d", &f.Group, &f.Needs.Group)
	return f, err == nil
}

// ChangesAccess reports whether m is a catalog change that can affect who reads existing tables.
func ChangesAccess(m *mutation.Mutation) bool {
	switch t := m.Partition.Table; t {
	case SystemNamespaces, SystemTables, SystemSchemaHistory, SystemDroppedTables:
		return m.Op != mutation.Insert
	default:
		return IsCatalogTable(t) || t == SystemCredentials
	}
}
