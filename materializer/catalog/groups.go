package catalog

import (
	"encoding/json"
	"slices"
	"strconv"
	"strings"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/mutation"
)

// AddedGroup is a Raft group that was added to a running cluster. It is stored as JSON in SystemAddedGroups,
// and requires feature.Growth.
type AddedGroup struct {
	ID log.GroupID `json:"id"`
	// Voters has the targets of its initial members. A node uses them once, when it creates the group.
	Voters map[log.ReplicaID]string `json:"voters"`
}

// Groups returns the number of Raft groups.
func (c *Catalog) Groups() int { return c.initial + len(c.added) }

// InitialGroups returns the number of Raft groups with which the cluster was created.
func (c *Catalog) InitialGroups() int { return c.initial }

// AddedGroups returns the groups after the initial ones. The caller must not modify them.
func (c *Catalog) AddedGroups() []AddedGroup { return c.added }

// Served returns the Raft groups whose rows this node can read. Only a result of Join knows of others.
func (c *Catalog) Served() log.GroupSet { return ^c.unserved }

// Serves reports whether this node can read the rows of a table.
func (c *Catalog) Serves(id log.TableID) bool {
	return !c.unserved.Has(c.GroupOf(log.Partition{Table: id}))
}

// Placed returns the Raft groups that live on some of the nodes. Only a result of Join knows them.
func (c *Catalog) Placed() log.GroupSet { return c.placed }

// AssignmentProperty returns the name of the row of system.cluster that has the log.Assignment of a group.
func AssignmentProperty(g log.GroupID) string { return assignmentPrefix + strconv.Itoa(int(g)) }

const assignmentPrefix = "replicas/"

// AssignedGroup is the inverse of AssignmentProperty.
func AssignedGroup(property string) (log.GroupID, bool) {
	number, ok := strings.CutPrefix(property, assignmentPrefix)
	g, err := strconv.ParseUint(number, 10, 8)
	return log.GroupID(g), ok && err == nil
}

// GroupOf returns the Raft group that holds p.
func (c *Catalog) GroupOf(p log.Partition) log.GroupID { return log.GroupOf(p, c.initial) }

// GroupMutation returns the mutation that adds g.
func (c *Catalog) GroupMutation(g AddedGroup) (mutation.Mutation, error) {
	definition, err := json.Marshal(g)
	if err != nil {
		return mutation.Mutation{}, err
	}
	return c.TableByID(SystemAddedGroups).RowMutation(mutation.Insert, []datum.Value{datum.IntOf(datum.Integer, int64(g.ID)), datum.JSONOf(string(definition))})
}

// AddGroup adds the next Raft group.
func (b Builder) AddGroup(g AddedGroup) {
	b.c.added = append(slices.Clip(b.c.added), g)
	b.c.putGroupTables()
}

// putGroupTables defines the system tables that have a partition in each group.
func (c *Catalog) putGroupTables() {
	for _, t := range systemDefinitions() {
		if isPerGroup(t.ID) && (t.ID != SystemDefinitions || c.Groups() > 1) {
			t.Partitions, t.initialGroups = c.Groups(), c.initial
			t.Prepare()
			c.tables.put(t)
		}
	}
}

// SchemaDefinition is the definition of a SchemaObject.
type SchemaDefinition struct {
	Group log.GroupID `json:"group,omitempty"` // for new tables; it requires feature.Growth
}

// GroupOfSchema returns the Raft group that was chosen for a namespace, or 0.
func (c *Catalog) GroupOfSchema(namespace string) log.GroupID {
	if o := c.Objects().Find(SchemaObject, namespace, ""); o != nil {
		if d, err := DefinitionOf[SchemaDefinition](o); err == nil {
			return d.Group
		}
	}
	return 0
}
