// Package feature defines feature versions, which allow nodes of different releases to run in one
// cluster.
//
// A feature version represents what a release adds to the log, the state or the calls between
// nodes. Each node supports a [Range] of versions. The cluster has a single replicated version,
// which increases only when all members support the higher version. Code that proposes an entry
// with a new feature first calls [State.Require], so no node receives an entry that it cannot
// apply.
package feature
