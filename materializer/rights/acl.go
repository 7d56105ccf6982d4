package rights

import (
	"slices"

	"kalamlog.dev/kalam/internal/sql/datum"
)

// ACL lets a role use a consumer group or a transactional id of Kafka. Those that some ACL names are
// closed to everybody else. The words are Kafka's.
type ACL struct {
	ACLResource
	Role      string
	Operation string // such as READ
	By        string // who made it
	Created   int64  // microseconds
}

// ACLResource is what ACLs are about.
type ACLResource struct {
	Type    string // GROUP or TRANSACTIONAL_ID
	Name    string // AnyName for all of the type
	Pattern string // Literal, or Prefixed for all names that begin with Name
}

// The patterns of names, and the literal name that stands for all.
const (
	Literal  = "LITERAL"
	Prefixed = "PREFIXED"
	AnyName  = "*"
)

// IsAny reports whether r is all that there is of its type.
func (r ACLResource) IsAny() bool { return r.Pattern == Literal && r.Name == AnyName }

func (r ACLResource) key() string { return r.Type + " " + r.Pattern + " " + r.Name }

// Key returns the values of the primary key in system.acls.
func (a *ACL) Key() []datum.Value {
	return []datum.Value{datum.TextOf(a.Type), datum.TextOf(a.Name), datum.TextOf(a.Pattern), datum.TextOf(a.Role), datum.TextOf(a.Operation)}
}

// Row returns the row of system.acls.
func (a *ACL) Row() ([]datum.Value, error) {
	return append(a.Key(), datum.TextOf(a.By), datum.IntOf(datum.TimestampTZ, a.Created)), nil
}

// aclOf returns the ACL of a row, or of its key alone.
func aclOf(row []datum.Value) *ACL {
	a := &ACL{ACLResource: ACLResource{row[0].Str(), row[1].Str(), row[2].Str()}, Role: row[3].Str(), Operation: row[4].Str()}
	if len(row) > 5 {
		a.By, a.Created = row[5].Str(), microsOf(row[6])
	}
	return a
}

// PutACL adds or replaces an ACL by its row in system.acls; nil removes the one with the key.
func (r *Rights) PutACL(key, row []datum.Value) {
	a := aclOf(key)
	all, _ := r.acls.Get(a.key())
	all = slices.DeleteFunc(slices.Clone(all), func(b *ACL) bool { return b.Role == a.Role && b.Operation == a.Operation })
	if row != nil {
		all = append(all, aclOf(row))
	}
	setOrDelete(&r.acls, a.key(), all)
}

// ACLsFor returns the ACLs that hold for a name: those on the name itself, on its beginnings, and on
// all names.
func (r *Rights) ACLsFor(resource, name string) (found []*ACL) {
	if r.acls.Len() == 0 {
		return nil
	}
	for _, on := range []ACLResource{{resource, name, Literal}, {resource, AnyName, Literal}} {
		all, _ := r.acls.Get(on.key())
		found = append(found, all...)
	}
	for end := range len(name) {
		all, _ := r.acls.Get(ACLResource{resource, name[:end+1], Prefixed}.key())
		found = append(found, all...)
	}
	return found
}

// ACLsOf returns the ACLs that name a role itself.
func (r *Rights) ACLsOf(role string) (found []*ACL) {
	r.acls.Scan(func(_ string, all []*ACL) bool {
		for _, a := range all {
			if a.Role == role {
				found = append(found, a)
			}
		}
		return true
	})
	return found
}
