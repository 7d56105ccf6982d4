package topic

import (
	"strings"

	"kalamlog.dev/kalam/api/kafka/errcode"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/materializer/authorize"
	"kalamlog.dev/kalam/materializer/catalog"
)

// View is a Set with the privileges of one caller. Handlers look up the topics of a request with
// Find.
type View struct {
	*Set
	Catalog *catalog.Catalog
	Caller  identity.Caller
	access  identity.Access // what the caller needs on a topic
}

// Find returns a topic that the caller may use, or the error code for the response. The code does
// not disclose whether a hidden topic exists.
func (v *View) Find(name string) (*Topic, errcode.Code) {
	t := v.ByName(name)
	switch {
	case (t == nil || v.conceals(t)) && v.sees(name):
		return nil, errcode.UnknownTopicOrPartition
	case t == nil || !v.May(t):
		return nil, errcode.TopicAuthorization
	}
	return t, errcode.None
}

// May reports whether the caller may use a topic. A topic has all rows, columns and past
// versions, so a caller who may not see some of them may not consume it.
func (v *View) May(t *Topic) bool {
	if v.Caller.Admin {
		return true
	}
	if v.Caller.Name == "" { // no longer signed in, so grants to public do not apply
		return false
	}
	a := v.access
	if a&identity.Consume != 0 && (!authorize.For(v.Catalog, v.Caller).ShowsAllRows(t.Table) || authorize.For(v.Catalog, v.Caller).StreamedColumns(t.Table) != nil ||
		authorize.For(v.Catalog, v.Caller).RequireHistory(t.Table) != nil) {
		a &^= identity.Consume
	}
	if a&identity.Produce != 0 && authorize.For(v.Catalog, v.Caller).ColumnRights(t.Table) != nil && v.MayProduce(t, 0) {
		return true
	}
	return authorize.For(v.Catalog, v.Caller).Require(a, t.Table) == nil
}

// MayIfExists is May for the topic with a name. It is true if there is no such topic.
func (v *View) MayIfExists(name string) bool {
	t := v.ByName(name)
	return t == nil || v.May(t)
}

// MayProduce reports whether the caller may write records to a topic. It takes what the same writes
// take in SQL: INSERT, and the rights in also, such as UPDATE where a record may replace a row and
// DELETE for a tombstone. PRODUCE is all of this, for Kafka alone. Rows of a table are written as
// its row policies allow it. Records of a topic are not checked against policies or column
// privileges, so a caller who is subject to some may not write it.
func (v *View) MayProduce(t *Topic, also identity.Access) bool {
	if v.Caller.Admin {
		return true
	}
	may, err := authorize.For(v.Catalog, v.Caller).RequireProduce(identity.Insert|also, t.Table)
	return err == nil && (!t.HoldsBatches() || authorize.For(v.Catalog, v.Caller).ShowsAllRows(t.Table) && may.HasAll(identity.Insert))
}

// sees reports whether the caller may know that there is no topic of a name: because of a right on
// all tables of its schema, or the right to create it. Names of schemas may contain dots.
func (v *View) sees(name string) bool {
	if authorize.For(v.Catalog, v.Caller).RequireOnSchema(identity.Create, catalog.TopicNamespace) == nil && !InSchema(v.Catalog, name) {
		return true
	}
	if !strings.Contains(name, ".") {
		return v.seesTablesOf(catalog.DefaultNamespace)
	}
	for i, c := range name {
		if c == '.' && name[:i] != catalog.SystemNamespace && v.seesTablesOf(name[:i]) {
			return true
		}
	}
	return v.Caller.Admin
}

func (v *View) seesTablesOf(schema string) bool {
	return authorize.For(v.Catalog, v.Caller).RequireOnSchema(identity.OnTables, schema) == nil
}

// conceals reports whether t must look like a missing table of the default schema: it is a client's
// topic whose name could be that of such a table, and the caller has no right on it or its schema.
func (v *View) conceals(t *Topic) bool {
	return t.HoldsBatches() && !authorize.For(v.Catalog, v.Caller).SeesSchema(catalog.TopicNamespace) &&
		!strings.Contains(t.Name, ".") && v.Catalog.Rights().On(&v.Caller, t.Table.Namespace, t.Table.ID) == 0 && !v.May(t)
}
