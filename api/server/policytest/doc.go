// Package policytest has the random tests of row security, which run against whole servers.
// TestNonInterference compares two servers that differ only in rows that are hidden from a user.
// TestPoliciesAgreeWithPostgreSQL compares a server with PostgreSQL.
package policytest
