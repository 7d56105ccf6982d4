// Package rights makes authorization decisions. Rights is an immutable representation of the roles,
// their members, the grants, the policies, the API tokens, and whether root has a password. The
// catalog builds it from the corresponding system tables, and each node consults it whenever a
// caller signs in or accesses a table.
//
// As in PostgreSQL, roles and users are the same kind of object: a user is a role that may log in.
package rights
