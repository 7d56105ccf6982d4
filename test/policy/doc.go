// Package policy contains randomized tests of row security that run against complete servers.
// TestNonInterference compares two servers that differ only in rows that are hidden from a user.
// TestPoliciesAgreeWithPostgreSQL compares a server with PostgreSQL.
// TestLiveJoinsEqualSelect compares live queries with the same user's SELECT.
// TestReadersStayBeforeALargeCommit reads on each interface in the middle of a large transaction.
package policy
