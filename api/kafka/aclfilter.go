package kafka

import (
	"context"
	"iter"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/materializer/authorize"
	"kalamlog.dev/kalam/materializer/catalog"
)

// clusterName is the name of the only resource of the type CLUSTER.
const clusterName = "kafka-cluster"

// aclFilter says which entries a request is about.
type aclFilter struct {
	resource        kmsg.ACLResourceType
	name            *string // nil: any, as in the others
	pattern         kmsg.ACLResourcePatternType
	principal, host *string
	operation       kmsg.ACLOperation
	permission      kmsg.ACLPermissionType
}

// valid reports whether the filter has no value that the protocol does not know.
func (f *aclFilter) valid() bool {
	return f.resource > 0 && f.pattern > 0 && f.pattern <= kmsg.ACLResourcePatternTypePrefixed && f.operation > 0 && f.permission > 0 &&
		f.permission <= kmsg.ACLPermissionTypeAllow
}

func (f *aclFilter) matches(a acl) bool {
	return (f.resource == kmsg.ACLResourceTypeAny || f.resource == a.resource) && f.matchesName(a) &&
		(f.principal == nil || *f.principal == a.principal) && (f.host == nil || *f.host == anything) &&
		(f.operation == kmsg.ACLOperationAny || f.operation == a.operation) && f.permission != kmsg.ACLPermissionTypeDeny
}

// matchesName compares names as Kafka does: to MATCH a name is to find all that holds for it.
func (f *aclFilter) matchesName(a acl) bool {
	switch {
	case f.pattern == kmsg.ACLResourcePatternTypeLiteral || f.pattern == kmsg.ACLResourcePatternTypePrefixed:
		if f.pattern != a.pattern {
			return false
		}
	case f.pattern == kmsg.ACLResourcePatternTypeMatch && f.name != nil && a.pattern == kmsg.ACLResourcePatternTypePrefixed:
		return strings.HasPrefix(*f.name, a.name)
	case f.pattern == kmsg.ACLResourcePatternTypeMatch && a.name == anything:
		return true
	}
	return f.name == nil || *f.name == a.name
}

// matchingACLs yields each entry that the caller sees and f finds, twice: as it is listed, and as f
// names it. CreateAcls accepts several names for one grant, and each of them finds it.
func (s *Server) matchingACLs(ctx context.Context, f *aclFilter) iter.Seq2[acl, acl] {
	caller, _ := identity.FromContext(ctx)
	table := s.tableOfFilter(&caller, f)
	return func(yield func(listed, named acl) bool) {
		for _, a := range s.aclsOf(&caller) {
			if named, ok := f.find(a, table); ok && !yield(a, named) {
				return
			}
		}
	}
}

// tableOfFilter returns the table of the topic that f names, or nil if the caller knows of none.
func (s *Server) tableOfFilter(caller *identity.Caller, f *aclFilter) *catalog.Table {
	if f.name == nil {
		return nil
	}
	t, r := s.currentTopics().topic(*f.name), s.o.Materializer.Catalog().Rights()
	if t == nil || !authorize.Watches(*caller) && r.OnObject(caller, t.table.Object()) == 0 {
		return nil
	}
	return t.table
}

// find reports whether f finds an entry, and under which name. table is that of f's name, or nil.
func (f *aclFilter) find(a acl, table *catalog.Table) (acl, bool) {
	if a.resource != kmsg.ACLResourceTypeTopic {
		return a, f.matches(a)
	}
	schema, onSchema := schemaOf(a)
	allTopics := onSchema && schema == catalog.TopicNamespace
	switch {
	case f.resource == kmsg.ACLResourceTypeCluster:
		if allTopics && a.operation == kmsg.ACLOperationCreate {
			a.resource, a.name = f.resource, clusterName
		}
	case table != nil && !onSchema && a.name == topicName(table):
		a.name = *f.name
	case table != nil && onSchema && f.pattern == kmsg.ACLResourcePatternTypeMatch:
		// A grant on a schema applies to its tables, whatever the names of their topics begin with.
		anyName := *f
		anyName.name = nil
		return a, schema == table.Namespace && anyName.matches(a)
	case allTopics && f.name != nil && *f.name == schema+".":
		a.name, a.pattern = *f.name, kmsg.ACLResourcePatternTypePrefixed
	}
	return a, f.matches(a)
}
