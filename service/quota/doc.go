// Package quota limits each caller's requests and Kafka bytes per second, connections and live queries.
// Users are counted by name, regardless of their address and of the token that they use. Anonymous
// callers are counted by address. A token that has its own limits is also counted separately, and so
// is an address if limits apply to all callers from it.
//
// For a caller without limits, the package only looks up the role and stores nothing.
package quota
